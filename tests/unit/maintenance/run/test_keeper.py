# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The keeper's own process, over a ledger on the disk. Its clock is virtual."""

from __future__ import annotations

import fcntl
import os
import subprocess
from types import SimpleNamespace

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run import keeper
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run.ledger import Ledger

pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")  # xdist's workers have a thread


@pytest.fixture
def ledger(tmp_path):
    shared = Ledger(tmp_path / "ledger")
    shared.write("plan", "", {})
    return shared


@pytest.fixture
def keep(tmp_path, monkeypatch, ledger):
    """Return a function that runs the keeper of a0 for up to 45 seconds, with an event at 25, and lists its calls."""
    log, clock = tmp_path / "calls", SimpleNamespace(now=0)

    def set_lease(state):
        with log.open("a") as file:
            print(state, "at", clock.now, file=file)

    def run(event):
        def sleep(_seconds):
            clock.now += 1
            if clock.now == 25:
                event()
            if clock.now == 45:
                os._exit(0)

        log.touch()
        monkeypatch.setattr(keeper, "time", SimpleNamespace(monotonic=lambda: clock.now, sleep=sleep))
        with ledger.path("keepers").open("a") as presence:
            keeper.start_keeper(ledger, "a0", set_lease)
            fcntl.flock(presence, fcntl.LOCK_EX)  # waits for the keeper's exit
        return log.read_text().splitlines()

    return run


@pytest.mark.parametrize("dismissed", ["a0", ""], ids=["this host", "all hosts"])
def test_a_keeper_renews_the_lease_until_it_is_dismissed(keep, ledger, dismissed):
    assert keep(lambda: ledger.write("dismissed", dismissed, True)) == ["hold at 10", "hold at 20", "release at 25"]


def test_a_keeper_outlasts_the_dismissal_of_another(keep, ledger):
    assert keep(lambda: ledger.write("dismissed", "a1", True))[-1] == "hold at 40"


def test_a_keeper_releases_the_lease_once_the_ledger_is_gone(keep, ledger):
    assert keep(ledger.clear)[-1] == "release at 25"


def test_a_keeper_releases_the_lease_of_a_dead_run(keep, monkeypatch):
    with subprocess.Popen(["true"]) as playbook:
        monkeypatch.setattr(keeper, "run_process", lambda: playbook.pid)
    assert keep(lambda: None) == ["release at 0"]

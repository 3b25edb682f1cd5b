# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reading a unit's state from systemd, and rejecting invalid output."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.systemd.model import Service
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.systemd.probe import (
    is_active,
    probe_service,
    probe_unit_file,
    unit_state,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.systemd.steps import control
from tests.unit.fakes.fake_host import FakeHost

NAME = "nvidia-dcgm.service"
PID_1 = {"/run/systemd/system": "", f"/usr/lib/systemd/system/{NAME}": ""}


def host_that_says(answer: Answer) -> FakeHost:
    return FakeHost(PID_1, {"systemctl": lambda _host, _argv: answer})


# As systemctl(1) has it: `show` exits with 0 for a unit that does not run, and for one that is not there.
@pytest.mark.parametrize(
    ("said", "runs"),
    [
        ("active", True),
        ("reloading", True),
        ("refreshing", True),
        ("inactive", False),
        ("failed", False),
        ("activating", False),
        ("deactivating", False),
        ("unknown", False),
    ],
)
def test_the_state_comes_from_systemctl(said: str, runs: bool) -> None:
    host = host_that_says(Answer(0, f"NeedDaemonReload=no\nActiveState={said}\n"))
    assert unit_state(host, NAME) == said
    assert is_active(host, NAME) == runs
    assert probe_service(host, NAME).runs == runs


@pytest.mark.parametrize(
    "answer",
    [
        Answer(1, "", "Failed to connect to bus: Connection refused\n"),
        Answer(127, "", "systemctl: command not found"),
        Answer(0, ""),
        Answer(0, "active\n"),
        Answer(-9, ""),
        Answer(0, "ActiveState=\nNeedDaemonReload=no\n"),
        Answer(0, "ActiveState=active\n"),
        Answer(0, "ActiveState=active\nNeedDaemonReload=no\n\nActiveState=active\nNeedDaemonReload=no\n"),
        Answer(1, "ActiveState=active\nNeedDaemonReload=no\n", "Failed to get properties: Connection reset by peer"),
    ],
)
def test_invalid_output_is_an_error_not_a_stopped_service(answer: Answer) -> None:
    host = host_that_says(answer)
    for ask in (unit_state, is_active, probe_service):
        with pytest.raises(
            StepFailed, match=rf"systemctl show .* -- {NAME} exited with .*\. Check that systemd is responding"
        ):
            ask(host, NAME)


def test_nothing_is_active_or_queried_without_systemd() -> None:
    host = FakeHost({f"/usr/lib/systemd/system/{NAME}": ""})
    assert is_active(host, NAME) is False
    assert probe_service(host, NAME).runs is False
    assert host.asked == [("systemctl", "is-enabled", NAME)]


PAIR = ("containerd.service", NAME.replace("dcgm", "persistenced"))


def test_one_query_covers_all_probed_services() -> None:
    """The query names the installed services, and is the same whichever one is probed."""
    shown = "ActiveState=active\nNeedDaemonReload=no\n\nActiveState=failed\nNeedDaemonReload=yes\n"
    files = {"/run/systemd/system": "", **{f"/usr/lib/systemd/system/{name}": "" for name in (*PAIR, NAME)}}
    host = FakeHost(files, {"systemctl": lambda _host, _argv: Answer(0, shown)})
    assert [unit_state(host, name) for name in PAIR] == ["active", "failed"]
    assert [probe_unit_file(host, name, "x.target", ask=True).behind for name in PAIR] == [False, True]
    assert set(host.asked) == {("systemctl", "show", "--property=ActiveState,NeedDaemonReload", "--", *PAIR)}


def test_any_other_unit_is_queried_separately() -> None:
    host = host_that_says(Answer(0, "ActiveState=active\nNeedDaemonReload=no\n"))
    host.put(f"/usr/lib/systemd/system/{PAIR[0]}", "")
    assert unit_state(host, NAME) == "active"
    assert host.asked == [("systemctl", "show", "--property=ActiveState,NeedDaemonReload", "--", NAME)]


def test_a_predicted_state_needs_no_query() -> None:
    real = host_that_says(Answer(1, "", "Failed to connect to bus"))
    host = PredictedHost(real)
    host.apply(control("start", NAME))
    host.apply(control("enable", NAME))
    assert probe_service(host, NAME) == Service("loaded", "active", "enabled")
    assert real.asked == []

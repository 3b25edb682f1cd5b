# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An uninstallation that leaves bcd's state behind is not reported as done."""

from __future__ import annotations

from contextlib import nullcontext

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.uninstall import run
from tests.unit.entry.helper.helped import SECTION, ask, stand_in
from tests.unit.fakes.vfio_host import VfioHost
from tests.unit.lived_in.uninstallation import remove_tree

STATE = "/var/lib/bcd-hostconfig"


@pytest.fixture
def host(monkeypatch):
    host = stand_in(monkeypatch, VfioHost(gpus=1))
    monkeypatch.setattr(run, "host_lock", lambda *_args: nullcontext())
    ask(SECTION, units={"sysctl": {"vm.swappiness": 10}})
    return host


def test_a_folder_that_cannot_be_removed_is_an_error(host):
    host.programs["rm"] = lambda _host, _argv: Answer(1, "", "rm: Read-only file system")

    assert "Read-only file system" in run.uninstall_result(check_mode=False)["msg"]


def test_state_that_another_run_writes_meanwhile_is_an_error(host):
    accepted = host.text(f"{STATE}/asked.json")

    def remove_beside_converge(_host, argv):
        answer = remove_tree(host, argv)
        host.put(f"{STATE}/asked.json", accepted)
        return answer

    host.programs["rm"] = remove_beside_converge
    assert "Another run has used bcd meanwhile" in run.uninstall_result(check_mode=False)["msg"]

    host.programs["rm"] = remove_tree
    assert "msg" not in run.uninstall_result(check_mode=False)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A task that ignores a part of its input warns, and following the warning ends it."""

from __future__ import annotations

import pytest

from tests.unit.entry.helper.helped import stand_in
from tests.unit.fakes.tasks import run_task
from tests.unit.fakes.whole_host import WholeHost

SWAP, MAPS = "vm.swappiness", "vm.max_map_count"
BOOT = "/etc/sysctl.d/90-bcd.conf"


@pytest.fixture
def server(monkeypatch):
    server = stand_in(monkeypatch, WholeHost())
    server.put("/proc/sys/vm/max_map_count", "65530\n")
    return server


def warnings(result):
    assert "msg" not in result
    return result.get("warnings", [])


# -- the shared options of the units' modules


@pytest.mark.parametrize("check", [False, True])
@pytest.mark.parametrize(
    ("module", "settings", "nothing"),
    [
        ("sysctl", {"values": {SWAP: 10}}, {"values": {}}),
        ("kernel_modules", {"load": ["tun"]}, {"load": [], "options": {}}),
        ("kernel_arguments", {"arguments": ["nosmt"]}, {"arguments": []}),
    ],
)
def test_a_partial_removal_that_names_nothing_removes_nothing(server, module, settings, nothing, check):
    run_task(module, exclusive=False, **settings)
    assert not run_task(module, check, state="absent", exclusive=False, **nothing)["changed"]


@pytest.mark.parametrize("remedy", [{"values": {SWAP: None}}, {}])
def test_both_removals_work_and_are_quiet_in_every_run(server, remedy):
    run_task("sysctl", values={SWAP: 10}, exclusive=False)
    for _run in range(2):
        assert warnings(run_task("sysctl", state="absent", **remedy)) == []
        assert BOOT not in server.files


def test_a_removal_takes_only_what_it_names(server):
    run_task("sysctl", values={SWAP: 10, MAPS: 70000})
    assert warnings(run_task("sysctl", state="absent", values={SWAP: 10})) == []
    assert server.text(BOOT).splitlines()[1:] == [f"{MAPS} = 70000"]


def test_gathering_warns_of_settings(server):
    [warning] = warnings(run_task("sysctl", state="gathered", values={SWAP: 10}))
    assert "ignores values" in warning
    assert warnings(run_task("sysctl", state="gathered", exclusive=False, max_disruption="none")) == []
    assert warnings(run_task("nvidia_driver", state="gathered", repository="vendor")) == []  # as from module_defaults

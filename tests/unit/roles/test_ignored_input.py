# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A task that ignores a part of its input warns, and following the warning ends it."""

from __future__ import annotations

import pytest

from tests.unit.app.helper.helped import stand_in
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
        ("sysctl", {"values": {SWAP: 10}}, {}),
        ("sysctl", {"values": {SWAP: 10}}, {"values": {}}),
        ("kernel_modules", {"load": ["tun"]}, {"load": [], "options": {}}),
        ("kernel_arguments", {"arguments": ["nosmt"]}, {}),
    ],
)
def test_a_partial_removal_that_names_nothing_warns(server, module, settings, nothing, check):
    run_task(module, exclusive=False, **settings)
    [warning] = warnings(run_task(module, check, state="absent", exclusive=False, **nothing))
    assert "names no setting" in warning


@pytest.mark.parametrize("remedy", [{"exclusive": False, "values": {SWAP: None}}, {}])
def test_both_removals_work_and_are_quiet_in_every_run(server, remedy):
    run_task("sysctl", values={SWAP: 10}, exclusive=False)
    for _run in range(2):
        assert warnings(run_task("sysctl", state="absent", **remedy)) == []
        assert BOOT not in server.files


def test_a_removal_that_takes_more_than_it_names_warns_once(server):
    run_task("sysctl", values={SWAP: 10, MAPS: 70000})
    [warning] = warnings(run_task("sysctl", check=True, state="absent", values={SWAP: 10}))
    assert "the whole unit, and ignores values" in warning
    assert warnings(run_task("sysctl", state="absent", values={SWAP: 10})) == [warning]
    assert warnings(run_task("sysctl", state="absent", values={SWAP: 10})) == []


@pytest.mark.parametrize("exclusive", [True, False])
def test_a_unit_without_parts_is_removed_whole(server, exclusive):
    run_task("hugepages", pages_2m=16, transparent="never")
    [warning] = warnings(run_task("hugepages", state="absent", pages_2m=16, exclusive=exclusive))
    assert "the whole unit, and ignores pages_2m" in warning


def test_two_tasks_on_a_unit_that_cannot_merge_warn_until_they_are_one(server):
    for _run in range(2):
        assert warnings(run_task("hugepages", pages_2m=16, exclusive=False)) == []
    for check in (True, False):
        [warning] = warnings(run_task("hugepages", check, transparent="madvise", exclusive=False))
        assert "pages2m" in warning
    assert warnings(run_task("hugepages", pages_2m=16, transparent="madvise", exclusive=False)) == []


def test_gathering_warns_of_settings(server):
    [warning] = warnings(run_task("sysctl", state="gathered", values={SWAP: 10}))
    assert "ignores values" in warning
    assert warnings(run_task("sysctl", state="gathered", exclusive=False, max_disruption="none")) == []
    assert warnings(run_task("nvidia_driver", state="gathered", repository="vendor")) == []  # as from module_defaults

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`branch: auto` prefers a supported branch. The dates are those of NVIDIA's list of December 2026."""

from __future__ import annotations

import calendar

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver import support
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.target import UNINSTALLER
from tests.unit.fakes import promises
from tests.unit.fakes.driver_hosts import NEW, OLD, UNIT, converge_driver, running
from tests.unit.fakes.driver_machine import nvidia_debian
from tests.unit.units.nvidia_driver.test_auto_branch import AUTO, GT710, H100, K80, R595, V100, notes, offering
from tests.unit.units.nvidia_driver.test_guests import into_lxc
from tests.unit.units.nvidia_driver.test_source import MIRROR, SOURCE, StockHost

R470, R610, R640 = "470.256.02", "610.43.02", "640.10.01"


@pytest.fixture(autouse=True)
def table_of_december_2026(monkeypatch):
    monkeypatch.setattr(support, "SUPPORTED_UNTIL", {580: "2028-06", 595: "2027-03", 620: "2029-09"})


@pytest.mark.parametrize(
    ("date", "offered", "driver", "reason"),
    [
        ((2026, 9, 30), (NEW, R595, R610), R595, "is the newest supported one"),
        ((2026, 10, 2), (NEW, R595, R610), NEW, "Branch 595 does not count: NVIDIA's support for it ends in 2027-03."),
        ((2027, 3, 31), (R595, R610, R640), R595, "for these GPUs. NVIDIA's support for it ends in 2027-03."),
        ((2027, 4, 1), (NEW, R595, R610), NEW, "is the newest supported one"),
        ((2027, 1, 5), (NEW, R640), NEW, "is the newest supported one"),
        ((2027, 1, 5), (OLD, R610), R610, "It is a feature branch or has ended"),
        ((2027, 1, 5), (R610, R640), R640, "It is newer than this release of bcd"),
        ((1970, 1, 1), (OLD, R595, R610), R595, "is the newest supported one"),
        ((2099, 1, 1), (NEW, R595, R610), R595, "ended in 2027-03, and the host's clock says 2099-01"),
        ((2030, 1, 1), (NEW, R595, R640), R640, "is the last resort"),
    ],
)
def test_the_date_orders_the_branches_and_refuses_none(date, offered, driver, reason):
    host = offering(*offered)
    host.unix = calendar.timegm((*date, 12, 0, 0))
    outcome = converge_driver(host, AUTO)
    assert host.running == f"{driver} open"
    assert reason in " ".join(outcome.advice)


@pytest.mark.parametrize("driver", [R610, R640])
def test_a_named_branch_needs_no_support(driver):
    host = offering(NEW, R610, R640)
    assert "last resort" not in notes(converge_driver(host, {"branch": driver[:3]}))
    assert host.running == f"{driver} open"


def debian_with(version, gpu=None):
    host = StockHost()
    host.repo = nvidia_debian(version)
    if gpu:
        host.put("/sys/bus/pci/devices/0000:01:00.0/device", f"0x{gpu}\n")
    return host


@pytest.mark.parametrize("gpu", [None, V100])
def test_the_source_is_added_if_the_hosts_own_have_only_an_ended_branch(gpu):
    host = debian_with(OLD, gpu)
    settings = {**AUTO, "repository": MIRROR}
    planned = converge_driver(host, settings, check=True)
    assert planned.extra_results["branch"] is None
    assert "550" not in notes(planned) + " ".join(step.action for step in planned.steps)

    outcome = promises.check_is_truthful(UNIT, lambda: host, settings)

    assert host.running.startswith(NEW)
    assert "last resort" not in notes(outcome)
    promises.second_pass_is_quiet(UNIT, host, settings)


def test_a_source_that_is_down_is_no_reason_for_an_ended_branch():
    host = debian_with(OLD)
    host.refresh_error = "E: Failed to fetch"
    assert converge_driver(host, {**AUTO, "repository": MIRROR}).state != "converged"
    assert host.packages == {}


@pytest.mark.parametrize(("version", "gpu"), [(R595, None), (R470, GT710)])
def test_no_source_is_added_that_can_have_nothing_better(version, gpu):
    host = debian_with(version, gpu)
    converge_driver(host, {**AUTO, "repository": MIRROR})
    assert host.running.startswith(version)
    assert host.text(SOURCE) is None


def test_the_last_resort_is_installed_where_nvidia_has_no_known_repository():
    host = debian_with(OLD)
    host.put("/etc/os-release", "ID=debian\nVERSION_ID=14\n")
    assert "last resort" in notes(converge_driver(host, {**AUTO, "repository": "vendor"}))
    assert host.running.startswith(OLD)


def test_a_host_keeps_an_ended_branch_and_gets_no_source():
    host = running(OLD)
    assert converge_driver(host, {**AUTO, "repository": MIRROR}).state == "converged"
    assert host.running.startswith(OLD)
    assert host.text(SOURCE) is None


@pytest.mark.parametrize(
    ("date", "driver", "gpu", "advice"),
    [
        ((2027, 1, 5), OLD, H100, "set branch to 580 or 620 on nvidia-driver, without version, and run rollout."),
        ((2027, 1, 5), R610, H100, "set branch to 580 or 620 on"),
        ((2027, 1, 5), OLD, V100, "set branch to 580 on"),
        ((2027, 4, 1), R595, H100, "no security fixes after 2027-03. To move on, set branch to 580 or 620 on"),
        ((2028, 3, 1), OLD, H100, "set branch to 620 on"),
        ((2028, 3, 1), OLD, V100, "set branch to 580 on"),
        ((2030, 1, 1), NEW, H100, "set branch to a supported one on"),
        ((2027, 1, 5), R470, K80, "No supported branch drives GPU"),
        ((2028, 7, 1), NEW, V100, "No supported branch drives GPU"),
    ],
)
def test_an_ended_branch_is_named_with_those_that_drive_the_gpus(date, driver, gpu, advice):
    host = running(driver, gpus=(gpu,)) if driver in (OLD, NEW) else offering(driver, gpus=(gpu,))
    converge_driver(host, {"branch": driver[:3]})
    host.unix = calendar.timegm((*date, 12, 0, 0))
    warning = support.read_ended_branch(host)
    assert warning.startswith(f"NVIDIA has ended driver branch {driver[:3]}")
    assert advice in warning


@pytest.mark.parametrize("driver", [NEW, R595, R640])
def test_a_branch_in_its_last_month_or_one_that_is_unknown_has_not_ended(driver):
    host = offering(driver)
    converge_driver(host, {"branch": driver[:3]})
    host.unix = calendar.timegm((2027, 3, 31, 12, 0, 0))
    assert host.running == f"{driver} open"
    assert support.read_ended_branch(host) == ""


def test_no_rollout_is_advised_where_it_would_be_refused():
    from_run_file = running(OLD)
    from_run_file.put(UNINSTALLER, "")
    assert support.read_ended_branch(from_run_file).endswith(f"To replace it, run {UNINSTALLER} first.")
    assert "the hypervisor's. Change it there" in support.read_ended_branch(into_lxc(running(OLD)))

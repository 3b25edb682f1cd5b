# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`branch: auto` on in-memory hosts. The GPUs' last branches are those of NVIDIA's architecture matrix."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.image import ImageHost, for_image
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import RunContext
from tests.unit.fakes import promises
from tests.unit.fakes.branch_dates import lasting_595  # noqa: F401
from tests.unit.fakes.driver_hosts import (
    BLACKLIST,
    NEW,
    NEWER,
    OLD,
    UNIT,
    bare,
    converge_driver,
    reasons,
    running,
    shown,
)
from tests.unit.fakes.driver_machine import STAMP, DriverMachine, nvidia_debian, ubuntu
from tests.unit.fakes.fake_host import Killed
from tests.unit.units.nvidia_driver.test_secure_boot import ON, SECURE_BOOT
from tests.unit.units.nvidia_driver.test_source import MIRROR, StockHost

AUTO = {"branch": "auto"}
R595, R620 = "595.71.05", "620.10.01"
H100, V100, B200, GT710, K80 = "2330", "1db4", "2901", "128b", "102d"


def offering(*versions, gpus=(H100,)):
    return DriverMachine("ubuntu", ubuntu(*versions), gpus)


def notes(outcome):
    return " ".join(outcome.notes)


@pytest.mark.parametrize(
    ("gpus", "settings", "driver"),
    [
        ((H100,), {}, f"{R620} open"),
        ((V100,), {}, f"{NEWER} proprietary"),
        ((H100, V100), {}, f"{NEWER} proprietary"),
        ((H100,), {"open": False}, f"{R595} proprietary"),
    ],
)
def test_a_bare_host_gets_the_newest_branch_that_drives_all_its_gpus(gpus, settings, driver):
    host = offering(OLD, NEW, NEWER, R595, R620, gpus=gpus)
    outcome = promises.check_is_truthful(UNIT, lambda: host, {**AUTO, **settings})
    assert outcome.state == "converged"
    assert host.running == driver
    assert outcome.extra_results["branch"] == driver[:3]
    reason = f"Branch {driver[:3]} is the newest supported one that the sources offer for these GPUs."
    assert reason in " ".join(outcome.advice)
    assert "stays" not in notes(outcome)
    promises.second_pass_is_quiet(UNIT, host, {**AUTO, **settings})


@pytest.mark.parametrize("distribution", ["debian", "rocky9", "rocky10", "sles"])
def test_every_distribution_shows_its_branches(distribution):
    host = bare(distribution)
    assert converge_driver(host, AUTO).state == "converged"
    assert host.running == (f"{OLD} proprietary" if distribution == "debian" else f"{NEWER} open")


def test_the_plan_names_the_gpu_limit_and_the_stale_index():
    host = offering(NEW, R595, gpus=(V100,))
    del host.files[STAMP]
    planned = converge_driver(host, AUTO, check=True)
    assert planned.extra_results["branch"] == "580"
    assert "This host needs branch 580 or earlier. A refresh of the package index may change that." in notes(planned)


def test_the_choice_follows_the_refresh():
    host = offering(NEW)
    del host.files[STAMP]
    call = host._call

    def refreshing(argv):
        if argv[-1] == "update":
            host.repo = ubuntu(NEW, R595)
        return call(argv)

    host._call = refreshing
    outcome = converge_driver(host, AUTO)
    assert host.running == f"{R595} open"
    assert "may change" not in notes(outcome)


@pytest.mark.slow
def test_check_mode_says_that_it_cannot_know_before_the_source_is_added():
    host = StockHost()
    planned = converge_driver(host, {**AUTO, "repository": MIRROR}, check=True)
    assert planned.failure is None
    assert planned.extra_results["branch"] is None
    assert planned.steps[-1].action.startswith("Install the newest supported driver branch for these GPUs")
    assert planned.steps[-1].known_after == "the package index is refreshed"

    assert promises.check_is_truthful(UNIT, lambda: host, {**AUTO, "repository": MIRROR}).state == "converged"
    assert host.running == f"{NEW} open"


def test_a_host_whose_sources_have_no_branch_for_it_fails():
    host = offering(R595, gpus=(V100,))
    message = converge_driver(host, AUTO).failure.message
    assert "provides a current driver branch for its GPUs. It needs branch 580 or earlier. Set repository" in message
    assert host.packages == {}


@pytest.mark.parametrize(
    ("gpus", "settings", "cause"),
    [
        ((H100, K80), {}, "No branch drives both GPU"),
        ((V100, B200), {}, "a host can load only one kind"),
        ((V100,), {"open": True}, "needs the proprietary kernel modules"),
        ((H100,), {"version": NEW}, "branch is auto, but version"),
    ],
)
def test_an_impossible_request_is_refused(gpus, settings, cause):
    host = offering(NEW, R595, gpus=gpus)
    failure = converge_driver(host, {**AUTO, **settings}).failure
    assert failure.reason == "Refused"
    assert cause in failure.message
    assert host.calls == []


def test_an_omitted_branch_is_an_error_that_names_auto():
    assert "or to auto" in converge_driver(bare(), {"hold": True}).failure.message


def test_a_host_without_a_gpu_is_skipped():
    host = offering(NEW, gpus=())
    assert converge_driver(host, AUTO).state == "converged"
    assert host.packages == {}


@pytest.mark.parametrize(("version", "flavour"), [(OLD, ""), (OLD, "-open"), (NEW, "")])
def test_a_host_in_service_keeps_its_branch_version_and_flavour(version, flavour):
    host = running(version, flavour)
    host.open_nodes(4242, "python", "/dev/nvidia0")
    driver, packages = host.running, dict(host.packages)

    outcome = promises.check_is_truthful(UNIT, lambda: host, {**AUTO, "hold": True})

    assert outcome.state == "converged"
    assert (host.running, host.packages) == (driver, packages)
    assert host.held == set(packages)
    assert f"Branch {version[:3]} stays, because the host has it." in outcome.notes


def test_open_changes_the_flavour_within_the_branch():
    host = running(OLD)
    assert promises.check_is_truthful(UNIT, lambda: host, {**AUTO, "open": True}).state == "converged"
    assert host.running == f"{OLD} open"


def test_an_old_gpu_for_the_console_does_not_stop_a_host_in_service():
    host = running(NEW, "-open", gpus=(H100, GT710))
    outcome = converge_driver(host, AUTO)
    assert outcome.state == "converged"
    assert "does not support GPU" in notes(outcome)


def test_a_driver_that_supports_none_of_the_gpus_is_refused():
    assert "needs branch 570 or later" in converge_driver(running(OLD, gpus=(B200,)), AUTO).failure.message


def test_a_driver_that_an_update_has_replaced_is_not_brought_back():
    host = running(OLD, "-open")
    host.open_nodes(4242, "python", "/dev/nvidia0")
    converge_driver(host, {"branch": "580"})
    packages = dict(host.packages)

    assert reasons(converge_driver(host, AUTO)) == ["RebootRequired"]
    assert host.packages == packages


def test_a_driver_without_a_module_for_this_kernel_is_still_the_hosts():
    host = running(OLD, "-open")
    host.module_files.clear()
    host.boot()
    packages = dict(host.packages)

    outcome = converge_driver(host, AUTO)

    assert "550.163.01 (open)" in outcome.failure.message
    assert host.packages == packages


def test_libraries_that_a_program_has_brought_are_no_driver():
    host = offering(OLD, NEW)
    host.install(f"nvidia-utils-550-server={OLD}-0ubuntu0.24.04.1")
    assert converge_driver(host, AUTO).state == "converged"
    assert host.running == f"{NEW} open"


@pytest.mark.slow
def test_an_interrupted_first_run_continues_with_its_branch():
    whole = DriverMachine("debian", nvidia_debian(NEW))
    converge_driver(whole, AUTO)
    first_install = next(number for number, argv in enumerate(whole.calls, 1) if "install" in argv)

    for step in range(first_install, len(whole.calls) + 1):
        host = DriverMachine("debian", nvidia_debian(NEW))
        host.kill_at = step
        with pytest.raises(Killed):
            converge_driver(host, AUTO)
        host.kill_at = 0
        host.repo = nvidia_debian(NEW, R595)

        assert converge_driver(host, AUTO).state == "converged"
        assert shown(host) == shown(whole)


def test_an_image_keeps_its_driver_and_gets_no_first_one():
    host = offering(OLD, NEW, gpus=())
    image = ImageHost(host, lambda _image: host.release)
    unit = for_image(UNIT, image)

    failure = promises.converge_unit(unit, image, AUTO).failure
    assert failure.reason == "Refused"
    assert "no GPU to choose one for" in failure.message

    promises.converge_unit(unit, image, {"branch": "550"})
    outcome = promises.converge_unit(unit, image, AUTO)
    assert outcome.failure is None
    assert outcome.extra_results["branch"] == "550"


@pytest.mark.parametrize("branch", ["auto", "435"])
def test_nouveau_stays_if_no_driver_is_offered(branch):
    host = offering(R595, gpus=(V100,))
    del host.files[STAMP]
    assert "No repository" in converge_driver(host, {"branch": branch}).failure.message
    assert host.text(BLACKLIST) is None


@pytest.mark.parametrize(("units", "driver"), [(("nvidia-driver", "fabric-manager"), NEW), (("nvidia-driver",), R595)])
def test_a_branch_without_the_fabric_manager_that_the_host_needs_is_passed_over(units, driver):
    host = offering(NEW, R595)
    host.repo["nvidia-fabricmanager-580"] = (f"{NEW}-0ubuntu0.24.04.1",)
    host.put("/sys/bus/pci/devices/0000:05:00.0/vendor", "0x10de\n")
    host.put("/sys/bus/pci/devices/0000:05:00.0/class", "0x068000\n")

    outcome = converge_driver(host, AUTO, given=RunContext(units=frozenset(units)))

    assert host.running == f"{driver} open"
    assert ("for these GPUs with Fabric Manager." in notes(outcome)) == (driver == NEW)


def test_secure_boot_prefers_a_branch_with_a_signed_module():
    host = offering(NEW, R595)
    host.repo["nvidia-headless-no-dkms-580-server-open"] = (f"{NEW}-0ubuntu0.24.04.1",)
    host.repo[f"linux-modules-nvidia-580-server-open-{host.release}"] = ("6.8.0-88.89",)
    host.put(SECURE_BOOT, ON)
    planned = converge_driver(host, AUTO, check=True)
    assert "580 is the newest supported one that the sources offer for these GPUs with a signed module." in notes(
        planned
    )


def test_a_retired_branch_is_not_chosen_for_its_first_build():
    host = offering(OLD, NEW, R595, gpus=(V100,))
    for name in [name for name in host.repo if "-580-" in name]:
        host.repo[name] += (f"{R595}-0ubuntu0.24.04.1",)
    assert converge_driver(host, AUTO).extra_results["branch"] == "550"

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Fabric Manager, nvlsm and IMEX follow the driver, on hosts where a site installed them."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.driver_source import require_source
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT
from tests.unit.fakes import promises
from tests.unit.fakes.driver_hosts import NEW, NEWER, OLD, converge_driver, reasons, running, shown
from tests.unit.fakes.driver_machine import DriverMachine
from tests.unit.fakes.promises import lines

TO_580 = {"branch": "580", "open": True}
BUILD = "-0ubuntu0.24.04.1"
FABRIC, IMEX = COMPANIONS = ("nvidia-fabricmanager", "nvidia-imex")


class Scripted(DriverMachine):
    """Replacing a companion stops its service and flips its enablement, which is the worst that scripts can do."""

    def unpack(self, name, version):
        service = re.sub(r"-\d+$", "", name)
        flip = {"enabled": self.services.disable, "disabled": self.services.enable}.get(self.enablement(service))
        if service in COMPANIONS and flip:
            flip(f"{service}.service")
        if service in COMPANIONS:
            self.stop(service)
        super().unpack(name, version)


def site(*services, driver=OLD, at=OLD):
    host = running(driver, "" if driver == OLD else "-open")
    for service in COMPANIONS:
        host.repo.update({f"{service}-550": (OLD + BUILD,), f"{service}-580": (NEW + BUILD, NEWER + BUILD)})
    host.install(*(f"{service}-{at[:3]}={at}{BUILD}" for service in services)).serve(*services)
    host.__class__ = Scripted
    return host


def companions(host):
    return {name: version.removesuffix(BUILD) for name, version in host.packages.items() if name.startswith(COMPANIONS)}


@pytest.mark.slow
@pytest.mark.parametrize("service", COMPANIONS)
def test_a_companion_follows_an_idle_driver_there_and_back(service):
    host = site(service)
    for settings, version in ((TO_580, NEWER), ({"version": OLD}, OLD)):
        done = promises.check_is_truthful(UNIT, lambda: host, settings)
        assert done.state == "converged"
        assert host.running.split()[0] == version
        assert companions(host) == {f"{service}-{version[:3]}": version}
        assert service in host.active
        assert host.enablement(service) == "enabled"
        promises.second_pass_is_quiet(UNIT, host, settings)


@pytest.mark.parametrize("service", COMPANIONS)
def test_nothing_changes_under_a_job(service):
    host = site(service)
    host.open_nodes(4242, "python3", "/dev/nvidia0", "/dev/nvidia-uvm")
    before = shown(host)
    (wait,) = converge_driver(host, TO_580).pending
    assert wait.reason == "Busy"
    assert "process 4242" in wait.message
    assert shown(host) == before


@pytest.mark.slow
def test_under_a_job_fabric_manager_is_left_to_its_unit_and_the_reboot():
    host = site(FABRIC)
    StateFiles(host).apply("fabric-manager", {})
    host.open_nodes(4242, "python3", "/dev/nvidia0", "/dev/nvidia-uvm")
    assert reasons(promises.check_is_truthful(UNIT, lambda: host, TO_580)) == ["RebootRequired"]
    assert reasons(promises.second_pass_is_quiet(UNIT, host, TO_580)) == ["RebootRequired"]
    assert companions(host) == {f"{FABRIC}-550": OLD}
    assert FABRIC in host.active


@pytest.mark.parametrize("service", COMPANIONS)
def test_a_companion_starts_at_the_boot_that_a_busy_driver_needs(service):
    host = site(service).load("nvidia_drm")
    host.open_nodes(1, "kernel console", "/dev/dri/card0")
    done = converge_driver(host, TO_580)
    assert reasons(done) == ["RebootRequired"]
    assert done.failure is None
    assert f"Start {service}" not in lines(done)
    promises.second_pass_is_quiet(UNIT, host, TO_580)
    host.boot()
    assert host.running == f"{NEWER} open"
    assert service in host.active
    assert converge_driver(host, TO_580).state == "converged"


@pytest.mark.parametrize(("state", "runs"), [("masked", False), ("masked", True), ("disabled", False)])
def test_imex_that_something_else_starts_gets_the_version_and_stays_off(state, runs):
    host = site(IMEX)
    host.ask(("systemctl", "mask" if state == "masked" else "disable", IMEX))
    if not runs:
        host.stop(IMEX)
    assert converge_driver(host, TO_580).state == "converged"
    assert companions(host) == {f"{IMEX}-580": NEWER}
    assert host.enablement(IMEX) == state
    assert IMEX not in host.active


def test_the_driver_stays_if_a_running_companion_cannot_follow():
    host = site(IMEX)
    host.repo[f"{IMEX}-580"] = (NEW + BUILD,)
    packages = dict(host.packages)
    assert f"Available versions: {NEW}. Set version" in converge_driver(host, TO_580).failure.message
    assert host.packages == packages
    assert host.running == f"{OLD} proprietary"
    assert converge_driver(host, {"version": NEW}).state == "converged"


def test_an_unused_companion_without_a_match_is_only_reported():
    host = site(FABRIC)
    host.stop(FABRIC)
    del host.repo[f"{FABRIC}-580"]
    assert converge_driver(host, TO_580).state == "converged"
    assert host.running == f"{NEWER} open"
    assert "must match driver" in " ".join(promises.second_pass_is_quiet(UNIT, host, TO_580).notes)


def test_a_companion_that_was_left_behind_catches_up_once_the_job_ends():
    host = site(IMEX, driver=NEW, at=NEWER)
    host.open_nodes(4242, "python3", "/dev/nvidia0", "/dev/nvidia-uvm")
    assert reasons(converge_driver(host, TO_580)) == ["Busy"]
    assert companions(host) == {f"{IMEX}-580": NEWER}
    host.end(4242)
    assert reasons(converge_driver(host, TO_580, max_disruption="service")) == ["HeldBack"]
    assert promises.check_is_truthful(UNIT, lambda: host, TO_580).state == "converged"
    assert companions(host) == {f"{IMEX}-580": NEW}
    assert IMEX in host.active
    assert host.enablement(IMEX) == "enabled"


@pytest.mark.slow
@pytest.mark.parametrize(("held", "expected"), [(set(), "2025.10.12-1"), ({"nvlsm"}, "2025.03.1-1")])
def test_nvlsm_is_upgraded_with_fabric_manager_and_never_goes_back(held, expected):
    host = site(FABRIC).install("nvlsm=2025.03.1-1")
    host.repo["nvlsm"], host.held = ("2025.03.1-1", "2025.10.12-1"), set(held)
    converge_driver(host, {"branch": "550"})
    assert host.packages["nvlsm"] == "2025.03.1-1"
    for settings in (TO_580, {"branch": "550"}):
        assert converge_driver(host, settings).state == "converged"
        assert host.packages["nvlsm"] == expected


@pytest.mark.slow
def test_companions_cost_a_converged_pass_no_program():
    counts = []
    for host in (site(), site(*COMPANIONS)):
        converge_driver(host, TO_580)
        host.asked.clear()
        converge_driver(host, TO_580)
        counts.append(len(host.asked))
    assert counts[0] == counts[1]


def test_the_unit_can_be_removed_before_the_reboot():
    host = site(IMEX).load("nvidia_drm")
    host.open_nodes(1, "kernel console", "/dev/dri/card0")
    converge_driver(host, TO_580)
    assert converge_driver(host, None).state == "converged"


@pytest.mark.slow
@pytest.mark.parametrize(
    "machine", [lambda: site(*COMPANIONS), lambda: site(IMEX, driver=NEW, at=OLD)], ids=["change", "left behind"]
)
def test_a_kill_loses_no_companion(machine):
    assert (
        promises.a_kill_loses_nothing(
            UNIT, machine, TO_580, lambda host: (shown(host), [*map(host.enablement, COMPANIONS)])
        )
        > 2
    )


def test_the_libraries_and_the_metapackage_of_the_fabric_follow_too():
    stems = ("libnvidia-nscq", "libnvsdm", "nvlink5")
    host = site(FABRIC).install(*(f"{stem}-550={OLD}-1" for stem in stems))
    host.repo.update(dict.fromkeys(stems, (f"{NEWER}-1", "590.44.01-1")))
    (step,) = (
        line for line in lines(converge_driver(host, TO_580, check=True)) if line.startswith("Install nvidia-headless")
    )
    installs, _comma, removes = step.partition(", replacing ")
    assert all(f"{stem} {NEWER}-1" in installs and f"{stem}-550" in removes for stem in stems)


def test_a_rollback_needs_a_source_for_imex_too():
    host, driver = site(IMEX), {"version": OLD, "flavour": "proprietary"}
    require_source(driver, host, StateFiles(host))
    del host.repo[f"{IMEX}-550"]
    with pytest.raises(StepFailed, match=f"No package source offers {IMEX}-550 {OLD}"):
        require_source(driver, host, StateFiles(host))

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Installing the driver's packages on fake hosts: streams, pins, the other flavour and holds."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, Plan, PlanBuilder, Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages.choice import (
    candidate_names,
    choose,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages.names import driver_globs, driver_sets
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.index import (
    not_offered,
    offers,
    refresh,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.locks import packages_with_locks
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.model import Packages, upstream
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.packages import install_choice
from tests.unit.fakes import promises
from tests.unit.fakes.package_machine import PackageHost, Shelf, age, apt_host, dnf_host, zypper_host

KERNELS = {"leap": "6.4.0-150600.23.65-default"}


def driver(branch: str, is_open: bool = True, version: str = "") -> Unit:
    """Return a unit that installs a branch or version, and keeps matching packages."""

    def look(host: Any, _settings: Any, _past: Any) -> Packages:
        from ansible_collections.bettercompute.bcd.plugins.module_utils.system.distribution import distribution

        return packages_with_locks(host, driver_globs(distribution(host)), "d")

    def plan(_settings: Any, now: Packages, history: History) -> Plan:
        todo = PlanBuilder()
        sets = driver_sets(now.distribution, branch, is_open, KERNELS.get("leap", ""), False)
        if any(_is_installed_at(one.driver, now, branch, version) for one in sets):
            return todo.plan()
        refreshed = refresh(todo, now, history)
        offered = offers(now, history, candidate_names(sets))
        choice = choose(sets, offered, now, branch, version)
        if choice is None:
            not_offered(todo, "Install the driver", "The driver is not offered.", refreshed)
        else:
            install_choice(todo, now, history, choice, hold=bool(version))
        return todo.plan()

    return Unit("d", (), lambda given: given, look, plan, lambda _now, _past: Plan())


def _is_installed_at(names: tuple[str, ...], now: Packages, branch: str, version: str) -> bool:
    found = [upstream(now.version(name)) for name in names]
    return all(one.startswith(f"{branch}.") and version in ("", one) for one in found)


def run_installer(host: PackageHost, unit: Unit, **given: Any) -> Outcome:
    return promises.converge_unit(unit, host, {}, **given)


def step_actions(outcome: Outcome) -> list[str]:
    return [line.action for line in outcome.steps]


RPMS = [f"3:{version}-1.el9" for version in ("570.195.03", "580.82.07", "580.95.05", "590.44.01")]
OPEN, CLOSED = "kmod-nvidia-open-dkms", "kmod-nvidia-latest-dkms"


def rocky9(streams: dict[str, str] | None = None) -> PackageHost:
    names = ("nvidia-driver-cuda", OPEN, CLOSED, "nvidia-persistenced")
    shelf = Shelf(dict.fromkeys(names, RPMS) | {"python3-dnf-plugin-versionlock": ["4.3.0-1.el9"]})
    shelf.streams = streams or {"latest-dkms": "", "open-dkms": "[d]", "580-open": "", "580-dkms": "", "570-open": ""}
    shelf.needs_stream = {OPEN: "580-open", CLOSED: "580-dkms"}
    shelf.conflicts = {OPEN: (CLOSED,), CLOSED: (OPEN,)}
    return dnf_host(shelf)


def test_a_branch_is_a_stream_whatever_the_default_is() -> None:
    host = rocky9()
    outcome = run_installer(host, driver("580"))
    assert step_actions(outcome)[0] == "Enable module stream nvidia-driver:580-open"
    assert outcome.state == "converged"
    assert host.shelf.installed == dict.fromkeys(("nvidia-driver-cuda", OPEN, "nvidia-persistenced"), RPMS[2])
    promises.second_pass_is_quiet(driver("580"), host, {})


def test_a_rerun_upgrades_nothing_although_the_stream_has_moved_on() -> None:
    host = rocky9({"latest-dkms": "[e]", "580-open": "", "580-dkms": ""})
    host.shelf.installed.update(dict.fromkeys(("nvidia-driver-cuda", CLOSED), "3:580.82.07-1.el9"))
    outcome = run_installer(host, driver("580", is_open=False))
    assert outcome.state == "converged"
    assert outcome.changed is False
    assert outcome.steps == ()


def test_switching_the_flavour_resets_the_stream_and_swaps_the_module() -> None:
    def machine() -> PackageHost:
        host = rocky9()
        run_installer(host, driver("580"))
        return host

    real = promises.check_is_truthful(driver("580", is_open=False), machine, {})
    assert real.state == "converged"
    assert step_actions(real) == [
        "Download driver 580.95.05 for its installation",
        "Reset the enabled stream nvidia-driver:580-open before enabling nvidia-driver:580-dkms",
        "Enable module stream nvidia-driver:580-dkms",
        f"Install {CLOSED} {RPMS[2]}, replacing {OPEN}",
    ]


def test_a_version_comes_from_the_stream_of_its_branch() -> None:
    """The stream is 525-dkms, not 525.125.06."""
    host = rocky9()
    assert run_installer(host, driver("580", version="580.82.07")).state == "converged"
    assert host.shelf.installed[OPEN] == "3:580.82.07-1.el9"
    assert f"{OPEN}-3:580.82.07-1.el9.*" in (host.text("/etc/dnf/plugins/versionlock.list") or "")
    age(host)
    assert run_installer(host, driver("580", version="580.95.05")).state == "converged"
    assert host.shelf.installed[OPEN] == "3:580.95.05-1.el9"


def test_a_missing_stream_is_reported_and_retried() -> None:
    host = rocky9({"latest-dkms": "[d]", "570-open": ""})
    outcome = run_installer(host, driver("580"))
    assert outcome.failure is not None
    assert outcome.failure.retryable
    assert "no stream nvidia-driver:580-open" in outcome.failure.message
    assert "570-open" in outcome.failure.message


@pytest.mark.parametrize("distribution", ["rocky10", "fedora"])
def test_without_streams_a_hold_keeps_the_branch(distribution: str) -> None:
    names = ("nvidia-driver-cuda", OPEN)
    shelf = Shelf(dict.fromkeys(names, RPMS) | {"python3-dnf-plugin-versionlock": ["4.7.0-1.el10"]})
    host = dnf_host(shelf, distribution)
    outcome = run_installer(host, driver("580"))
    assert outcome.state == "converged"
    assert not any("stream" in action for action in step_actions(outcome))
    seen = packages_with_locks(host, ("nvidia-*", "kmod-*"), "d").installed
    assert {name: (seen[name].version, seen[name].held) for name in names} == dict.fromkeys(names, (RPMS[2], True))
    promises.second_pass_is_quiet(driver("580"), host, {})


def test_suse_removes_the_other_flavour_in_the_same_transaction_and_locks_the_branch() -> None:
    builds = {version: f"{version}_k6.4.0_150600.21-150600.3.1" for version in ("570.195.03", "580.95.05", "600.10.01")}
    opened, closed = "nvidia-open-driver-G06-signed-kmp-default", "nvidia-driver-G06-kmp-default"
    shelf = Shelf({opened: list(builds.values()), closed: list(builds.values())})
    shelf.carried["nvidia-compute-utils-G06"] = [f"{version}-150600.1.1" for version in builds]
    shelf.index = dict(shelf.carried)
    shelf.conflicts = {opened: (closed,), closed: (opened,)}
    host = zypper_host(shelf)
    assert run_installer(host, driver("580")).state == "converged"
    assert upstream(shelf.installed[opened]) == "580.95.05"
    assert f"solvable_name: {opened}\n" in (host.text("/etc/zypp/locks") or "")
    outcome = run_installer(host, driver("580", is_open=False))
    assert outcome.state == "converged"
    assert opened not in shelf.installed
    assert upstream(shelf.installed[closed]) == "580.95.05"


PREFERENCES = "/etc/apt/preferences.d"


def debian() -> PackageHost:
    """NVIDIA's repository for Debian."""
    deb = ["580.95.05-1", "590.44.01-1"]
    names = ("nvidia-driver-cuda", "nvidia-kernel-open-dkms", "nvidia-persistenced", "libcuda1")
    shelf = Shelf(
        dict.fromkeys(names, deb) | {"nvidia-driver-pinning-580": ["580-1"], "nvidia-driver-pinning-590": ["590-1"]}
    )
    shelf.conflicts["nvidia-driver-pinning-590"] = ("nvidia-driver-pinning-580",)
    for branch in ("580", "590"):
        pin = f"Package: *nvidia*\nPin: version {branch}*\nPin-Priority: 1000\n"
        shelf.conffiles[f"nvidia-driver-pinning-{branch}"] = (f"{PREFERENCES}/nvidia-driver-pinning-{branch}", pin)
    shelf.exact["nvidia-driver-cuda"] = ("libcuda1",)
    return apt_host(shelf, "debian")


PINS = {"nvidia-driver-pinning-580", "nvidia-driver-pinning-590"}


def test_the_pin_of_a_branch_comes_before_its_driver() -> None:
    host = debian()
    outcome = run_installer(host, driver("580"))
    assert outcome.state == "converged"
    pin, _driver = (call for call in host.calls if " install " in call)
    assert pin.endswith(" install nvidia-driver-pinning-580")
    assert {upstream(host.shelf.installed[name]) for name in ("nvidia-driver-cuda", "libcuda1")} == {"580.95.05"}
    promises.second_pass_is_quiet(driver("580"), host, {})


def test_a_new_branch_replaces_the_pin() -> None:
    host = debian()
    run_installer(host, driver("580"))
    outcome = run_installer(host, driver("590"))
    assert outcome.state == "converged"
    assert step_actions(outcome)[0] == "Download driver 590.44.01 for its installation"
    assert "nvidia-driver-pinning-580" not in host.shelf.installed
    assert host.names(PREFERENCES) == ("nvidia-driver-pinning-590",)
    assert upstream(host.shelf.installed["nvidia-driver-cuda"]) == "590.44.01"


def after_580() -> PackageHost:
    host = debian()
    run_installer(host, driver("580"))
    host.calls.clear()
    return host


def left_behind() -> PackageHost:
    """Simulate a pass that was killed after pinning the new branch and before purging the old pin."""
    host = after_580()
    del host.shelf.installed["nvidia-driver-pinning-580"]
    host.shelf.left["nvidia-driver-pinning-580"] = "580-1"
    host.come("nvidia-driver-pinning-590", "590-1")
    return host


@pytest.mark.parametrize("machine", [after_580, left_behind])
def test_a_leftover_pin_is_purged_before_the_driver_is_installed(machine: Any) -> None:
    real = promises.check_is_truthful(driver("590"), machine, {})
    purge = "Purge nvidia-driver-pinning-580 to remove the old pin from apt's preferences"
    assert real.state == "converged"
    assert step_actions(real)[-2] == purge
    assert step_actions(real)[-1].startswith("Install nvidia-driver-cuda 590.44.01-1")
    host = machine()
    run_installer(host, driver("590"))
    assert host.names(PREFERENCES) == ("nvidia-driver-pinning-590",)
    assert host.shelf.left == {}
    promises.second_pass_is_quiet(driver("590"), host, {})


@pytest.mark.slow
def test_a_kill_between_the_pins_loses_nothing() -> None:
    def shown(host: Any) -> object:
        return dict(host.shelf.installed), dict(host.shelf.left), host.names(PREFERENCES)

    promises.a_kill_loses_nothing(driver("590"), after_580, {}, shown)


def test_check_mode_predicts_the_steps_when_a_pin_comes_first() -> None:
    real = promises.check_is_truthful(driver("580"), debian, {})
    assert real.state == "converged"


def test_apt_is_simulated_with_the_pin_that_is_to_come() -> None:
    """Without the pin, apt's candidates come from the newest branch and conflict with the driver's packages."""

    def machine() -> PackageHost:
        host = debian()
        installs = host.programs["apt-get"]

        def apt_get(host: Any, argv: tuple[str, ...]) -> Answer:
            names = {spec.partition("=")[0] for spec in argv}
            is_pinned = "Dir::Etc::Preferences" in names or PINS & host.shelf.installed.keys()
            if "-s" in argv and "nvidia-driver-cuda" in names and not is_pinned:
                unmet = " nvidia-driver-cuda : Depends: nvidia-modprobe (>= 580) but it is not going to be installed\n"
                return Answer(100, f"The following packages have unmet dependencies:\n{unmet}", "E: Broken packages\n")
            return installs(host, argv)

        host.programs["apt-get"] = apt_get
        return host

    planned = run_installer(machine(), driver("580"), check=True)
    assert planned.failure is None
    assert step_actions(planned)[-1].startswith("Install nvidia-driver-cuda 580.95.05-1")
    assert promises.check_is_truthful(driver("580"), machine, {}).state == "converged"


@pytest.mark.slow
def test_a_kill_between_pin_stream_and_packages_loses_nothing() -> None:
    def shown(host: Any) -> object:
        return dict(host.shelf.installed), dict(host.shelf.streams)

    promises.a_kill_loses_nothing(driver("580", version="580.95.05"), debian, {}, shown)
    promises.a_kill_loses_nothing(driver("580", is_open=False), rocky9, {}, shown)

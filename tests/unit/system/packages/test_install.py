# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Installing packages on fake hosts: transactions, refusals, and holds that survive a kill."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome, Pending
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, Plan, PlanBuilder, Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.index import (
    not_offered,
    offers,
    refresh,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.install import (
    InstallRequest,
    install_packages,
    settle_holds,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.locks import packages_with_locks
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.model import Packages, Wanted
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.probe import probe_packages
from tests.unit.fakes import promises
from tests.unit.fakes.package_machine import STAMP, PackageHost, Shelf, age, apt_host, dnf_host, zypper_host

NAMES = ("nvidia-*", "tool", "below", "foreign")
LOCKER = "python3-dnf-plugin-versionlock"


def installer(*wanted: Wanted, **terms: Any) -> Unit:
    """Return a unit that installs these packages and reports versions that are not offered."""

    def plan(_settings: Any, now: Packages, history: History) -> Plan:
        todo = PlanBuilder()
        if all(now.version(want.name) == want.version for want in wanted):
            settle_holds(todo, now, history, tuple(want.name for want in wanted), bool(terms.get("hold")))
            return todo.plan()
        refreshed = refresh(todo, now, history)
        there = {(offer.name, offer.version) for offer in offers(now, history, tuple(want.name for want in wanted))}
        missing = [want.name for want in wanted if want.version and (want.name, want.version) not in there]
        if missing:
            not_offered(todo, f"install {missing[0]}", f"{missing[0]} is not offered", refreshed)
        else:
            install_packages(todo, now, history, InstallRequest(wanted, **terms))
        return todo.plan()

    def look(host: Any, _settings: Any, _past: Any) -> Packages:
        return packages_with_locks(host, NAMES, "t")

    return Unit("t", (), lambda given: given, look, plan, lambda _now, _past: Plan())


def run_installer(host: PackageHost, unit: Unit, **given: Any) -> Outcome:
    return promises.converge_unit(unit, host, {}, **given)


def said(outcome: Outcome) -> list[str]:
    return [line.action for line in outcome.steps]


def message(outcome: Outcome) -> str:
    assert outcome.failure is not None
    return outcome.failure.message


def ran(host: PackageHost, start: str) -> list[str]:
    """Return the changes that start with this prefix."""
    return [call for call in host.calls if call.startswith(start)]


def rocky10(shelf: Shelf) -> PackageHost:
    return dnf_host(shelf, "rocky10")


def fedora(shelf: Shelf) -> PackageHost:
    return dnf_host(shelf, "fedora")


Make = Callable[[Shelf], PackageHost]
HOSTS: dict[str, tuple[Make, str, str]] = {
    "apt": (apt_host, "1.0-1", "2.0-1"),
    "dnf": (rocky10, "3:1.0-1.el10", "3:2.0-1.el10"),
    "dnf5": (fedora, "1.0-1.fc44", "2.0-1.fc44"),
    "zypper": (zypper_host, "1.0_k6.4.0_1-lp156.1", "2.0_k6.4.0_1-lp156.1"),
}


def shelf_of(kind: str, **given: Any) -> Shelf:
    _make, old, new = HOSTS[kind]
    return Shelf({"tool": [old, new], LOCKER: ["4.7.0-1.el10"]}, **given)


@pytest.mark.parametrize("kind", HOSTS)
def test_an_exact_version_is_installed_and_held_and_the_second_pass_changes_nothing(kind: str) -> None:
    make, old, _new = HOSTS[kind]
    unit = installer(Wanted("tool", old), hold=True)
    host = make(shelf_of(kind))
    first = run_installer(host, unit)
    assert first.state == "converged"
    assert first.failure is None
    assert host.shelf.installed["tool"] == old
    assert probe_packages(host, NAMES, "t").installed["tool"].held
    promises.second_pass_is_quiet(unit, host, {})


@pytest.mark.parametrize("kind", HOSTS)
def test_a_held_package_changes_and_is_held_again(kind: str) -> None:
    make, old, new = HOSTS[kind]
    host = make(shelf_of(kind))
    run_installer(host, installer(Wanted("tool", old), hold=True))
    unit = installer(Wanted("tool", new))  # by itself it would hold nothing
    assert run_installer(host, unit).state == "converged"
    seen = probe_packages(host, NAMES, "t").installed["tool"]
    assert seen.version == new
    assert seen.held is True
    promises.second_pass_is_quiet(unit, host, {})


def fail_transactions(host: PackageHost, *, halfway: bool) -> None:
    """Make each transaction fail, with `halfway` after it has changed the packages."""
    act = host.act

    def failing(step: Any) -> None:
        if halfway or "install" not in step.argv:
            act(step)
        if "install" in step.argv:
            raise StepFailed("The disk is full.")

    host.act = failing  # type: ignore[method-assign]


@pytest.mark.parametrize("kind", HOSTS)
@pytest.mark.parametrize("halfway", [True, False])
def test_a_failed_transaction_is_followed_by_the_locks(kind: str, halfway: bool) -> None:
    make, old, new = HOSTS[kind]
    host = make(shelf_of(kind))
    run_installer(host, installer(Wanted("tool", old), hold=True))
    fail_transactions(host, halfway=halfway)
    outcome = run_installer(host, installer(Wanted("tool", new), hold=True))
    assert message(outcome) == "The disk is full."
    seen = probe_packages(host, NAMES, "t").installed["tool"]
    assert seen.version == (new if halfway else old)
    assert seen.held is True


@pytest.mark.parametrize("kind", HOSTS)
@pytest.mark.parametrize("halfway", [True, False])
def test_a_failed_transaction_is_a_change_if_the_packages_differ(kind: str, halfway: bool) -> None:
    make, old, _new = HOSTS[kind]
    host = make(shelf_of(kind))
    fail_transactions(host, halfway=halfway)
    outcome = run_installer(host, installer(Wanted("tool", old)))
    assert message(outcome) == "The disk is full."
    assert outcome.changed == halfway


def test_a_lock_that_cannot_be_set_again_is_reported_with_the_transaction() -> None:
    host = apt_host(shelf_of("apt"))
    run_installer(host, installer(Wanted("tool", "1.0-1"), hold=True))
    fail_transactions(host, halfway=False)
    mark = host.programs["apt-mark"]
    host.programs["apt-mark"] = lambda host, argv: Answer(100, "", "E: no") if "hold" in argv else mark(host, argv)
    assert message(run_installer(host, installer(Wanted("tool", "2.0-1")))).startswith(
        "The disk is full. Cannot lock tool"
    )


@pytest.mark.parametrize("kind", HOSTS)
def test_a_package_is_downgraded(kind: str) -> None:
    make, old, new = HOSTS[kind]
    host = make(shelf_of(kind))
    host.come("tool", new)
    assert run_installer(host, installer(Wanted("tool", old), hold=True)).state == "converged"
    assert host.shelf.installed["tool"] == old


@pytest.mark.parametrize("kind", HOSTS)
@pytest.mark.parametrize("held", [True, False])
def test_check_mode_predicts_the_real_steps(kind: str, held: bool) -> None:
    make, old, new = HOSTS[kind]

    def machine() -> PackageHost:
        host: PackageHost = make(shelf_of(kind))
        if held:
            run_installer(host, installer(Wanted("tool", old), hold=True))
        age(host)
        return host

    real = promises.check_is_truthful(installer(Wanted("tool", new), hold=True), machine, {})
    assert real.state == "converged"


@pytest.mark.parametrize("kind", HOSTS)
def test_a_kill_loses_no_hold(kind: str) -> None:
    make, old, new = HOSTS[kind]

    def machine() -> PackageHost:
        host: PackageHost = make(shelf_of(kind))
        run_installer(host, installer(Wanted("tool", old), hold=True))
        age(host)
        host.calls.clear()
        return host

    def shown(host: PackageHost) -> object:
        return host.shelf.installed["tool"], probe_packages(host, NAMES, "t").installed["tool"].held

    promises.a_kill_loses_nothing(installer(Wanted("tool", new)), machine, {}, shown)  # type: ignore[arg-type]


@pytest.mark.parametrize("kind", HOSTS)
def test_an_ineffective_install_fails_whatever_its_exit_status(kind: str) -> None:
    make, old, _new = HOSTS[kind]
    host = make(shelf_of(kind))
    host.shelf.lies = True
    outcome = run_installer(host, installer(Wanted("tool", old)))
    assert outcome.state == "progressing"
    assert "succeeded but had no effect" in message(outcome)
    host.shelf.lies = False
    assert run_installer(host, installer(Wanted("tool", old))).state == "converged"


# -- the index


@pytest.mark.parametrize("kind", HOSTS)
def test_the_index_is_refreshed_only_when_it_is_old_and_something_is_due(kind: str) -> None:
    make, old, _new = HOSTS[kind]
    host = make(shelf_of(kind, fresh=False))
    unit = installer(Wanted("tool", old))
    assert run_installer(host, unit).state == "converged"
    refreshes = [call for call in host.calls if {"update", "makecache", "refresh"} & {*call.split()}]
    assert len(refreshes) == 1
    assert host.text(STAMP)
    age(host)
    promises.second_pass_is_quiet(unit, host, {})


@pytest.mark.parametrize("is_fresh", [False, True])
@pytest.mark.parametrize("kind", HOSTS)
def test_check_mode_refreshes_no_index(kind: str, is_fresh: bool) -> None:
    """dnf and zypper refresh an expired index in any query, unless an option forbids it."""
    make, old, _new = HOSTS[kind]
    host = make(shelf_of(kind, fresh=is_fresh))
    planned = run_installer(host, installer(Wanted("tool", old)), check=True)
    assert planned.changed is True
    assert planned.failure is None
    assert host.calls == []
    queries = [argv for argv in host.asked if argv[0] in ("dnf", "zypper")]
    assert bool(queries) == (kind != "apt")
    assert [argv for argv in queries if not {"-C", "--no-refresh"} & set(argv)] == []


@pytest.mark.parametrize("kind", HOSTS)
def test_check_mode_defers_a_missing_package_until_the_refresh(kind: str) -> None:
    make, old, _new = HOSTS[kind]
    host = make(shelf_of(kind, fresh=False))
    planned = run_installer(host, installer(Wanted("tool", old)), check=True)
    assert said(planned)[-1] == "install tool: known after the package index is refreshed"
    assert planned.failure is None
    assert host.calls == []


@pytest.mark.parametrize("kind", HOSTS)
def test_an_unavailable_package_is_retryable(kind: str) -> None:
    host = HOSTS[kind][0](shelf_of(kind))
    outcome = run_installer(host, installer(Wanted("tool", "9.9-1")))
    assert outcome.failure is not None
    assert outcome.failure.reason == "StepFailed"
    assert outcome.failure.retryable is True
    assert outcome.failure.message == "tool is not offered"


@pytest.mark.parametrize("kind", HOSTS)
def test_an_unsuccessful_search_is_not_a_change(kind: str) -> None:
    host = HOSTS[kind][0](shelf_of(kind))
    unit = installer(Wanted("tool", "9.9-1"))
    run_installer(host, unit)
    age(host)
    again = run_installer(host, unit)
    assert said(again)[0].startswith("Refresh the package index")
    assert again.changed is False
    assert again.state == "progressing"
    assert not run_installer(host, unit, check=True).changed


def test_a_failed_index_is_explained_on_the_second_probe() -> None:
    host = dnf_host(Shelf({}))
    outcome = run_installer(host, installer(Wanted("tool", "1.0-1")))
    assert "no cache for 'cuda-rhel9-x86_64'" in message(outcome)


def test_check_mode_reuses_an_earlier_units_refresh() -> None:
    seen = PredictedHost(apt_host(Shelf({"tool": ["1.0-1"]}, fresh=False)))
    first, second = installer(Wanted("tool", "1.0-1")), installer(Wanted("foreign", "1.0-1"))
    converge(Goal(first, {}), seen, StateFiles(seen))
    outcome = converge(Goal(second._replace(name="u"), {}), seen, StateFiles(seen))
    assert said(outcome) == ["install foreign: known after the package index is refreshed"]


# -- apt's simulation


def test_apt_removes_no_unrelated_package() -> None:
    shelf = Shelf({"tool": ["1.0-1"]})
    shelf.conflicts["tool"] = ("nvidia-utils-550",)
    shelf.exact["foreign"] = ("nvidia-utils-550",)
    shelf.installed.update({"nvidia-utils-550": "550.90.07-1", "foreign": "1-1"})
    host = apt_host(shelf)
    outcome = run_installer(host, installer(Wanted("tool", "1.0-1"), may_go=("nvidia-utils-*",)))
    assert message(outcome).startswith("Installing tool 1.0-1 would remove foreign. ")
    assert ran(host, "apt") == []
    del shelf.installed["foreign"]
    assert run_installer(host, installer(Wanted("tool", "1.0-1"), may_go=("nvidia-utils-*",))).state == "converged"
    assert set(shelf.installed) == {"tool"}


@pytest.mark.parametrize("host_of", [apt_host, dnf_host, zypper_host])
@pytest.mark.parametrize(
    ("package", "service"),
    [
        ("containerd.io", "containerd.service"),
        ("docker-ce", "docker.service"),
        ("kubelet", "kubelet.service"),
        ("nvidia-fabricmanager-580", "nvidia-fabricmanager.service"),
        ("nvlsm", "nvidia-fabricmanager.service"),
        ("nvidia-imex", "nvidia-imex.service"),
    ],
)
def test_a_dependency_that_restarts_a_service_waits_for_its_users(host_of, package, service):
    shelf = Shelf({"tool": ["2.0-1"], package: ["1.0-1", "2.0-1"]})
    shelf.exact["tool"] = (package,)
    shelf.installed[package] = "1.0-1"
    host, unit = host_of(shelf), installer(Wanted("tool", "2.0-1"))
    wait = Pending("Busy", "a job")
    outcome = run_installer(host, unit._replace(guard=lambda _host, step: wait if service in step.interrupts else None))
    assert [wait.reason for wait in outcome.pending] == ["Busy"]
    assert shelf.installed == {package: "1.0-1"}
    assert run_installer(host, unit._replace(guard=lambda _host, _step: None)).state == "converged"


def test_another_units_packages_do_not_change_the_driver():
    shelf = Shelf({"below": ["1-1"], "tool": ["580.95.05-1"], "libnvidia-ml1": ["570.172.08-1", "580.95.05-1"]})
    shelf.exact["tool"] = ("libnvidia-ml1",)
    shelf.installed["libnvidia-ml1"] = "570.172.08-1"
    host, unit = apt_host(shelf), installer(Wanted("tool"), Wanted("below", "1-1"))
    assert "would bring libnvidia-ml1 580.95.05-1" in message(run_installer(host, unit))


def test_a_refused_transaction_leaves_the_module_stream():
    shelf = Shelf({"tool": ["2.0-1"], "kernel-core": ["2.0-1"]})
    shelf.exact["tool"], shelf.needs_stream["tool"] = ("kernel-core",), "580-open"
    shelf.streams = {"570-open": "[e]", "580-open": ""}
    outcome = run_installer(dnf_host(shelf), installer(Wanted("tool", "2.0-1"), stream=("nvidia-driver", "580-open")))
    assert "would add a kernel: kernel-core 2.0-1" in message(outcome)
    assert shelf.streams == {"570-open": "[e]", "580-open": ""}


def test_apt_lifts_only_managed_holds() -> None:
    shelf = Shelf({"tool": ["1.0-1"], "nvidia-utils-550": ["550.90.07-1"]})
    shelf.conflicts["tool"] = ("nvidia-utils-550",)
    host = apt_host(shelf)
    run_installer(host, installer(Wanted("nvidia-utils-550", "550.90.07-1"), hold=True))
    refused = run_installer(host, installer(Wanted("tool", "1.0-1")))
    assert message(refused).startswith("Installing tool 1.0-1 would remove nvidia-utils-550. ")
    done = run_installer(host, installer(Wanted("tool", "1.0-1"), may_go=("nvidia-utils-*",)))
    assert done.state == "converged"
    assert said(done) == [
        "Unlock nvidia-utils-550",
        "Install tool 1.0-1, replacing nvidia-utils-550",
    ]


def test_apt_gets_the_exact_dependencies_of_an_older_package() -> None:
    shelf = Shelf({"tool": ["1.0-1", "2.0-1"], "below": ["1.0-1", "2.0-1"], "ground": ["1.0-1", "2.0-1"]})
    shelf.exact.update({"tool": ("below",), "below": ("ground",)})
    host = apt_host(shelf)
    assert run_installer(host, installer(Wanted("tool", "1.0-1"))).state == "converged"
    assert shelf.installed == {"tool": "1.0-1", "below": "1.0-1", "ground": "1.0-1"}


def test_a_foreign_hold_in_the_way_is_reported() -> None:
    shelf = Shelf({"tool": ["2.0-1"], "foreign": ["1.0-1", "2.0-1"]})
    shelf.exact["tool"] = ("foreign",)
    shelf.installed["foreign"] = "1.0-1"
    shelf.held.add("foreign")
    outcome = run_installer(apt_host(shelf), installer(Wanted("tool", "2.0-1")))
    assert "would change foreign, locked outside bcd. " in message(outcome)
    assert "apt-mark unhold foreign" in message(outcome)


def test_an_apt_conflict_is_reported_before_any_change() -> None:
    shelf = Shelf({"tool": ["1.0-1"], "below": ["2.0-1"]})
    shelf.exact["tool"] = ("below",)
    host = apt_host(shelf)
    outcome = run_installer(host, installer(Wanted("tool", "1.0-1")))
    assert message(outcome) == "apt cannot install tool 1.0-1: Version '1.0-1' for 'below' was not found."
    assert ran(host, "apt") == []


@pytest.mark.parametrize("left", ["half configured", "journal"])
def test_an_interrupted_dpkg_is_repaired_first(left: str) -> None:
    def machine() -> PackageHost:
        host = apt_host(Shelf({"tool": ["1.0-1"]}))
        if left == "journal":
            host.put("/var/lib/dpkg/updates/0001", "")
        else:
            host.come("foreign", "1-1")
            host.shelf.broken.add("foreign")
        return host

    real = promises.check_is_truthful(installer(Wanted("tool", "1.0-1")), machine, {})
    assert real.state == "converged"
    assert said(real)[0].startswith("Finish the interrupted dpkg run")


def test_packages_are_probed_again_after_a_repair() -> None:
    """dpkg's journal may hold the wanted package, which only the repair reveals."""
    host = apt_host(Shelf({"tool": ["1.0-1"]}))
    host.put("/var/lib/dpkg/updates/0001", "")
    repairs = host.programs["dpkg"]

    def dpkg(host: Any, argv: tuple[str, ...]) -> Any:
        host.come("tool", "1.0-1")
        return repairs(host, argv)

    host.programs["dpkg"] = dpkg
    outcome = run_installer(host, installer(Wanted("tool", "1.0-1")))
    assert outcome.state == "converged"
    assert said(outcome) == ["Finish the interrupted dpkg run"]
    assert ran(host, "apt-get") == []


def test_a_half_configured_package_is_not_downloaded_again() -> None:
    host = apt_host(Shelf({"nvidia-smi": ["550.163.01-2"]}))
    host.come("nvidia-smi", "550.163.01-2")
    host.shelf.broken.add("nvidia-smi")

    def plan(_settings: Any, now: Packages, history: History) -> Plan:
        todo = PlanBuilder()
        install_packages(todo, now, history, InstallRequest((Wanted("nvidia-smi", "550.163.01-2"),)))
        return todo.plan()

    unit = installer()._replace(plan=plan)
    outcome = promises.converge_unit(unit, host, {})
    assert said(outcome) == ["Finish the interrupted dpkg run: configure nvidia-smi"]
    assert outcome.state == "converged"
    assert ran(host, "apt-get") == []


def test_a_locked_database_is_reported_and_retried() -> None:
    host = apt_host(Shelf({"tool": ["1.0-1"]}))
    host.shelf.locked = "process 812 (unattended-upgr)"
    outcome = run_installer(host, installer(Wanted("tool", "1.0-1")))
    assert outcome.failure is not None
    assert outcome.failure.retryable
    assert "held by process 812 (unattended-upgr)" in outcome.failure.message


def test_apt_is_non_interactive_keeps_edited_files_and_waits_for_the_lock() -> None:
    host = apt_host(Shelf({"tool": ["1.0-1"]}))
    run_installer(host, installer(Wanted("tool", "1.0-1")))
    (call,) = ran(host, "apt-get")
    for option in ("-y", "--no-install-recommends", "Dpkg::Options::=--force-confold", "DPkg::Lock::Timeout=120"):
        assert option in call.split()
    assert call.endswith(" install tool=1.0-1")


# -- hosts that do not install


@pytest.mark.parametrize("path", ["/run/ostree-booted", "transactional"])
def test_an_image_based_host_is_refused_before_any_write(path: str) -> None:
    host = zypper_host(Shelf({"tool": ["1.0-1"]}))
    if path == "transactional":
        host.programs["transactional-update"] = host.programs["find"]
        host.put("/proc/self/mounts", "overlay / overlay ro,relatime 0 0\n")
    else:
        host.put(path, "")
    outcome = run_installer(host, installer(Wanted("tool", "1.0-1")))
    assert outcome.failure is not None
    assert outcome.failure.reason == "Refused"
    assert outcome.failure.retryable is False
    assert host.calls == []
    assert "Add tool to its image" in outcome.failure.message


def test_leap_with_a_writable_root_installs_despite_transactional_update() -> None:
    host = zypper_host(Shelf({"tool": ["1.0-1"]}))
    host.programs["transactional-update"] = host.programs["find"]
    host.put("/proc/self/mounts", "/dev/vda2 / btrfs rw,relatime 0 0\n")
    assert run_installer(host, installer(Wanted("tool", "1.0-1"))).state == "converged"


def test_an_unknown_distribution_is_refused_by_id() -> None:
    host = apt_host(Shelf({}))
    host.put("/etc/os-release", 'ID="gentoo"\n')
    outcome = run_installer(host, installer(Wanted("tool", "1.0-1")))
    assert outcome.failure is not None
    assert outcome.failure.reason == "Refused"
    assert "'gentoo'" in outcome.failure.message


def test_a_pending_lock_whose_plugin_cannot_be_installed_reports_dnfs_error() -> None:
    make, old, new = HOSTS["dnf"]
    host = make(shelf_of("dnf"))
    run_installer(host, installer(Wanted("tool", old), hold=True))
    dnf = host.programs["dnf"]

    def without_mirror(machine: PackageHost, argv: tuple[str, ...]) -> Any:
        if "-y" in argv and ("install" in argv or "add" in argv):
            return Answer(1, "", "Error: Cannot download repomd.xml")
        return dnf(machine, argv)

    host.programs["dnf"] = without_mirror
    upgrade = installer(Wanted("tool", new), hold=True)
    run_installer(host, upgrade)  # lifts the lock, and cannot set it again
    del host.shelf.installed[LOCKER]
    assert "Cannot download repomd.xml" in message(run_installer(host, upgrade))

    host.programs["dnf"] = dnf
    assert run_installer(host, upgrade).state == "converged"
    assert probe_packages(host, NAMES, "t").installed["tool"].held

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`hold: false` lifts bcd's locks, and the run names each lock that outlasts its setting."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.locks import LOCK_RECORD
from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.host import TOOLKIT
from tests.unit.lived_in.sections import apply
from tests.unit.lived_in.slurm_node import SlurmNode
from tests.unit.lived_in.system_update import DRIVER_UPDATES, system_update
from tests.unit.lived_in.test_fabric_kernel_lock import KERNEL_LOCKS, SignedHgx

FABRIC = "nvidia-fabricmanager-580"
on_dgx = pytest.mark.parametrize("host", ["dgx"], indirect=True)


@pytest.fixture
def host(request, tmp_path):
    """A host with Ubuntu's prebuilt driver and Fabric Manager, or a DGX with NVIDIA's."""
    return SlurmNode(tmp_path) if hasattr(request, "param") else SignedHgx()


def driver(**settings):
    return {"nvidia-driver": {"branch": "580", **settings}}


def with_fabric(**settings):
    return {**driver(**settings), "fabric-manager": {}}


def toolkit(**settings):
    return {"container-toolkit": {"cdiOnly": False, **settings}}


def run_printed_command(host, result):
    [command] = set(re.findall(r"apt-mark unhold [-\w. ]+", printed(result)))
    host.play(tuple(command.split()))


def steps(result):
    return [step["action"] for unit in result["units"] for step in unit["steps"]]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("earlier", "has_record"), [({"hold": True}, True), ({}, True), ({}, False)], ids=["held", "not held", "no record"]
)
def test_hold_false_lets_an_update_move_the_driver_with_fabric_manager(host, admin, earlier, has_record):
    apply(admin, with_fabric(**earlier))
    if not has_record:
        host.play(("apt-mark", "unhold", *KERNEL_LOCKS))
        host.remove(LOCK_RECORD)
    planned = admin.converge(with_fabric(hold=False), check=True)
    result = admin.converge(with_fabric(hold=False))
    assert host.apt.held == set()
    assert steps(planned) == steps(result)
    assert not admin.converge(with_fabric(hold=False))["changed"]

    system_update(host)
    host.boot()
    assert host.machine.loaded == DRIVER_UPDATES[580]
    assert host.faults() == []


@pytest.mark.slow
def test_a_lock_that_the_site_sets_afterwards_stays(host, admin):
    apply(admin, with_fabric())
    admin.converge(driver(hold=False))
    assert host.apt.held == set()
    host.play(("apt-mark", "hold", FABRIC))
    admin.converge(driver(hold=False))
    assert host.apt.held == {FABRIC}


@pytest.mark.slow
def test_a_sites_lock_on_fabric_manager_keeps_the_driver_until_the_printed_command(host, admin):
    host.play(("apt-mark", "hold", FABRIC))
    apply(admin, with_fabric(hold=True))
    result = admin.converge(with_fabric(hold=False))
    assert host.apt.held >= {FABRIC, "libnvidia-compute-580-server"}
    run_printed_command(host, result)
    admin.converge(with_fabric(hold=False))
    assert host.apt.held == set()


@on_dgx
@pytest.mark.parametrize("section", [toolkit, driver])
def test_the_locks_of_a_deleted_version_are_named_until_hold_is_set(host, admin, section):
    version = host.machine.library if section is driver else host.version_of(TOOLKIT.name)
    apply(admin, section(version=version))
    assert "set hold: false" in printed(admin.converge(section(), check=True))
    assert "set hold: false" in printed(admin.converge(section()))
    assert host.apt.held
    assert "locked" not in printed(admin.converge(section(hold=False)))
    assert host.apt.held == set()
    assert "locked" not in printed(admin.converge(section()))


@on_dgx
@pytest.mark.parametrize("section", [toolkit, driver, with_fabric])
def test_a_removal_prints_the_command_that_unlocks(host, admin, section):
    apply(admin, section(hold=True))
    run_printed_command(host, admin.converge(dict.fromkeys(section(), "unmanaged")))
    assert host.apt.held == set()


@on_dgx
def test_hold_false_names_the_sites_lock_on_the_toolkit(host, admin):
    host.play(("apt-mark", "hold", TOOLKIT.name))
    result = admin.converge(toolkit(hold=False))
    assert host.apt.held == {TOOLKIT.name}
    run_printed_command(host, result)
    assert host.apt.held == set()


@on_dgx
def test_hold_false_explains_the_lock_on_nvidias_fabric_manager(host, admin):
    apply(admin, with_fabric())
    assert "Fabric Manager stays locked" in printed(admin.converge(with_fabric(hold=False)))
    assert host.apt.held == {"nvidia-fabricmanager"}
    run_printed_command(host, admin.converge({**driver(hold=False), "fabric-manager": "unmanaged"}))
    assert host.apt.held == set()


def test_a_hold_kernel_that_the_driver_overrules_is_reported(host, admin):
    fabric = {"fabric-manager": {"holdKernel": False}}
    for _run in range(2):
        assert "holdKernel has no effect" in printed(admin.converge({**driver(), **fabric}))
    assert "holdKernel" not in printed(admin.converge({**driver(holdKernel=False), **fabric}))
    assert host.apt.held.isdisjoint(KERNEL_LOCKS)


@pytest.mark.slow
@pytest.mark.parametrize("branch", ["595", "580"], ids=["change", "rollback"])
def test_a_rollout_leaves_no_lock_with_hold_false(host, admin, site, branch):
    host.apt.set_up([["nvidia-dkms-580-server-open"]])
    host.put("/var/lib/dpkg/info/nvidia-kernel-common-595-server.list", "")
    host.next_branch = "595"
    apply(admin, with_fabric(hold=False))
    if branch == "580":
        host.machine.cards[0].cuda = f"46@{host.next_version}"
    run = site.run("rollout", section=with_fabric(branch="595", hold=False), rollback=True)
    assert run.stats["changed" if branch == "595" else "rolled_back"], run.summary
    assert host.apt.held == set()
    assert host.faults() == []

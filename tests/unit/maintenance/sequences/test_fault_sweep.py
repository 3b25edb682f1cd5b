# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Disturb the shipped sequences at each of their operations, and then run them again.

fleet.py checks after every operation that the budget holds, no workload has ended and no unverified host is in service.
"""

from __future__ import annotations

from itertools import cycle
from typing import Any, NamedTuple

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.unverified import read_unverified
from tests.unit.fakes.sweeps import OUTSIDE_CI, sample
from tests.unit.maintenance.support.faults import FAULTS, kill_after, lose_after
from tests.unit.maintenance.support.fleet import NEW_DRIVER, SYSCTL, TASKS, Fleet
from tests.unit.maintenance.support.machine import JOB, NEW, OLD, POD, REBOOT_REASON, XID


class Scenario(NamedTuple):
    """The options of the run, the fields of both machines before it, and those that they must have in the end.

    The operations before `start` are the same as in another scenario.
    """

    given: dict[str, Any]
    traits: dict[str, Any]
    goal: dict[str, Any]
    start: str = "probe"


HAS_SYSCTL = {"applied": {"nvidia-driver": {"version": OLD}, **SYSCTL}, "boots": 0}
SCENARIOS = {
    "check_driver": Scenario({}, {}, {"loaded": NEW, "applied": NEW_DRIVER}),
    "rollback": Scenario({"rollback": True}, {"bad_driver": NEW}, {"loaded": NEW}, "rollout_state failed"),
    "in service": Scenario({"section": SYSCTL}, {}, HAS_SYSCTL, "rollout_state applying"),
    "escalation": Scenario({"section": SYSCTL}, {"hides_a_restart": True}, HAS_SYSCTL, "pass"),
    "task files": Scenario(TASKS, {"has_slurm": False}, {"loaded": NEW}, "drain.yml"),
    "reboot": Scenario(
        {"playbook": "reboot", "pause_services": ["netdata"]}, {"reboot_reasons": {"cpu": REBOOT_REASON}}, {"boots": 1}
    ),
    "reset": Scenario({"playbook": "reset"}, {"findings": [XID]}, {"findings": [], "resets": 1}),
}


FINISHED: set[tuple[str, ...]] = set()  # many faults leave the same state, which needs only one second run


def fleet_of(folder, scenario):
    """Only the first host has workloads and clients. The second shows whether the run goes on when it must not."""
    fleet = Fleet(folder, 2, **scenario.traits)
    fleet["a0"].has_clients = True
    fleet["a0"].tenants = [POD, *[JOB] * fleet["a0"].has_slurm]
    fleet["a1"].tenants = [JOB] * fleet["a1"].has_slurm
    return fleet


def finish(fleet, name):
    """Remove the cause of the fault, and require that running again finishes the work."""
    scenario = SCENARIOS[name]
    fleet.let_leases_expire()
    for machine in fleet.machines.values():
        machine.is_down, machine.tenants, machine.jobs_end_at, machine.has_disruption_budget = False, [], 0, False
    state = (name, *(machine.state() for machine in fleet.machines.values()))
    if state in FINISHED:
        return
    if fleet.having(is_paused=True, phase="failed"):  # even a run that does not admit the host ends its pause
        fleet.run(**scenario.given)
        assert not fleet.having(is_paused=True)
    if name == "rollback":
        fleet.run(**scenario.given)
        assert fleet.having(loaded=OLD, installed=OLD) == ["a0", "a1"]
        assert fleet.having(phase="rolled_back", is_unavailable=False)
        for machine in fleet.machines.values():
            machine.bad_driver = ""
    has_failed = bool(fleet.having(phase="failed") or fleet.having(phase="rolled_back"))
    run = fleet.run(**scenario.given, bcd_rollout_retry=has_failed)
    assert run.stats["failed"] == {}
    assert run.stats["left_out"] == {}
    assert fleet.having(**scenario.goal, is_unavailable=False, unchecked=set(), is_marked=False) == ["a0", "a1"]
    assert {machine.phase for machine in fleet.machines.values()} <= {"", "done"}
    assert not any(read_unverified(machine.disk) for machine in fleet.machines.values())
    assert not fleet.having(is_paused=True)
    FINISHED.add(state)


def cases():
    """`make test` has each fault in one scenario and CI in all, at every fourth operation. The matrix skips none."""
    for fault, quick_scenario in zip(FAULTS, cycle(SCENARIOS)):
        for name in SCENARIOS:
            marks = () if name == quick_scenario else pytest.mark.slow
            yield pytest.param(name, fault, 4, id=f"{name}-{fault.__name__}-sample", marks=marks)
            yield pytest.param(name, fault, 1, id=f"{name}-{fault.__name__}-whole", marks=OUTSIDE_CI)


@pytest.mark.sampled
@pytest.mark.safeguard
@pytest.mark.parametrize(("name", "fault", "stride"), list(cases()))
def test_a_fault_at_any_operation_costs_no_workload_and_the_next_run_finishes(tmp_path, name, fault, stride):
    scenario = SCENARIOS[name]
    operations = fleet_of(tmp_path, scenario).run(**scenario.given).by_host["a0"]
    assert len(operations) > 10
    offset = FAULTS.index(fault) + list(SCENARIOS).index(name)
    for number, operation_name in sample(enumerate(operations), stride, offset):
        is_repeat = fault in (lose_after, kill_after) and operation_name in (
            "probe",
            "plan",
            "check_driver",
        )  # only reads
        if is_repeat or number < operations.index(scenario.start):
            continue
        fleet = fleet_of(tmp_path, scenario)

        def hook(operation, perform, fleet=fleet, number=number):
            is_hit = (operation.machine.name, operation.number) == ("a0", number)
            return fault(fleet, operation.machine, perform) if is_hit else perform()

        try:
            run = fleet.run(**scenario.given, hook=hook)
            if run.end:
                check_end(fleet, run, scenario)
            finish(fleet, name)
        except Exception as error:
            runs = "".join(f"\n{it.by_host}\n{it.error} {it.end.get('lines')}" for it in fleet.runs)
            raise AssertionError(f"At operation {number}, {operation_name}: {error!r}{runs}") from error


def check_end(fleet, run, scenario):
    """Require a summary that is true, and that an unverified host is out of service, whoever reopened it."""
    named = {*run.stats["failed"], *run.stats["left_out"]}
    assert {*fleet.having(**scenario.goal, is_unavailable=False), *named} == {"a0", "a1"}
    for machine in fleet.machines.values():
        if machine.unchecked or machine.is_paused:
            assert run.end["errors"], "the run succeeds although a host is unverified or paused"
    assert "No host needs" not in run.text or not fleet.having(is_changed=True)
    assert not any(machine.unchecked and machine.takes_work for machine in fleet.machines.values())
    assert len(fleet.having(loaded=NEW, bad_driver=NEW)) <= 1

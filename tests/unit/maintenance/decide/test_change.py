# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The rollout's decisions about one host."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.section_report import SectionRun, report
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind, Tenant, unreadable
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.occupancy import Occupancy
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.situation import Moment
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.work.change import find_change
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.work.plans import judge_pass
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.blocker import Effect
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.options import Options, Section
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.parse_facts import parse_facts
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.pool.waves import plan_waves
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.report.change_preview import preview_change
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.stages.assess import rollback_check
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.stages.change import describe_change
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.variables.options import (
    read_options,
    read_rollout_section,
)
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import Variables
from tests.unit.maintenance.support.decisions import blocker_after_drain, decide_change, decide_reboot, member_of
from tests.unit.maintenance.support.probes import node, probe_result
from tests.unit.maintenance.support.results import DRIVER, INSTALL, OLD, WRITE, options, planned, record, section, unit

HOLD = [Tenant(Kind.HOLD, "training", None, "").facts()]
PROCESS = [Tenant(Kind.PROCESS, "7", None, "process 7 (python3)").facts()]
UNLISTED = [unreadable(Kind.UNLISTED, "the compute processes", "nvidia-smi failed").facts()]


def plan_of(**hosts):
    chosen = options(max_unavailable="5")
    members = [
        member_of(name, probe, chosen, decide_change(probe, plan, chosen)) for name, (probe, plan) in hosts.items()
    ]
    return plan_waves(members, "rollout")


def kept_units(plan, chosen):
    """Return the units that the preview says will stay."""
    decision = decide_change(probe_result(), plan, chosen)
    preview = preview_change(Occupancy(parse_facts(probe_result()), chosen, decision.work.pause), decision, "", {})
    return [it["unit"] for it in plan["units"] if it["unit"] in preview.kept]


def abort_message(decision):
    assert decision.blocker.effect is Effect.ABORT
    return decision.blocker.message


def test_the_canary_is_a_host_that_must_be_drained():
    idle = probe_result()
    assert plan_of(easy=(idle, planned(unit("sysctl", WRITE))), hard=(idle, planned(unit(DRIVER, INSTALL)))).waves == [
        ["hard"],
        ["easy"],
    ]


def test_an_unreachable_host_stops_its_pool_because_a_rollout_may_have_broken_it():
    plan = plan_of(down=({"msg": "no route"}, {}), up=(probe_result(), planned(unit(DRIVER, INSTALL))))
    assert plan.waves == []
    assert list(plan.blockers_with(Effect.STOP_POOL)) == ["down"]


@pytest.mark.parametrize(
    ("facts", "change", "code", "reason"),
    [
        (
            {"tenants": HOLD},
            planned(unit(DRIVER, waits=["Busy"])),
            "DevicesHeld",
            "Allocations hold the host's devices: training.",
        ),
        ({"tenants": HOLD}, planned(unit("sysctl", WRITE)), "", ""),
        ({"node": node("health")}, planned(unit(DRIVER, INSTALL)), "OutOfService", "cordoned by a health check"),
        ({"node": node(ready=False)}, planned(unit(DRIVER, INSTALL)), "OutOfService", "is not ready"),
        ({"node": node("us")}, planned(unit()), "", ""),
        (
            {"node": None, "unreadable": ["node: Refused."]},
            planned(unit()),
            "HostBroken",
            "Cannot query the host's Node: Refused.",
        ),
        (
            {"rollout": None, "unreadable": ["rollout: Damaged."]},
            planned(unit(DRIVER, INSTALL)),
            "EarlierRolloutFailed",
            "Damaged.",
        ),
        ({}, planned(unit(DRIVER, INSTALL, waits=["HeldBack"])), "HeldBack", "It is HeldBack."),
        (
            {},
            planned(unit(reason="Refused", msg="Invalid branch.")),
            "InvalidInput",
            "Cannot plan the host: nvidia-driver: Invalid",
        ),
        ({}, planned(unit(DRIVER, INSTALL), secrets_needed=["token"]), "InvalidInput", "has yet to join"),
        ({}, planned(unit("cpu", WRITE, removal="waiting")), "NoLongerDue", "no longer needs a change"),
    ],
)
def test_why_a_host_is_not_changed(facts, change, code, reason):
    found = decide_change(probe_result(**facts), change, options(), Moment.START)
    assert found.code == code
    assert not code or reason in found.blocker.message


def test_a_half_changed_host_is_never_released_unverified_by_either_playbook():
    probe = probe_result(node=node("us"), rollout=record("applying"), tenants=HOLD, rebooted_for={DRIVER: "x"})
    assert plan_of(one=(probe, planned(unit()))).operations == {}
    assert not decide_change(probe, planned(unit()), options()).work.change.may_release
    chosen = Options("reboot")
    assert plan_waves([member_of("one", probe, chosen, decide_reboot(probe, chosen))], "reboot").operations == {}


@pytest.mark.parametrize(("remove_units", "only", "kept"), [(False, ["sysctl"], ["cpu"]), (True, None, [])])
def test_a_unit_that_left_the_section_is_removed_only_on_request(remove_units, only, kept):
    given = {"bcd_converge_units": {"sysctl": {"vm.swappiness": 10}}, "bcd_rollout_remove_units": remove_units}
    chosen = read_options(Variables(given, None))
    chosen.section = read_rollout_section(Variables(given, None), chosen.change)
    found = kept_units(planned(unit("sysctl", WRITE), unit("cpu", WRITE, removal="waiting")), chosen)
    assert chosen.section.only == only
    assert found == kept


def test_a_signed_spec_must_not_make_the_agent_remove_a_unit():
    change = planned(unit(DRIVER, INSTALL), unit("cpu", removal="waiting"))
    assert kept_units(change, options()) == ["cpu"]
    assert "change or remove cpu" in abort_message(
        decide_change(probe_result(), change, options(section(spec={"generation": 2})))
    )


@pytest.mark.parametrize(
    ("generation", "units", "problem"),
    [
        (3, {DRIVER: {"version": OLD, "open": True}, "sysctl": {}}, ""),
        (2, {DRIVER: {"version": OLD, "open": True}, "sysctl": {}}, "generation is above 2"),
        (3, {DRIVER: {"branch": "550"}, "sysctl": {}}, f"has version: {OLD} and open: true"),
        (3, {DRIVER: {"version": OLD, "open": True}}, "would remove sysctl"),
    ],
)
def test_the_spec_to_go_back_to_is_newer_and_pins_the_driver(generation, units, problem):
    signed = section(spec={"generation": 2}, rollback_spec={"generation": generation, "units": units})
    chosen = options(signed, rollback=True)
    probe = probe_result(driver={"loaded": OLD, "flavour": "open"})
    found = decide_change(probe, planned(unit(DRIVER, INSTALL)), chosen)
    assert problem in abort_message(found) if problem else found.blocker is None


def test_the_spec_to_go_back_to_names_the_packager_if_the_new_one_does():
    earlier = {DRIVER: {"version": OLD, "open": True}, "sysctl": {}}
    spec = {"generation": 2, "units": {DRIVER: {"version": OLD, "packager": "nvidia"}}}
    chosen = options(section(spec=spec, rollback_spec={"generation": 3, "units": earlier}), rollback=True)
    found = decide_change(
        probe_result(driver={"loaded": OLD, "flavour": "open"}), planned(unit(DRIVER, INSTALL)), chosen
    )
    assert "names the earlier packager" in abort_message(found)


@pytest.mark.parametrize(
    ("facts", "reason"),
    [
        ({"tenants": PROCESS}, "still in use: process 7 (python3)"),
        ({"tenants": UNLISTED}, "compute processes cannot be determined"),
        ({"tenants": UNLISTED, "rollout": record("applying")}, ""),
        ({"gpus": [], "tenants": HOLD}, "Allocations hold"),
        ({"gpus": [], "slurm_node": {"jobs": ["4"]}}, "has jobs again: 4"),
        ({"gpus": [], "next_kernel": {"release": "6.9", "nvidia_module": False}}, "has no NVIDIA module"),
    ],
)
def test_obstacles_after_a_drain(facts, reason):
    found = blocker_after_drain(probe_result(driver={"loaded": OLD}, **facts), options(), Moment.MID_CHANGE)
    assert reason in found.message if reason else found is None


def test_a_signed_pass_that_never_began_is_not_a_success():
    result = report(
        SectionRun((), StepFailed("Another pass holds the lock."), "PROGRESSING", "one", None, None), "never"
    )
    assert judge_pass(result, None).problem == "Another pass holds the lock."
    assert "Another pass holds the lock." in decide_change(probe_result(), result, options()).blocker.message
    assert judge_pass(planned(section={"state": "CONVERGED", "message": ""}), None).problem == ""


def test_what_follows_from_a_pass():
    assert judge_pass({"unreachable": True, "msg": "no route"}, None).problem == "no route."
    assert judge_pass(planned(unit(waits=["NotReady"])), None).is_settling
    assert judge_pass(planned(unit(waits=["HeldBack"])), None).needs_drain
    rebooting = unit("cpu", waits=["RebootRequired"])
    assert judge_pass(planned(rebooting), None).needs_reboot
    assert not judge_pass(planned(rebooting, unit(reason="StepFailed", msg="dkms failed.")), None).needs_reboot
    assert judge_pass(planned(unit(waits=["RebootRequired"], reason="StepFailed", msg="No start.")), None).needs_reboot
    assert judge_pass(planned(rebooting, unit()), [DRIVER]).problem == ""


@pytest.mark.parametrize(("more", "disturbs"), [({"known_after": "the index is refreshed"}, True), ({}, False)])
def test_a_driver_step_that_cannot_be_predicted_needs_a_drain(more, disturbs):
    step = {**WRITE, "action": "Install the driver", **more}
    assert decide_change(probe_result(), planned(unit(DRIVER, step)), options()).work.needs_drain is disturbs


@pytest.mark.parametrize(
    ("probe", "given", "reason"),
    [
        ({"msg": "no route"}, {}, "Cannot probe the host: no route."),
        (
            probe_result(slurm_node=None, unreadable=["slurm_node: Down."]),
            {},
            "Cannot determine whether the host runs Slurm jobs: Down.",
        ),
        (probe_result(slurm_node=None, unreadable=["slurm_node: Down."]), {"slurm": False}, ""),
    ],
)
def test_what_cannot_be_read_after_a_drain_is_an_obstacle(probe, given, reason):
    found = blocker_after_drain(probe, options(**given))
    assert (found.effect, found.message) == (Effect.SKIP, reason) if reason else found is None


@pytest.mark.parametrize(("name", "kind"), [("container-toolkit", Kind.CONTAINER), ("k8s-join", Kind.INIT_POD)])
def test_a_tenant_that_would_keep_a_unit_waiting_is_an_obstacle(name, kind):
    probe, chosen = probe_result(tenants=[Tenant(kind, "web", (), "web runs").facts()]), options(Section(only=[name]))
    assert (
        blocker_after_drain(probe, chosen, plan=planned(unit(name, waits=["Busy"]))).message
        == "The host is still in use: web runs. Run again when it is free."
    )
    assert blocker_after_drain(probe, chosen, plan=planned(unit(name, WRITE))) is None


@pytest.mark.parametrize(
    ("facts", "change", "remove_units"),
    [
        ({}, unit(DRIVER, INSTALL), False),
        ({"driver": {"loaded": OLD, "flavour": "open"}}, unit("sysctl", WRITE), False),
        ({}, unit("sysctl", WRITE), True),
    ],
)
def test_the_spec_to_go_back_to_needs_no_pin_without_a_driver_to_restore(facts, change, remove_units):
    back = {"generation": 3, "units": {} if remove_units else {DRIVER: {}, "sysctl": {}}}
    chosen = options(section(spec={"generation": 2}, rollback_spec=back), rollback=True, remove_units=remove_units)
    assert decide_change(probe_result(**facts), planned(change), chosen).blocker is None


def test_ignoring_kubernetes_ignores_a_cordon_but_not_a_lost_host():
    chosen, due = options(kubernetes="ignore"), planned(unit(DRIVER, INSTALL))
    assert decide_change(probe_result(node=node("others")), due, chosen).blocker is None
    assert "no route" in decide_change({"msg": "no route"}, {}, chosen).blocker.message


def test_a_host_without_a_scheduler_that_a_rollout_drained_is_released_only_if_it_is_unchanged():
    found = [
        decide_change(probe_result(rollout=record(it)), planned(unit()), options()) for it in ("draining", "applying")
    ]
    assert [(it.unavailable, it.work.change.may_release) for it in found] == [
        ("a rollout drained it", True),
        ("a rollout drained it", False),
    ]


@pytest.mark.parametrize(
    ("change", "checks"), [(unit(DRIVER, waits=["Busy"]), True), (unit("sysctl", INSTALL, waits=["Busy"]), False)]
)
def test_the_source_of_the_earlier_driver_is_checked_only_for_a_driver_change(change, checks):
    facts, chosen = parse_facts(probe_result()), options(rollback=True)
    work = find_change(facts, chosen, planned(change))
    assert rollback_check(facts, work.change, chosen)["check_source"] is checks


def test_the_spec_to_go_back_to_is_checked_only_if_it_may_be_needed():
    signed, due = {"spec": {"generation": 2}}, planned(unit(DRIVER, INSTALL))
    assert decide_change(probe_result(), due, options(section(**signed))).blocker is None
    refused = planned(unit(DRIVER, INSTALL, reason="Refused", msg="Invalid branch."))
    assert "Invalid branch" in abort_message(
        decide_change(probe_result(), refused, options(section(**signed), rollback=True))
    )
    back = {"generation": 3, "units": {DRIVER: {}, "sysctl": {}}}
    chosen = options(section(rollback_spec=back, **signed), rollback=True)
    assert f"version: {OLD}" in abort_message(
        decide_change(probe_result(rollout=record("failed")), planned(unit()), chosen)
    )


def test_the_drain_tasks_are_not_expected_to_release_a_hold():
    found = decide_change(probe_result(tenants=HOLD), planned(unit(DRIVER, INSTALL)), options(drain_tasks="drain.yml"))
    assert "Allocations hold" in found.blocker.message


def test_the_summary_of_a_change_names_its_steps():
    facts = parse_facts(probe_result())
    work = find_change(facts, options(), planned(unit("sysctl", WRITE)))
    assert describe_change(work.change, facts) == "sysctl: Write a file."

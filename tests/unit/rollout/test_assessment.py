# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The rollout's decisions about one host."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.app.run.section import SectionRun, report
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind, Tenant, unreadable
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.assessment import assess, judge_pass
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.facts import parse_facts
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.guards import obstacle
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.host_state import reboot_state
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.options import Options, read_options
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.waves import CHANGE, plan_waves
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import Variables
from tests.unit.rollout.results import DRIVER, INSTALL, OLD, WRITE, options, planned, record, unit
from tests.unit.rollout.test_host_state import node, probe_result

HOLD = [Tenant(Kind.HOLD, "training", None, "").facts()]
PROCESS = [Tenant(Kind.PROCESS, "7", None, "process 7 (python3)").facts()]
UNLISTED = [unreadable(Kind.UNLISTED, "the compute processes", "nvidia-smi failed").facts()]


def assessed(probe, plan, chosen):
    return assess(parse_facts(probe), plan, chosen)


def judged(result, only=None):
    return judge_pass(result, only)


def plan_of(**hosts):
    chosen = options(max_unavailable="5")
    return plan_waves([assessed(*given, chosen).state._replace(host=name) for name, given in hosts.items()], CHANGE)


def test_the_canary_is_a_host_that_must_be_drained():
    idle = probe_result()
    assert plan_of(easy=(idle, planned(unit("sysctl", WRITE))), hard=(idle, planned(unit(DRIVER, INSTALL)))).waves == [
        ["hard"],
        ["easy"],
    ]


def test_an_unreachable_host_stops_its_pool_because_a_rollout_may_have_broken_it():
    plan = plan_of(down=({"msg": "no route"}, {}), up=(probe_result(), planned(unit(DRIVER, INSTALL))))
    assert (plan.waves, list(plan.failed)) == ([], ["down"])


@pytest.mark.parametrize(
    ("facts", "change", "reason"),
    [
        ({"tenants": HOLD}, planned(unit(DRIVER, waits=["Busy"])), "Allocations hold the host's devices: training."),
        ({"tenants": HOLD}, planned(unit("sysctl", WRITE)), ""),
        ({"node": node("health")}, planned(unit(DRIVER, INSTALL)), "cordoned by a health check"),
        ({"node": node(ready=False)}, planned(unit(DRIVER, INSTALL)), "is not ready"),
        ({"node": node("us")}, planned(unit()), ""),
        ({"node": None, "unreadable": ["node: Refused."]}, planned(unit()), "Cannot query the host's Node: Refused."),
        ({"rollout": None, "unreadable": ["rollout: Damaged."]}, planned(unit(DRIVER, INSTALL)), "Damaged."),
        ({}, planned(unit(DRIVER, INSTALL, waits=["HeldBack"])), "It is HeldBack."),
        ({}, planned(unit(reason="Refused", msg="Invalid branch.")), "Cannot plan the host: nvidia-driver: Invalid"),
        ({}, planned(unit(DRIVER, INSTALL), secrets_needed=["token"]), "has yet to join"),
        ({}, planned(unit("cpu", WRITE, removal="waiting")), "no longer needs a change"),
        ({}, planned(unit(), ansible_facts={"bcd_layout_waits": "The layout waits."}), ""),
    ],
)
def test_why_a_host_is_not_changed(facts, change, reason):
    found = assessed(probe_result(**facts), change, options()).reason
    assert reason in found if reason else found == ""


def test_a_half_changed_host_is_never_released_unverified_by_either_playbook():
    probe = probe_result(node=node("us"), rollout=record("applying"), tenants=HOLD, rebooted_for={DRIVER: "x"})
    assert plan_of(one=(probe, planned(unit()))).turns == {}
    assert not assessed(probe, planned(unit()), options()).may_release
    assert plan_waves([reboot_state("one", parse_facts(probe), {}, True, options().for_reboot())]).turns == {}


@pytest.mark.parametrize(("remove_units", "only", "kept"), [(False, ["sysctl"], ["cpu"]), (True, None, [])])
def test_a_unit_that_left_the_section_is_removed_only_on_request(remove_units, only, kept):
    given = {"bcd_converge_units": {"sysctl": {"vm.swappiness": 10}}, "bcd_rollout_remove_units": remove_units}
    chosen = read_options(Variables(given, None), True)
    found = assessed(probe_result(), planned(unit("sysctl", WRITE), unit("cpu", WRITE, removal="waiting")), chosen)
    assert (chosen.only, found.kept) == (only, kept)


def test_a_signed_spec_must_not_make_the_agent_remove_a_unit():
    change = planned(unit(DRIVER, INSTALL), unit("cpu", removal="waiting"))
    assert assessed(probe_result(), change, options()).kept == ["cpu"]
    assert "change or remove cpu" in assessed(probe_result(), change, options(spec={"generation": 2})).problem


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
    chosen = options(rollback=True, spec={"generation": 2}, rollback_spec={"generation": generation, "units": units})
    probe = probe_result(driver={"loaded": OLD, "flavour": "open"})
    found = assessed(probe, planned(unit(DRIVER, INSTALL)), chosen).problem
    assert problem in found if problem else found == ""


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
    found = obstacle(parse_facts(probe_result(driver={"loaded": OLD}, **facts)), options(), reboots=True)
    assert reason in found if reason else found == ""


def test_a_signed_pass_that_never_began_is_not_a_success():
    result = report(
        SectionRun((), StepFailed("Another pass holds the lock."), "PROGRESSING", "one", None, None), "never"
    )
    assert judged(result).problem == "Another pass holds the lock."
    assert "Another pass holds the lock." in assessed(probe_result(), result, options()).problem
    assert judged(planned(section={"state": "CONVERGED", "message": ""})).problem == ""


def test_what_follows_from_a_pass():
    assert judged({"unreachable": True, "msg": "no route"}).problem == "no route."
    assert judged(planned(unit(waits=["NotReady"]))).is_settling
    assert judged(planned(unit(waits=["HeldBack"]))).needs_drain
    rebooting = unit("cpu", waits=["RebootRequired"])
    assert judged(planned(rebooting)).needs_reboot
    assert not judged(planned(rebooting, unit(reason="StepFailed", msg="dkms failed."))).needs_reboot
    assert judged(planned(unit(waits=["RebootRequired"], reason="StepFailed", msg="No start."))).needs_reboot
    assert judged(planned(rebooting, unit()), [DRIVER]).problem == ""


@pytest.mark.parametrize(("more", "disturbs"), [({"known_after": "the index is refreshed"}, True), ({}, False)])
def test_a_driver_step_that_cannot_be_predicted_needs_a_drain(more, disturbs):
    step = {**WRITE, "action": "Install the driver", **more}
    assert assessed(probe_result(), planned(unit(DRIVER, step)), options()).disturbs is disturbs


@pytest.mark.parametrize(
    ("probe", "given", "reason"),
    [
        ({"msg": "no route"}, {}, "Cannot probe the host: no route."),
        (
            probe_result(slurm_node=None, unreadable=["slurm_node: Down."]),
            {},
            "Cannot query the host's Slurm node: Down.",
        ),
        (probe_result(slurm_node=None, unreadable=["slurm_node: Down."]), {"slurm": False}, ""),
    ],
)
def test_what_cannot_be_read_after_a_drain_is_an_obstacle(probe, given, reason):
    assert obstacle(parse_facts(probe), options(**given), False) == reason


@pytest.mark.parametrize(("name", "kind"), [("container-toolkit", Kind.CONTAINER), ("k8s-join", Kind.INIT_POD)])
def test_a_tenant_that_would_keep_a_unit_waiting_is_an_obstacle(name, kind):
    probe, chosen = probe_result(tenants=[Tenant(kind, "web", (), "web runs").facts()]), Options(only=[name])
    assert (
        obstacle(parse_facts(probe), chosen, False, plan=planned(unit(name, waits=["Busy"])))
        == "The host is still in use: web runs. Run again when it is free."
    )
    assert obstacle(parse_facts(probe), chosen, False, plan=planned(unit(name, WRITE))) == ""


@pytest.mark.parametrize(
    ("facts", "change", "given"),
    [
        ({}, unit(DRIVER, INSTALL), {}),
        ({"driver": {"loaded": OLD, "flavour": "open"}}, unit("sysctl", WRITE), {}),
        ({}, unit("sysctl", WRITE), {"remove_units": True, "rollback_spec": {"generation": 3, "units": {}}}),
    ],
)
def test_the_spec_to_go_back_to_needs_no_pin_without_a_driver_to_restore(facts, change, given):
    back = {"generation": 3, "units": {DRIVER: {}, "sysctl": {}}}
    chosen = options(**{"rollback": True, "spec": {"generation": 2}, "rollback_spec": back, **given})
    assert assessed(probe_result(**facts), planned(change), chosen).problem == ""


def test_ignoring_kubernetes_ignores_a_cordon_but_not_a_lost_host():
    chosen, due = options(kubernetes="ignore"), planned(unit(DRIVER, INSTALL))
    assert assessed(probe_result(node=node("others")), due, chosen).reason == ""
    assert "no route" in assessed({"msg": "no route"}, {}, chosen).reason


def test_a_host_without_a_scheduler_that_a_rollout_drained_is_released_only_if_it_is_unchanged():
    found = [assessed(probe_result(rollout=record(it)), planned(unit()), options()) for it in ("draining", "applying")]
    assert [(it.state.unavailable, it.may_release) for it in found] == [
        ("a rollout drained it", True),
        ("a rollout drained it", False),
    ]


@pytest.mark.parametrize(
    ("change", "checks"), [(unit(DRIVER, waits=["Busy"]), True), (unit("sysctl", INSTALL, waits=["Busy"]), False)]
)
def test_the_source_of_the_earlier_driver_is_checked_only_for_a_driver_change(change, checks):
    assert assessed(probe_result(), planned(change), options(rollback=True)).checks_source is checks


def test_the_spec_to_go_back_to_is_checked_only_if_it_may_be_needed():
    signed, due = {"spec": {"generation": 2}}, planned(unit(DRIVER, INSTALL))
    assert assessed(probe_result(), due, options(**signed)).problem == ""
    refused = planned(unit(DRIVER, INSTALL, reason="Refused", msg="Invalid branch."))
    assert "Invalid branch" in assessed(probe_result(), refused, options(rollback=True, **signed)).problem
    back = {"generation": 3, "units": {DRIVER: {}, "sysctl": {}}}
    chosen = options(rollback=True, rollback_spec=back, **signed)
    assert f"version: {OLD}" in assessed(probe_result(rollout=record("failed")), planned(unit()), chosen).problem


def test_the_drain_tasks_are_not_expected_to_release_a_hold():
    found = assessed(probe_result(tenants=HOLD), planned(unit(DRIVER, INSTALL)), options(drain_tasks="drain.yml"))
    assert "Allocations hold" in found.reason


def test_the_summary_of_a_change_names_its_steps():
    assert assessed(probe_result(), planned(unit("sysctl", WRITE)), options()).summary == "sysctl: Write a file."

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The rollout's decisions, and whole rollouts over a model of 200 hosts that fail and are interrupted."""

from __future__ import annotations

import random
from contextlib import suppress
from dataclasses import dataclass, field

import pytest

from ansible_collections.bettercompute.bcd.plugins.filter.reboot_plan import reboot_plan
from ansible_collections.bettercompute.bcd.plugins.filter.reboot_turns import reboot_turns
from ansible_collections.bettercompute.bcd.plugins.filter.rollout_assess import rollout_assess
from ansible_collections.bettercompute.bcd.plugins.filter.rollout_obstacle import rollout_obstacle
from ansible_collections.bettercompute.bcd.plugins.filter.rollout_pass import rollout_pass
from ansible_collections.bettercompute.bcd.plugins.filter.rollout_plan import rollout_plan
from ansible_collections.bettercompute.bcd.plugins.filter.rollout_report import rollout_report
from ansible_collections.bettercompute.bcd.plugins.module_utils.app.run.section import SectionRun, report
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.variables import InvalidVariable, Variables
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.options import Options, read_options
from tests.unit.rollout.test_host_state import node, probe_result

OLD, NEW = "550.163.01", "580.95.05"
DRIVER = "nvidia-driver"
INSTALL = {"action": "Install the driver", "disruption": "gpu", "done": False}
WRITE = {"action": "Write a file", "disruption": "none", "done": False}
HOLD = [{"allocation_id": "training"}]


def unit(name=DRIVER, *steps, waits=(), **more):
    pending = [{"reason": reason, "message": f"{name}: It is {reason}."} for reason in waits]
    return {
        "unit": name,
        "steps": list(steps),
        "pending": pending,
        "removal": None,
        "reboot_required": "RebootRequired" in waits,
        **more,
    }


def planned(*units, **more):
    return {"units": list(units), "secrets_needed": [], "section": {"state": "PROGRESSING"}, **more}


def options(**given):
    return Options(**{"units": (DRIVER, "sysctl"), "only": [DRIVER, "sysctl"], **given})._asdict()


def record(phase, drained=True):
    return {"phase": phase, "drained": drained, "reason": "CUDA failed.", "driver": {"version": OLD, "flavour": "open"}}


class Killed(Exception):
    pass


@dataclass
class Host:
    pool: str
    driver: str = OLD
    rollout: dict = field(default_factory=dict)
    cordoned_by: str | None = None
    is_busy: bool = False  # its drain times out


class Fleet:
    """Four pools of 50, and the playbook's steps on them. The budget of 10% is checked after every step."""

    def __init__(self, is_bad=False):
        self.hosts = {f"{pool}{number:02d}": Host(pool) for pool in "abcd" for number in range(50)}
        self.is_bad, self.steps_left, self.most = is_bad, -1, 0
        self.touched = set()

    def run(self, kill_after=-1, **given):
        self.steps_left = kill_after
        chosen = options(max_unavailable="10%", **given)
        variables = {}
        for name, host in self.hosts.items():
            probe = probe_result(node=node(host.cordoned_by), rollout=host.rollout)
            change = planned(unit(DRIVER, INSTALL) if host.driver != NEW else unit())
            variables[name] = {
                "bcd_pool": host.pool,
                "bcd_rollout_options": chosen,
                "bcd_assessment": rollout_assess(probe, change, chosen),
            }
        plan = rollout_plan(list(self.hosts), variables)
        for wave in plan["waves"]:
            turns = {name: turn["turn"] for name, turn in reboot_turns(plan, variables, wave).items() if turn["turn"]}
            running = [self._turn(name, turn, variables[name], chosen["rollback"]) for name, turn in turns.items()]
            while running:  # in lockstep, as under the linear strategy
                running = [steps for steps in running if self._step(steps)]
        return rollout_report(plan, variables)["stats"]

    def _step(self, steps):
        if self.steps_left == 0:
            raise Killed
        self.steps_left -= 1
        pool = next(steps, None)
        self.most = max(self.most, sum(bool(host.cordoned_by) for host in self.hosts.values() if host.pool == pool))
        assert self.most <= 5
        return pool

    def _turn(self, name, turn, variables, rollback):
        host = self.hosts[name]
        self.touched.add(name)
        outcome = {"state": "done", "reason": "", "away": False}
        end = {}
        if turn == "change":
            host.rollout = host.rollout if host.rollout.get("phase") == "applying" else record("draining")
            yield host.pool
            host.cordoned_by = "us"
            yield host.pool
            if host.is_busy:
                outcome.update(state="left out", reason="Its pods stay.")
            else:
                host.rollout = record("applying")
                yield host.pool
                host.driver, end = NEW, record("done", False)
                yield host.pool
        if turn == "roll back" or (end and self.is_bad):
            host.rollout, outcome = record("failed"), {"state": "failed", "reason": "CUDA failed.", "away": True}
            variables["bcd_reboot_outcome"] = outcome
            yield host.pool
            if not rollback:
                return
            host.rollout = record("rolling_back")
            yield host.pool
            host.driver, end = OLD, record("rolled_back", False)
            outcome.update(away=False, rolled_back=True)
        host.cordoned_by = None
        yield host.pool
        host.rollout, variables["bcd_reboot_outcome"] = end, outcome

    def having(self, driver):
        return [name for name, host in self.hosts.items() if host.driver == driver]


CANARIES = ["a00", "b00", "c00", "d00"]


def test_waves_double_from_the_canary_up_to_the_remaining_budget():
    fleet = Fleet()
    for name in ("a48", "a49"):
        fleet.hosts[name].cordoned_by = "others"
    end = fleet.run()
    assert [[sum(name[0] == pool for name in wave) for wave in end["waves"][:5]] for pool in "ab"] == [
        [1, 2, 3, 3, 3],
        [1, 2, 4, 5, 5],
    ]
    assert (fleet.having(OLD), list(end["left_out"]), fleet.most) == (["a48", "a49"], ["a48", "a49"], 5)


def test_a_bad_version_stops_at_the_canaries_and_stays_a_failure():
    fleet = Fleet(is_bad=True)
    assert list(fleet.run()["failed"]) == CANARIES
    assert (fleet.having(NEW), {fleet.hosts[name].cordoned_by for name in CANARIES}) == (CANARIES, {"us"})
    assert fleet.run()["waves"] == []
    assert fleet.run(rollback=True)["rolled_back"] == CANARIES
    assert list(fleet.run()["failed"]) == CANARIES
    assert (fleet.having(NEW), sorted(fleet.touched)) == ([], CANARIES)
    fleet.is_bad = False
    assert len(fleet.run(retry=True)["changed"]) == 200


@pytest.mark.parametrize("kill_after", range(0, 36, 3))
def test_a_bad_version_goes_back_wherever_the_run_is_killed(kill_after):
    fleet = Fleet(is_bad=True)
    with suppress(Killed):
        fleet.run(kill_after, rollback=True)
    assert list(fleet.run(rollback=True)["failed"]) == CANARIES
    assert (fleet.having(NEW), sorted(fleet.touched)) == ([], CANARIES)
    assert not any(host.cordoned_by for host in fleet.hosts.values())


@pytest.mark.parametrize("seed", range(4))
def test_killed_runs_resume_within_the_budget(seed):
    fleet, chance = Fleet(), random.Random(seed)
    busy = sorted(chance.sample([name for name in fleet.hosts if name[1:] > "10"], 8))
    for name in busy:
        fleet.hosts[name].is_busy = True
    for _run in range(4):
        with suppress(Killed):
            fleet.run(chance.randrange(300))
    for name in busy:
        assert fleet.hosts[name].driver == OLD
        fleet.hosts[name].is_busy = False
    assert fleet.run()["failed"] == {}
    assert (fleet.having(OLD), {host.cordoned_by for host in fleet.hosts.values()}) == ([], {None})


def test_a_skipped_canary_is_replaced_by_one_host_and_not_by_a_wave():
    fleet = Fleet(is_bad=True)
    fleet.hosts["a00"].is_busy = True
    end = fleet.run()
    assert fleet.having(NEW) == ["a01", "b00", "c00", "d00"]
    assert "No canary of pool a had passed" in end["left_out"]["a02"]


def plan_of(**hosts):
    chosen = options(max_unavailable="5")
    variables = {
        name: {"bcd_rollout_options": chosen, "bcd_assessment": rollout_assess(probe, change, chosen)}
        for name, (probe, change) in hosts.items()
    }
    return rollout_plan(list(hosts), variables)


def test_the_canary_is_a_host_that_must_be_drained():
    idle = probe_result()
    assert plan_of(easy=(idle, planned(unit("sysctl", WRITE))), hard=(idle, planned(unit(DRIVER, INSTALL))))[
        "waves"
    ] == [["hard"], ["easy"]]


def test_an_unreachable_host_stops_its_pool_because_a_rollout_may_have_broken_it():
    plan = plan_of(down=({"msg": "no route"}, {}), up=(probe_result(), planned(unit(DRIVER, INSTALL))))
    assert (plan["waves"], list(plan["failed"]), plan["problems"]) == ([], ["down"], [])


@pytest.mark.parametrize(
    ("facts", "change", "reason"),
    [
        ({"holds": HOLD}, planned(unit(DRIVER, waits=["Busy"])), "Allocations hold the host's devices: training."),
        ({"holds": HOLD}, planned(unit("sysctl", WRITE)), ""),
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
    found = rollout_assess(probe_result(**facts), change, options())["reason"]
    assert reason in found if reason else found == ""


def test_a_half_changed_host_is_never_released_unverified_by_either_playbook():
    probe = probe_result(node=node("us"), rollout=record("applying"), holds=HOLD, rebooted_for={DRIVER: "x"})
    assert plan_of(one=(probe, planned(unit())))["turns"] == {}
    assert not rollout_assess(probe, planned(unit()), options())["may_release"]
    assert reboot_plan(["one"], {"one": {"bcd_before": probe}})["turns"] == {}


@pytest.mark.parametrize(("remove_units", "only", "kept"), [(False, ["sysctl"], ["cpu"]), (True, None, [])])
def test_a_unit_that_left_the_section_is_removed_only_on_request(remove_units, only, kept):
    given = {"bcd_converge_units": {"sysctl": {"vm.swappiness": 10}}, "bcd_rollout_remove_units": remove_units}
    chosen = read_options(Variables(given, None), True)._asdict()
    found = rollout_assess(
        probe_result(), planned(unit("sysctl", WRITE), unit("cpu", WRITE, removal="waiting")), chosen
    )
    assert (found["only"], found["kept"]) == (only, kept)


def test_a_signed_spec_must_not_make_the_agent_remove_a_unit():
    change = planned(unit(DRIVER, INSTALL), unit("cpu", removal="waiting"))
    assert rollout_assess(probe_result(), change, options())["kept"] == ["cpu"]
    assert "change or remove cpu" in rollout_assess(probe_result(), change, options(spec={"generation": 2}))["problem"]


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
    found = rollout_assess(probe, planned(unit(DRIVER, INSTALL)), chosen)["problem"]
    assert problem in found if problem else found == ""


@pytest.mark.parametrize(
    ("facts", "reason"),
    [
        ({"gpus": [{"processes": [{"pid": 7, "name": "/usr/bin/nvidia-cuda-mps-server"}]}]}, ""),
        ({"gpus": [{"processes": [{"pid": 7, "name": "python3"}]}]}, "still in use: process 7 (python3)"),
        ({"gpus": None}, "compute processes cannot be determined"),
        ({"gpus": None, "rollout": record("applying")}, ""),
        ({"gpus": [], "holds": HOLD}, "Allocations hold"),
        ({"gpus": [], "slurm_node": {"jobs": ["4"]}}, "has jobs again: 4"),
        ({"gpus": [], "next_kernel": {"release": "6.9", "nvidia_module": False}}, "has no NVIDIA module"),
    ],
)
def test_obstacles_after_a_drain(facts, reason):
    found = rollout_obstacle(probe_result(driver={"loaded": OLD}, **facts), options(), reboots=True)
    assert reason in found if reason else found == ""


def test_a_signed_pass_that_never_began_is_not_a_success():
    result = report(
        SectionRun((), StepFailed("Another pass holds the lock."), "PROGRESSING", "one", None, None), "never"
    )
    assert rollout_pass(result)["problem"] == "Another pass holds the lock."
    assert "Another pass holds the lock." in rollout_assess(probe_result(), result, options())["problem"]
    assert rollout_pass(planned(section={"state": "CONVERGED", "message": ""}))["problem"] == ""


def test_a_plan_that_failed_as_a_whole_permits_no_removal():
    probe = probe_result(rollout=record("applying"))
    failed = planned(*(unit(name, reason="StepFailed", msg="Cannot read.") for name in (DRIVER, "sysctl")))
    assert rollout_assess(probe, failed, options())["only"] == [DRIVER, "sysctl"]
    assert rollout_assess(probe, planned(unit(), unit("sysctl")), options())["only"] is None


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("- hosts: all\n  tasks: []\n", "list of tasks"),
        ("command: drain\n", "list of tasks"),
        ("- name: one\n  command: a: b\n", r"not valid YAML \(line 2\)"),
        ("- command: !unsafe drain\n", ""),
        ("---\n", ""),
        ("$ANSIBLE_VAULT;1.1;AES256\n3132\n", ""),
    ],
)
def test_a_task_file_is_checked_before_any_host_is_drained(tmp_path, text, problem):
    path = tmp_path / "drain.yml"
    path.write_text(text, encoding="utf-8")
    variables = Variables({"bcd_rollout_drain_tasks": str(path)}, None)
    if problem:
        with pytest.raises(InvalidVariable, match=problem):
            read_options(variables, False)
    else:
        assert read_options(variables, False).drain_tasks == str(path)


def test_what_follows_from_a_pass():
    assert rollout_pass({"unreachable": True, "msg": "no route"})["problem"] == "no route."
    assert rollout_pass(planned(unit(waits=["NotReady"])))["is_settling"]
    assert rollout_pass(planned(unit(waits=["HeldBack"])))["needs_drain"]
    rebooting = unit("cpu", waits=["RebootRequired"])
    assert rollout_pass(planned(rebooting))["needs_reboot"]
    assert not rollout_pass(planned(rebooting, unit(reason="StepFailed", msg="dkms failed.")))["needs_reboot"]
    assert rollout_pass(planned(unit(waits=["RebootRequired"], reason="StepFailed", msg="No start.")))["needs_reboot"]
    assert rollout_pass(planned(rebooting, unit()), [DRIVER])["problem"] == ""


@pytest.mark.parametrize(
    ("name", "value"),
    [
        *(("max_unavailable", value) for value in (0, "101%", None, True)),
        *(("canary", value) for value in (0, "110%", "")),
        *(("rollback", value) for value in ("maybe", None)),
        ("kubernetes", False),
        *(("slurm_timeout", value) for value in (-1, "10 weeks", "0.5s", True)),
        ("drain_tasks", "missing.yml"),
    ],
)
def test_an_invalid_variable_is_named(name, value):
    with pytest.raises(InvalidVariable, match=f"bcd_rollout_{name}"):
        read_options(Variables({f"bcd_rollout_{name}": value}, None), False)


@pytest.mark.parametrize(("more", "disturbs"), [({"known_after": "the index is refreshed"}, True), ({}, False)])
def test_a_driver_step_that_cannot_be_predicted_needs_a_drain(more, disturbs):
    step = {**WRITE, "action": "Install the driver", **more}
    assert rollout_assess(probe_result(), planned(unit(DRIVER, step)), options())["disturbs"] is disturbs


def test_a_timeout_takes_a_duration_and_the_canary_a_percentage_of_its_pool():
    given = {"bcd_rollout_drain_timeout": "10m", "bcd_reboot_timeout": "1h", "bcd_rollout_canary": "5%"}
    read = read_options(Variables(given, None), False)
    assert (read.drain_timeout, read.canary) == (600, "5%")
    fleet = Fleet(is_bad=True)
    fleet.run(canary=read.canary)
    assert sorted(name[0] for name in fleet.touched) == list("aabbccdd")

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A control plane's launches of the template for NodeSpecs, on ansible-runner."""

from __future__ import annotations

import copy
import json
import shutil
import sys

import pytest

from tests import pki
from tests.awx import server
from tests.awx.launch import encode_specs, extra_variables
from tests.awx.objects import filled, named
from tests.compat.control_planes import WrittenFor13, assert_fills_and_empties
from tests.output_schemas import NODE_STATUS
from tests.sim import fleet
from tests.sim.boot import DOWN
from tests.sim.host import SimulatedHost
from tests.sim.test_runner import CHECKOUT, Awx, Job
from tests.sim.tree import PROFILES

pytestmark = pytest.mark.newest_core
SPECS = "bcd_node_specs_base64"
SWAPPINESS = "/proc/sys/vm/swappiness"
ENV = "PROMPT={{ 6 * 7 }} 5ecret"
HOLD = {"allocation_id": "job_7", "binding": "BINDING_HOLD", "devices": [{"id": "0"}], "env": [ENV]}
SPEC = {"generation": 1, "host": {"sysctl": {"vm.swappiness": 11}}}


@pytest.fixture
def awx(tmp_path) -> Awx:
    """Four GPU hosts, each with units in the inventory."""
    fleet.make(str(tmp_path), [fleet.Hosts("gpu", PROFILES["h100"], 4)])
    shutil.copytree(CHECKOUT / "docs/awx-project", tmp_path / "project")
    hosts = {tree.name: SimulatedHost(str(tree)) for tree in (tmp_path / "trees").iterdir()}
    shared = {
        "ansible_connection": "sim",
        "ansible_python_interpreter": sys.executable,
        "bcd_converge_units": {"sysctl": {"vm.swappiness": 33}},
    }
    own = {name: {"sim_tree": host.tree} for name, host in hosts.items()}
    return Awx(tmp_path, hosts, {"all": {"hosts": sorted(hosts), "vars": shared}, "_meta": {"hostvars": own}})


def launch(awx: Awx, specs: dict, options: str = "") -> Job:
    template = named(filled(server.Awx(), "node specs"), "job_templates", "node specs")
    template["extra_vars"] = ""
    variables = extra_variables(template, {SPECS: encode_specs(specs)})
    return awx.run(template["playbook"].removesuffix(".yml"), options, **variables)


def statuses_of(job: Job) -> dict:
    statuses = job.artifacts()["bcd_node_statuses"]
    for status in statuses.values():
        NODE_STATUS.validate(status)
    return statuses


def states_of(job: Job) -> dict:
    return {name: status["state"] for name, status in statuses_of(job).items()}


def test_a_hold_is_planned_bound_and_released_and_its_env_is_in_no_event(awx):
    specs = {"gpu-01": {**SPEC, "devices": [HOLD]}}
    planned = launch(awx, specs, "--check --diff -vvv")
    assert planned.status == "successful", planned.printed()
    assert states_of(planned) == {"gpu-01": "PROGRESSING"}, planned.printed()
    assert awx.hosts["gpu-01"].read(SWAPPINESS) == "60\n"

    bound = launch(awx, specs, "--diff -vvv")
    assert bound.status == "successful", bound.printed()
    assert states_of(bound) == {"gpu-01": "CONVERGED"}, bound.printed()
    assert [awx.hosts[name].read(SWAPPINESS) for name in ("gpu-01", "gpu-02")] == ["11\n", "60\n"]
    assert ENV in awx.hosts["gpu-01"].read("/run/bcd/allocations/job_7.env")
    [event] = statuses_of(bound)["gpu-01"]["events"]
    assert event["type"] == "AllocationBound"

    last = {"gpu-01": {**SPEC, "generation": 2, "devices": [], "acknowledge": [event["id"]]}}
    released = awx.run_remotely("node_specs", **bound.artifacts(), **{SPECS: encode_specs(last)})
    status = statuses_of(released)["gpu-01"]
    assert status["state"] == "CONVERGED"
    assert status["observed_generation"] == 2
    assert [event["type"] for event in status["events"]] == ["AllocationReleased"]
    for job in (planned, bound, released):
        assert "5ecret" not in json.dumps(job.events)
        assert encode_specs(specs)[:60] not in json.dumps(job.events)


@pytest.mark.matrix
def test_a_complete_spec_releases_the_last_hold_and_a_late_one_does_not_bind_it_again(awx):
    awx.inventory["all"]["vars"]["bcd_node_spec_complete"] = True
    holding, without = {**SPEC, "devices": [HOLD]}, {**SPEC, "generation": 2}
    statuses = [statuses_of(launch(awx, {"gpu-01": spec}))["gpu-01"] for spec in (holding, without, holding)]
    assert [(status["state"], status["reason"], len(status["holds"])) for status in statuses] == [
        ("CONVERGED", None, 1),
        ("CONVERGED", None, 0),
        ("FAILED", "StaleGeneration", 0),
    ]


@pytest.mark.matrix
def test_a_control_plane_on_protobuf_empties_a_node(awx, tmp_path):
    awx.inventory["all"]["vars"]["bcd_node_spec_complete"] = True
    plane = WrittenFor13(lambda spec: statuses_of(launch(awx, {"gpu-01": json.loads(spec)}))["gpu-01"])
    assert_fills_and_empties(plane, tmp_path / "trees/gpu-01")


@pytest.mark.matrix
def test_each_host_of_the_launch_gets_a_status_whatever_happens_to_the_others(awx):
    awx.hosts["gpu-02"].write(DOWN, "inf")
    awx.hosts["gpu-03"].write("/etc/bcd/config.toml", "[host]\nunits = false\n")
    inventory = copy.deepcopy(awx.inventory)
    inventory["all"]["hosts"] += ["invalid", "no-address"]
    inventory["_meta"]["hostvars"]["invalid"] = inventory["_meta"]["hostvars"]["gpu-04"]
    inventory["_meta"]["hostvars"]["no-address"] = {"ansible_host": "{{ undefined_address }}"}
    specs = dict.fromkeys(["gpu-01", "gpu-02", "gpu-03", "no-address", "all", "gpu-*"], SPEC)
    job = launch(awx._replace(inventory=inventory), {**specs, "invalid": {"devises": [HOLD]}})
    assert job.status == "failed"
    reasons = {name: (it["state"], (it["error"] or {}).get("reason")) for name, it in statuses_of(job).items()}
    assert reasons == {
        "gpu-01": ("CONVERGED", None),
        "gpu-02": ("UNREACHABLE", "Unreachable"),
        "gpu-03": ("FAILED", None),
        "invalid": ("FAILED", "InvalidSpec"),
        "no-address": ("UNKNOWN", None),
        "all": ("FAILED", "InvalidSpec"),
        "gpu-*": ("FAILED", "InvalidSpec"),
    }, job.printed()
    assert "gpu-04" not in job.printed()
    assert "5ecret" not in json.dumps(job.events)


@pytest.mark.matrix
def test_a_signed_spec_that_the_host_refuses_is_in_no_event(awx):
    envelope = pki.ControlPlane().desired_state(host={}, devices=[HOLD])
    job = launch(awx, {"gpu-01": envelope}, "-vvv")
    assert job.status == "failed", job.printed()
    assert states_of(job) == {"gpu-01": "FAILED"}, job.printed()
    assert envelope["body"] not in json.dumps(job.events)
    assert "5ecret" not in json.dumps(job.events)


@pytest.mark.matrix
@pytest.mark.parametrize(("name", "state"), [("gpu-02", "UNREACHABLE"), ("gpu-99", "FAILED")])
def test_a_job_fails_with_a_status_if_its_only_host_is_lost(awx, name, state):
    awx.hosts["gpu-02"].write(DOWN, "inf")
    job = launch(awx, {name: SPEC})
    assert job.status == "failed", job.printed()
    assert states_of(job) == {name: state}, job.printed()


@pytest.mark.parametrize(
    ("playbook", "variables", "message"),
    [
        ("node_specs", {}, f"{SPECS} is empty"),
        ("node_specs", {SPECS: "A" * (2**20 + 4)}, "the limit is 1048576"),
        ("node_specs", {SPECS: "{{ 6 * 7 }}"}, "is not base64"),
        ("converge", {SPECS: encode_specs({"gpu-99": SPEC})}, "has no NodeSpec for gpu-01"),
    ],
    ids=["none", "too large", "a template", "another host's"],
)
@pytest.mark.matrix
def test_a_launch_without_a_usable_spec_changes_no_host(awx, playbook, variables, message):
    job = awx.run(playbook, **variables)
    assert job.status == "failed"
    assert message in " ".join(job.printed().split())
    assert {host.read(SWAPPINESS) for host in awx.hosts.values()} == {"60\n"}

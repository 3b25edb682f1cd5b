# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Programs that were written for 1.2.0 or later, on the real ansible-runner.

Each test runs on the working tree. The matrix also runs it on the release from which its expected values come.
"""

from __future__ import annotations

import json
import os
import sys
import tempfile
from functools import cache
from pathlib import Path

import ansible_runner
import pytest

from tests.compat.control_planes import WrittenFor13, WrittenFor14, assert_fills_and_empties, through_files
from tests.compat.hosts import GPU0
from tests.compat.marks import written_for
from tests.compat.versions import RELEASES, TIMEOUT, controller, simulated
from tests.sim.host import SimulatedHost

V1_2, V1_3, V1_4 = RELEASES[3:6]
UNITS = {"sysctl": {"vm.swappiness": 10}}
HOLD = {"allocation_id": "job", "binding": "BINDING_HOLD", "devices": [{"id": GPU0}]}


def launch(version, inventory, *plays):
    """Run the plays, and return the finished runner."""
    environment = {**version.environment, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    del environment["ANSIBLE_STDOUT_CALLBACK"]
    return ansible_runner.run(
        private_data_dir=tempfile.mkdtemp(dir=version.scratch),
        playbook=list(plays),
        inventory=inventory,
        envvars=environment,
        timeout=TIMEOUT,
        quiet=True,
    )


def shipped(playbook):
    return {"import_playbook": f"bettercompute.bcd.{playbook}"}


def play(task, hosts="all"):
    return {"hosts": hosts, "gather_facts": False, "tasks": [task]}


def results(job, host, outcome, key):
    """Return the host's results that have this key, from the events of one outcome."""
    events = [event["event_data"] for event in job.host_events(host) if event["event"] == f"runner_on_{outcome}"]
    return [event["res"] for event in events if key in event["res"]]


@cache
def plan(version):
    trees = version.build_fleet(version.scratch / "planned", gpu="h100", invalid="debian", gone="debian")
    (trees / "gone-01/var/lib/sim/down").write_text("inf")
    hosts = {
        "gpu-01": {"bcd_converge_units": UNITS, "bcd_devices_assignments": [HOLD]},
        "invalid-01": {"bcd_converge_units": 5, "bcd_devices_assignments": [HOLD] * 2},
        "gone-01": {"bcd_converge_units": UNITS, "bcd_devices_assignments": [HOLD]},
    }
    return launch(version, simulated(trees, hosts), shipped("plan"))


@written_for(V1_2)
def test_each_part_of_a_plan_is_the_result_of_an_event(version):
    job = plan(version)

    [units] = results(job, "gpu-01", "ok", "todo")
    assert units["todo"] == ["sysctl"]
    [holds] = results(job, "gpu-01", "ok", "bound")
    assert holds["bound"] == ["job"]
    assert holds["changed"]
    assert len(results(job, "gpu-01", "ok", "ansible_facts")[0]["ansible_facts"]["bcd"]["gpus"]) == 2
    assert [result["reason"] for result in results(job, "invalid-01", "failed", "reason")] == ["Refused"]
    assert len(results(job, "invalid-01", "failed", "msg")) == 3  # the units, the holds and the verdict
    assert len(results(job, "gone-01", "unreachable", "msg")) == 1
    assert job.stats["ignored"] == {"gone-01": 1, "invalid-01": 2}
    assert_verdicts(job)


@written_for(V1_3)
def test_one_event_has_the_whole_plan(version):
    job = plan(version)

    [planned], [invalid], [gone] = (results(job, f"{it}-01", "ok", "registered") for it in ("gpu", "invalid", "gone"))
    assert planned["todo"] == planned["registered"]["bcd_plan"]["todo"] == ["sysctl"]
    assert planned["registered"]["bcd_devices_plan"]["bound"] == ["job"]
    assert invalid["registered"]["bcd_plan"]["failed"]
    assert invalid["registered"]["bcd_devices_plan"]["failed"]
    assert gone["registered"]["bcd_discovery"]["unreachable"]
    assert_verdicts(job)


def assert_verdicts(job):
    assert job.rc == 2
    assert job.stats["failures"] == {"gone-01": 1, "invalid-01": 1}
    assert job.stats["dark"] == {}
    assert list(job.stats["changed"]) == ["gpu-01"]


@written_for(V1_2)
def test_a_site_has_its_own_variable_bcd_node_spec(version, tmp_path):
    trees = version.build_fleet(tmp_path / "fleet", one="debian")
    inventory = simulated(trees, {"one-01": {"bcd_node_spec": {"host": UNITS}}})

    job = launch(
        version, inventory, play({"set_fact": {"bcd_converge_units": "{{ bcd_node_spec.host }}"}}), shipped("converge")
    )

    assert job.rc == 0
    assert SimulatedHost(str(trees / "one-01")).read("/proc/sys/vm/swappiness").strip() == "10"


@pytest.mark.matrix
@written_for(V1_2)
def test_a_site_has_its_own_variables_about_maintenance(version, tmp_path):
    trees = version.build_fleet(tmp_path / "fleet", one="debian")
    own = {"bcd_maintenance_contact": "ops", "bcd_maintenance_slack": "#gpus", "bcd_node_spec": {"host": UNITS}}
    assert launch(version, simulated(trees, {"one-01": own}), shipped("reboot")).rc == 0


@cache
def verify(version):
    trees = version.build_fleet(version.scratch / "verified", good="h100", bad="h100")
    inventory = simulated(trees, {"good-01": {}, "bad-01": {"bcd_verify_expected_gpus": 8}})
    later = play({"debug": {"msg": "{{ hostvars['bad-01'].bcd_verify is failed }}"}}, "good-01")
    return launch(version, inventory, shipped("verify"), later)


@pytest.mark.matrix
@written_for(V1_2)
def test_a_failed_verification_is_a_failed_result(version):
    job = verify(version)
    assert len(results(job, "bad-01", "failed", "summary")) == 1
    assert results(job, "good-01", "ok", "msg")[-1]["msg"] is True
    assert job.stats["failures"] == {"bad-01": 1}


@pytest.mark.matrix
@written_for(V1_3)
def test_a_failed_verification_also_has_an_event_that_is_ok(version):
    assert len(results(verify(version), "bad-01", "ok", "summary")) == 1


@written_for(V1_2)
def test_no_plugin_announces_its_removal(version):
    task = {"debug": {"msg": "{{ lookup('bettercompute.bcd.rollout_options') }}"}, "vars": {"bcd_converge_units": {}}}
    job = launch(version, controller(), play(task))
    assert job.rc == 0
    assert "DEPRECATION" not in json.dumps(list(job.events))
    assert "removal_" not in (version.source / "meta/runtime.yml").read_text()


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("version", "program"),
    [(None, WrittenFor13), (None, WrittenFor14), (V1_3, WrittenFor13), (V1_4, WrittenFor14)],
    indirect=["version"],
)
def test_a_control_plane_on_protobuf_empties_a_node(version, program, tmp_path):
    trees = version.build_fleet(tmp_path / "fleet", gpu="h100")

    def converge(**variables):
        assert launch(version, simulated(trees, {"gpu-01": variables}), shipped("converge")).rc == 0

    assert_fills_and_empties(program(through_files(converge, tmp_path)), trees / "gpu-01")

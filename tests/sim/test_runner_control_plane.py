# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A control plane's whole loop through AWX's templates, on ansible-runner, and then the operators' templates."""

from __future__ import annotations

import json
import shutil
import sys

import pytest

from tests.awx import server
from tests.awx.launch import encode_specs, extra_variables, job_inventory
from tests.awx.objects import filled, named
from tests.sim import fleet
from tests.sim.driver_rollout import BAD, GOOD, MACHINE, OLD
from tests.sim.few_hosts import RECORDS
from tests.sim.host import SimulatedHost
from tests.sim.test_runner import CHECKOUT, Awx, sync

pytestmark = [pytest.mark.matrix, pytest.mark.newest_core]
NAMES = ["gpu-01", "gpu-02"]


class ControlPlane:
    """It owns two hosts of a FleetConfig that has no units."""

    def __init__(self, scratch):
        fleet.make(str(scratch), [fleet.Hosts("gpu", MACHINE, len(NAMES))])
        project = shutil.copytree(CHECKOUT / "docs/awx-project", scratch / "project")
        self.hosts = {name: SimulatedHost(str(scratch / "trees" / name)) for name in NAMES}
        own = {"ansible_connection": "sim", "ansible_python_interpreter": sys.executable}
        members = {name: {**own, "sim_tree": host.tree} for name, host in self.hosts.items()}
        pool = {"name": "gpu-fra", "site": "fra", "class": "gpu-host", "hosts": members}
        (project / "fleet.json").write_text(json.dumps({"version": 1, "pools": [pool]}))
        self.awx = Awx(scratch, self.hosts, job_inventory(json.loads(sync(project, "fleet.json").stdout)))
        self.templates = filled(server.Awx(), "node specs")
        self.specs = {name: {"generation": 0, "host": {}, "devices": []} for name in NAMES}

    def desire(self, **units):
        for spec in self.specs.values():
            spec["generation"] += 1
            spec["host"].update(units)

    def launch(self, name, specs=None, options="", status="successful", variables=(), **answers):
        """Launch a template with the answers to its survey, after adding `variables` to it."""
        template = named(self.templates, "job_templates", name)
        template["extra_vars"] = json.dumps(dict(variables, bcd_node_spec_complete=True))
        if specs:
            answers["bcd_node_specs_base64"] = encode_specs(specs)
        job = self.awx.run(template["playbook"].removesuffix(".yml"), options, **extra_variables(template, answers))
        print(job.printed())
        assert job.status == status
        assert "5ecret" not in json.dumps(job.events)
        assert not specs or encode_specs(specs)[:60] not in json.dumps(job.events)
        assert "ansible-playbook" not in job.printed()
        return job

    def send(self, specs=None, options=""):
        return self.launch("node specs", specs or self.specs, options).artifacts()["bcd_node_statuses"]

    def acknowledge(self, statuses):
        """One host gets its generation along."""
        specs = {name: {"acknowledge": [event["id"] for event in it["events"]]} for name, it in statuses.items()}
        specs["gpu-01"]["generation"] = self.specs["gpu-01"]["generation"]
        assert [status["events"] for status in self.send(specs).values()] == [[], []]

    def drivers(self):
        found = []
        for host in self.hosts.values():
            with host.gpus() as gpus:
                found.append(gpus.loaded)
        return found


def driver(version):
    return {"version": version, "open": True}


def states(statuses):
    return {status["state"] for status in statuses.values()}


def test_the_loop_needs_only_specs_and_no_other_template_undoes_it(tmp_path):
    plane = ControlPlane(tmp_path)
    plane.desire(nvidia_driver={"branch": "580"}, container_toolkit={}, cpu={"isolate": "2-3"})
    assert states(plane.send(options="--check")) == {"PROGRESSING"}
    waiting = plane.launch("node specs", plane.specs)
    assert "the reboot playbook, adding bcd_hosts=gpu-0" in waiting.printed()
    plane.launch("node specs reboot", {"gpu-01": plane.specs["gpu-01"]})
    assert [host.read("/sys/devices/system/cpu/isolated").strip() for host in plane.hosts.values()] == ["2-3", ""]
    assert "nothing is left to do" in plane.launch("reboot").printed()

    def hold(allocation):
        plane.desire()
        for name, status in learned.items():
            devices = [{"id": status["inventory"]["gpus"][0]["uuid"]}]
            entry = {"allocation_id": allocation, "binding": "BINDING_HOLD", "devices": devices, "env": ["A=5ecret"]}
            plane.specs[name]["devices"] = [entry] if allocation else []
        statuses = plane.send()
        assert states(statuses) == {"CONVERGED"}
        plane.acknowledge(statuses)

    learned = plane.send({name: {"acknowledge": []} for name in NAMES}, "--check")
    hold("first")
    hold(None)
    plane.desire(nvidia_driver=driver(GOOD))
    plane.launch("node specs rollout", plane.specs, "--check")
    assert plane.drivers() == [OLD, OLD]
    assert plane.launch("node specs rollout", plane.specs).artifacts()["bcd_rollout"]["changed"] == NAMES
    assert plane.drivers() == [GOOD, GOOD]
    hold("second")

    answers = {"verify": {"bcd_verify_fail_on": "failed"}}  # the only GPU is held, so it stays untested
    for name in ("plan", "converge", "status", "doctor", "health", "verify", "patch", "reboot", "rollout"):
        job = plane.launch(name, **answers.get(name, {}))
        if name in ("converge", "rollout"):
            assert job.changed() == set()
        for host in plane.hosts.values():
            applied = json.loads(host.read(f"{RECORDS}/applied.json"))["units"]
            assert applied.keys() == {"cpu", "nvidia-driver", "container-toolkit"}
            assert host.read("/etc/cdi/bcd-second.json")
    assert states(plane.send(options="--check")) == {"CONVERGED"}


def test_without_specs_an_operator_rolls_back_and_finishes_an_accepted_change_but_lets_no_bad_one_through(tmp_path):
    plane = ControlPlane(tmp_path)
    plane.desire(nvidia_driver={"branch": "580"})
    plane.send()
    with plane.hosts["gpu-01"].gpus() as gpus:
        gpus.cards[0].cuda = f"802@{BAD}"
    plane.desire(nvidia_driver=driver(BAD))
    assert "no host 'all'" in plane.launch("node specs rollout", {"all": {}}, status="failed").printed()
    plane.launch("node specs rollout", plane.specs, status="failed")
    assert plane.drivers() == [BAD, OLD]

    plane.launch("rollout", bcd_rollout_rollback="true", status="failed")
    retried = plane.awx.run("rollout", bcd_rollout_retry="true")
    print(retried.printed())
    assert "run the rollout with their NodeSpecs" in retried.printed()
    plane.launch("node specs", plane.specs)
    assert plane.drivers() == [OLD, OLD]

    plane.desire(nvidia_driver={"branch": "580"})
    plane.launch("node specs rollout", plane.specs, variables={"bcd_rollout_retry": True})
    assert states(plane.send()) == {"CONVERGED"}

    plane.desire(nvidia_driver=driver(GOOD))
    limited = {"bcd_node_spec_complete": True, "bcd_converge_max_disruption": "none"}
    plane.awx.run("node_specs", bcd_node_specs_base64=encode_specs(plane.specs), **limited)
    assert plane.drivers() == [OLD, OLD]
    plane.launch("rollout")
    assert plane.drivers() == [GOOD, GOOD]
    assert states(plane.send()) == {"CONVERGED"}

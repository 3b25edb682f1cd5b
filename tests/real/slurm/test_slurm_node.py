# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""slurm_node, and the health check and the playbooks that drain through it. The tests share one node."""

from __future__ import annotations

import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.slurm.probe import (
    Clients,
    has_inherited_jobs,
    read_node,
    slurm_facts,
)
from tests.real.container import run_playbook, wait_until
from tests.real.systemd.host_state import STATE
from tests.real.systemd.playbooks import Login
from tests.unit.fakes.slurm_host import SlurmHost

FACTS = {"bettercompute.bcd.host_info": {"availability": True}}
RESUME = {
    "bettercompute.bcd.slurm_node": {"state": "resumed"},
    "register": "node",
    "until": "node is not failed and node.pending == []",
    "retries": 60,
    "delay": 2,
}
CHECK = {"bettercompute.bcd.gpu_health": {}}
CLEAR = {"bettercompute.bcd.gpu_health": {"clear": ["all"]}}
# A container has no kernel log of its own, so the finding comes from an earlier check instead.
FINDING = {
    "code": "row-remap-failed",
    "pci": "00000000:17:00.0",
    "uuid": "",
    "message": "A row remapping has failed.",
    "source": "nvidia-smi",
    "boot_id": "",
    "verdict": "replace",
    "count": 1,
    "logged_as_fatal": False,
    "cleared": False,
}
RECORD = {"version": 1, "boot_id": "", "position": -1, "gpus": {}, "findings": [FINDING], "monitored": True}

newest_slurm = pytest.mark.parametrize("cluster", ["24.11"], indirect=True)


def task(state, **options):
    return {"bettercompute.bcd.slurm_node": {"state": state, **options}}


def ask(node, argv):
    done = node.run(*argv, check=False)
    return Answer(done.returncode, done.stdout, done.stderr)


def play(node, *tasks):
    run = Login(node).play([{"hosts": "all", "gather_facts": False, "tasks": list(tasks)}])
    assert run.rc == 0, run.messages
    return [done["result"] for done in run.tasks]


def test_a_drain_leaves_a_job_running(cluster):
    node = cluster.nodes[0]
    job = node.submit()
    comment = 'driver "580" (é)'
    drain = {**task("drained", timeout=1, comment=comment), "ignore_errors": True}
    checked, before, timed_out = play(node, {**task("drained"), "check_mode": True}, FACTS, drain)
    assert checked["changed"] is True
    assert checked["pending"] == []
    facts = before["ansible_facts"]["bcd"]["slurm_node"]
    assert facts["name"] == "node1"
    assert facts["ready"] is True
    assert facts["drained_by"] is None
    assert facts["jobs"] == [job]
    assert timed_out["changed"] is True
    assert f"still has jobs ({job})" in timed_out["msg"]
    assert timed_out["jobs"] == [job]
    assert timed_out["pending"][0]["reason"] == "Busy"
    assert node.reason() == 'bcd: maintenance (driver "580" [é])'
    assert cluster.job_state(job) == "RUNNING"

    node.finish(job)
    assert cluster.job_state(job) == "COMPLETED"
    node.update("state=resume")


@pytest.mark.matrix
def test_a_job_is_inherited_once_slurmd_has_restarted(cluster, tmp_path):
    node, real = cluster.nodes[0], SlurmHost(tmp_path, "node1")
    real.ask = lambda argv, *_options: ask(node, argv)
    time.sleep(1)  # Slurm counts whole seconds
    job = node.submit()
    assert not has_inherited_jobs(real, Clients(), read_node(real, Clients()))
    node.run("systemctl restart slurmd")
    wait_until(lambda: has_inherited_jobs(real, Clients(), read_node(real, Clients())), "slurmd to register")
    assert cluster.job_state(job) == "RUNNING"
    node.finish(job)
    wait_until(lambda: node.state() == {"IDLE"}, "the job to end")


@pytest.mark.matrix
def test_a_node_is_resumed_only_once_slurmd_has_registered_in_this_boot(cluster):
    node = cluster.nodes[0]
    node.update("state=drain", "reason=bcd: maintenance")
    node.run("systemctl mask slurmd")
    time.sleep(2)  # the boot time is rounded down twice, and a container boots within a second
    node.reboot()
    (early,) = play(node, task("resumed"))
    assert early["changed"] is False
    assert early["pending"][0]["reason"] == "NotReady"
    assert "DRAIN" in node.state()
    node.run("systemctl unmask slurmd; systemctl start slurmd")
    if cluster.version == "22.05":
        wait_until(lambda: "DOWN" in node.state(), "slurmctld to notice the reboot")
    play(node, RESUME)
    assert node.state() == {"IDLE"}
    assert node.reason() == {"22.05": "none", "24.11": "resumed by bcd"}[cluster.version]


@pytest.mark.matrix
def test_an_administrators_drain_stays_and_a_stopped_controller_is_an_error(cluster):
    node = cluster.nodes[0]
    node.update("state=drain", "reason=bad fan")
    drained, resumed = play(node, task("drained"), task("resumed"))
    assert drained["drained_by"] == "others"
    assert drained["pending"][0]["reason"] == "Busy"
    assert resumed["changed"] is False
    assert node.state() == {"IDLE", "DRAIN"}
    assert node.reason() == "bad fan"
    node.update("state=resume")
    wait_until(lambda: node.state() == {"IDLE"}, "the node to respond")

    cluster.controller.run("systemctl stop slurmctld")
    failed, info = play(node, {**task("drained"), "ignore_errors": True}, FACTS)
    cluster.controller.serve("slurmctld")
    assert "Cannot reach slurmctld: Slurmctld(primary) at controller is DOWN." in failed["msg"]
    assert info["ansible_facts"]["bcd"]["slurm_node"] is None
    wait_until(lambda: node.state() == {"IDLE"}, "the node to register")


def test_the_stand_in_agrees_with_slurm(cluster, tmp_path):
    node = cluster.nodes[0]
    fake, real = SlurmHost(tmp_path, "node1"), SlurmHost(tmp_path / "unused", "node1")

    def facts(source):
        try:
            return slurm_facts(source)
        except StepFailed as error:
            return error.message

    def agree():
        # After a resume, the real node is NOT_RESPONDING until slurmd has answered.
        wait_until(lambda: "NOT_RESPONDING" not in node.state(), "the node to respond")
        assert facts(fake) == facts(real)

    real.ask = lambda argv, *_options: ask(node, argv)
    job = node.submit()
    fake.change(jobs={job: None})
    agree()
    updates = (
        *(["state=undrain"], ["state=resume"], ["state=drain", "reason=bcd: health (Xid 79)"]),
        *(
            ["state=drain", "reason=bad fan"],
            ["state=undrain"],
            ["state=resume"],
            None,
            ["state=down", "reason=no power"],
        ),
        *(["state=drain", "reason=bcd: maintenance"], ["state=undrain"], ["state=resume"]),
    )
    for update in updates:
        if update is None:
            node.finish(job)
            fake.change(jobs={})
        else:
            argv = ("scontrol", "update", "nodename=node1", *update)
            assert fake.ask(argv).rc == real.ask(argv).rc, update
        agree()

    if cluster.version == "22.05":
        node.reboot()
        fake.reboot()
        wait_until(lambda: "DOWN" in node.state(), "slurmctld to notice the reboot")
        agree()
        node.update("state=resume")


@newest_slurm
@pytest.mark.matrix
def test_a_sick_host_lifts_only_its_own_drain(cluster):
    node = cluster.nodes[0]

    def check_sick(*more):
        node.write(f"{STATE}/health.json", json.dumps(RECORD), 0o600)
        play(node, CHECK, *more)

    job = node.submit()
    node.write("/etc/bcd/config.toml", "[health]\ncordon = true\n")
    check_sick()
    assert node.reason() == "bcd: health (GpuUnhealthy)"
    assert cluster.job_state(job) == "RUNNING"

    play(node, task("draining"), CLEAR)
    assert node.reason() == "bcd: maintenance"
    check_sick(task("resumed"))
    assert node.reason() == "bcd: health (GpuUnhealthy)"
    play(node, CLEAR)
    assert "DRAIN" not in node.state()
    assert cluster.job_state(job) == "RUNNING"

    node.update("state=drain", "reason=bad fan")
    check_sick(CLEAR)
    assert node.reason() == "bad fan"
    node.update("state=resume")
    node.finish(job)
    node.run(f"rm /etc/bcd/config.toml {STATE}/health.json")


def beside_a_job(node, function, is_untouched):
    """Return function(), while a job runs until the node has been drained for it."""
    job = node.submit()
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(function)
        wait_until(lambda: "DRAIN" in node.state() or running.done(), "the drain", 600)
        untouched = is_untouched()
        node.finish(job)
        result = running.result()
    assert untouched is True, result
    assert node.cluster.job_state(job) == "COMPLETED", result
    return result


@newest_slurm
def test_a_plain_reboot_spares_a_job_and_an_administrators_drain(cluster):
    node = cluster.nodes[0]

    def boot_id():
        return node.read("/proc/sys/kernel/random/boot_id").strip()

    def reboot(**timeouts):
        variables = {"bcd_converge_units": {}, **timeouts}
        done = run_playbook("bettercompute.bcd.reboot", node, variables=variables, check=False)
        return done.returncode, " ".join(done.stdout.split())

    before = boot_id()
    record = {"version": 1, "boot_id": before, "units": {"cpu": "cpu: reboot the node"}}
    node.write(f"{STATE}/reboot.json", json.dumps(record), 0o600)

    job = node.submit()
    rc, output = cluster.run_with_reboots(lambda: reboot(bcd_maintenance_slurm_timeout=1))
    assert rc == 2, output
    assert "Skipped (1)" in output
    assert f"still has jobs after 1 seconds ({job})" in output
    assert "DRAIN" not in node.state()
    node.finish(job)
    assert cluster.job_state(job) == "COMPLETED"

    node.update("state=drain", "reason=do not reboot")
    rc, output = cluster.run_with_reboots(reboot)
    assert rc == 0, output
    assert "do not reboot" in output
    assert boot_id() == before
    assert node.reason() == "do not reboot"

    node.update("state=resume")
    rc, output = cluster.run_with_reboots(lambda: beside_a_job(node, reboot, lambda: boot_id() == before))
    assert rc == 0, output
    assert boot_id() != before
    assert node.state() == {"IDLE"}

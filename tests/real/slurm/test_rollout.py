# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Rollouts over Slurm nodes whose GPUs slurm_gres gave to Slurm."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.real.container import run_playbook, wait_until
from tests.real.driver import host
from tests.real.packages.repositories import NEW, OLD
from tests.real.slurm.cluster import Cluster

GIVE_GPUS = {"hosts": "all", "gather_facts": False, "tasks": [{"bettercompute.bcd.slurm_gres": {}}]}
CONF = "/etc/slurm/gres.conf"
WHOLE = "gpu:a100_sxm4_40gb:1"
KEEP = {"bcd_rollout_keep_draining": True, "bcd_rollout_slurm_timeout": 1}
MIG = {"bcd_converge_units": {"mig-layout": {"layout": "all-3g.20gb"}}}


@pytest.fixture
def cluster():
    cluster = Cluster("node1", "node2", settings="GresTypes=gpu\nTaskProlog=/etc/slurm/bcd-task-prolog")
    for node in cluster.nodes:
        node.binds.update(host.binds())
    with cluster:
        for node in cluster.nodes:
            host.plug_in(node)
        run_playbook([GIVE_GPUS], *cluster.nodes)
        set_gres(cluster, node1=WHOLE, node2=WHOLE)
        run_playbook([GIVE_GPUS], *cluster.nodes)
        yield cluster


def set_gres(cluster, **values):
    text = re.sub(r"NodeName=(\w+) .*", lambda line: f"{line[0]} Gres={values[line[1]]}", cluster.configuration)
    for member in (cluster.controller, *cluster.nodes):
        member.write("/etc/slurm/slurm.conf", text)
    cluster.controller.run("systemctl restart slurmctld")


def advised_gres(end):
    advice = {node: re.search(r"Set Gres=(\S+)", why) for node, why in end["left_out"].items()}
    return {node: found[1] for node, found in advice.items() if found}


@pytest.mark.matrix
def test_a_long_job_delays_no_other_node(cluster):
    with ThreadPoolExecutor(1) as pool:
        busy, idle = cluster.nodes
        confs = [node.read(CONF) for node in cluster.nodes]
        job = busy.submit("--gres=gpu:1")

        def is_back():
            version = idle.run("cat /proc/driver/nvidia/version", check=False).stdout
            return NEW in version and idle.state() == {"IDLE"}

        running = pool.submit(host.roll_out, busy, idle, bcd_rollout_max_unavailable=2, bcd_rollout_canary=2)
        try:
            wait_until(lambda: running.done() or is_back(), "the idle node to return with the new driver", 300)
            assert not running.done(), running.result()
            idle.finish(idle.submit("--gres=gpu:1"))
            assert cluster.job_state(job) == "RUNNING"
            assert host.driver(busy) == OLD
            assert "DRAIN" in busy.state()
        finally:
            busy.finish(job)
        end = running.result()
        assert sorted(end.get("changed", ())) == ["node1", "node2"], end
        assert cluster.job_state(job) == "COMPLETED", end
        assert host.driver(busy) == NEW
        assert [node.read(CONF) for node in cluster.nodes] == confs
        busy.finish(busy.submit("--gres=gpu:1"))


@pytest.mark.matrix
def test_a_job_outlasts_the_first_run_and_the_second_finishes_the_node(cluster):
    busy, drained = cluster.nodes
    job = busy.submit("--gres=gpu:1")
    drained.update("state=drain", "reason=new fan")
    given = {**KEEP, "bcd_rollout_max_unavailable": 2, "bcd_rollout_include_drained": True}
    end = host.roll_out(busy, drained, **given)
    assert end["failed"] == {}
    assert end["changed"] == ["node2"]
    assert drained.reason() == "new fan"
    assert cluster.job_state(job) == "RUNNING"

    queued = cluster.controller.run("sbatch --parsable --chdir=/tmp --nodelist=node1 --wrap true").stdout.strip()
    busy.finish(job)
    run_playbook("bettercompute.bcd.reboot", busy, drained)
    assert cluster.job_state(job) == "COMPLETED"
    assert cluster.job_state(queued) == "PENDING"
    assert host.driver(busy) == OLD

    assert host.roll_out(busy, drained, **given)["changed"] == ["node1"]
    assert host.driver(busy) == NEW
    wait_until(lambda: cluster.job_state(queued) == "COMPLETED", "the queued job to run")


@pytest.mark.matrix
def test_a_mig_change_of_the_pool_takes_two_runs(cluster):
    given = {**MIG, "bcd_rollout_max_unavailable": "100%"}
    first = host.roll_out(*cluster.nodes, **given)
    assert first["failed"] == {}
    cluster.nodes[0].run("systemctl daemon-reload; systemctl start slurmd; sleep 3")  # as a boot does
    set_gres(cluster, **advised_gres(first))
    second = host.roll_out(*cluster.nodes, **given)
    assert second["changed"] == ["node1", "node2"], second
    for node in cluster.nodes:
        node.finish(node.submit("--gres=gpu:3g.20gb:2"))


@pytest.mark.matrix
def test_only_a_gres_that_is_set_too_early_ends_a_job(cluster):
    busy, idle = cluster.nodes
    job = busy.submit("--gres=gpu:1")
    advised = advised_gres(host.roll_out(busy, idle, **MIG))
    set_gres(cluster, node1=WHOLE, **advised)
    assert host.roll_out(busy, idle, **MIG, **KEEP)["changed"] == ["node2"]
    assert cluster.job_state(job) == "RUNNING"

    set_gres(cluster, node1=advised["node2"], **advised)
    wait_until(lambda: cluster.job_state(job) == "NODE_FAIL", "slurmctld to end the job")

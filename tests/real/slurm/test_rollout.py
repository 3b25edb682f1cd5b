# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A driver rollout over Slurm nodes whose GPUs slurm_gres gave to Slurm."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.real.container import run_playbook, wait_until
from tests.real.driver import host
from tests.real.packages.repositories import NEW, OLD
from tests.real.slurm.cluster import Cluster

pytestmark = pytest.mark.matrix

GIVE_GPUS = {"hosts": "all", "gather_facts": False, "tasks": [{"bettercompute.bcd.slurm_gres": {}}]}
CONF = "/etc/slurm/gres.conf"


def test_a_long_job_delays_no_other_node():
    cluster = Cluster("node1", "node2", settings="GresTypes=gpu")
    for node in cluster.nodes:
        node.binds.update(host.binds())
    with cluster, ThreadPoolExecutor(1) as pool:
        busy, idle = cluster.nodes
        for node in cluster.nodes:
            host.plug_in(node)
        run_playbook([GIVE_GPUS], busy, idle)
        for member in (cluster.controller, busy, idle):
            member.write("/etc/slurm/slurm.conf", cluster.configuration.replace("CPUs=2", "CPUs=2 Gres=gpu:1"))
        cluster.controller.run("systemctl restart slurmctld")
        run_playbook([GIVE_GPUS], busy, idle)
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
            assert (cluster.job_state(job), host.driver(busy), "DRAIN" in busy.state()) == ("RUNNING", OLD, True)
        finally:
            busy.finish(job)
        end = running.result()
        assert (sorted(end.get("changed", ())), cluster.job_state(job)) == (["node1", "node2"], "COMPLETED"), end
        assert (host.driver(busy), [node.read(CONF) for node in cluster.nodes]) == (NEW, confs)
        busy.finish(busy.submit("--gres=gpu:1"))

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A driver rollout over two workers with running pods and a PodDisruptionBudget."""

from __future__ import annotations

import json
import secrets
from contextlib import ExitStack

import pytest

from tests.real.container import wait_until
from tests.real.driver import host
from tests.real.kubernetes.worker import KUBELET_CONF, Worker
from tests.real.packages.repositories import NEW, OLD

SELECTOR = {"matchLabels": {"app": "web"}}
SPREAD = {
    "maxSkew": 1,
    "topologyKey": "kubernetes.io/hostname",
    "whenUnsatisfiable": "DoNotSchedule",
    "nodeTaintsPolicy": "Honor",
    "labelSelector": SELECTOR,
}


@pytest.fixture
def workers(control_plane):
    pool = secrets.token_hex(3)
    with ExitStack() as stack:
        members = [Worker(f"worker-{pool}-{number}", control_plane) for number in (1, 2)]
        for worker in members:
            worker.binds.update(host.binds())
            stack.callback(control_plane.kubectl, "delete", "--ignore-not-found", f"node/{worker.name}")
            stack.enter_context(worker)
            assert worker.join()["state"] == "converged"
            control_plane.kubectl("label", f"node/{worker.name}", f"pool={pool}")
            host.plug_in(worker)
        spec = members[0].pod_spec(nodeSelector={"pool": pool}, topologySpreadConstraints=[SPREAD])
        for worker in members:
            control_plane.kubectl("wait", "--for=condition=Ready", "--timeout=300s", f"node/{worker.name}")
            wait_until(lambda worker=worker: not worker.node()["spec"].get("taints"), "the taints to go")
        members[0].deploy("Deployment", "web", spec, replicas=2)
        yield members


def test_a_driver_rollout_honours_the_disruption_budget(workers, tmp_path):
    first = workers[0]

    def running():
        return {pod["metadata"]["uid"] for pod in first.pods("web") if pod["status"]["phase"] == "Running"}

    def keep_available(count):
        first.create("policy/v1", "PodDisruptionBudget", "web", spec={"minAvailable": count, "selector": SELECTOR})

    wait_until(lambda: len(running()) == 2, "both pods to run", 300)
    pods = running()
    keep_available(2)
    end = host.roll_out(first, bcd_rollout_drain_timeout=3)
    assert "did not leave node" in end.get("left_out", {}).get(first.name, ""), end
    assert (running(), host.driver(first), first.node()["spec"].get("unschedulable")) == (pods, OLD, None)

    keep_available(1)
    no_pods = tmp_path / "no_pods.yml"
    no_pods.write_text(json.dumps([{"ansible.builtin.shell": "! grep -qs kubepods /proc/[0-9]*/cgroup"}]))
    end = host.roll_out(*workers, bcd_rollout_verify_tasks=str(no_pods))
    assert end.get("changed") == [worker.name for worker in workers], end
    for worker in workers:
        assert (host.driver(worker), worker.node()["spec"].get("unschedulable")) == (NEW, None)
        assert worker.exists(KUBELET_CONF)  # the section lacks k8s-join
    wait_until(lambda: len(running() - pods) == 2, "both replacements to run", 300)

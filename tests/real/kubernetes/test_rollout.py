# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A driver rollout over two workers with the device plugin. test_other_distribution.py has one that is refused."""

from __future__ import annotations

import json
import secrets
from contextlib import ExitStack
from functools import partial

import pytest

from tests.real.container import run_playbook, wait_until
from tests.real.driver import host
from tests.real.kubernetes import gpus
from tests.real.kubernetes.worker import FILES, KUBELET_CONF, Worker
from tests.real.packages.repositories import NEW, OLD

CONTAINERD = "/etc/containerd/config.toml"
HOLD_FILES = "cat /etc/cdi/bcd-training.json /var/lib/bcd-hostconfig/holds/training.json"
SHOW_DRIVER = "echo $NVIDIA_VISIBLE_DEVICES $(ls /dev/nvidia0 /driver/*); trap exit TERM; sleep 999999 & wait"


@pytest.fixture
def workers(control_plane):
    """Two workers that kubeadm joined, each with one GPU in a Kubernetes hold."""
    members = [Worker(f"worker-{secrets.token_hex(3)}", control_plane) for _number in range(2)]
    with ExitStack() as stack:
        for member in members:
            stack.callback(control_plane.kubectl, "delete", "--ignore-not-found", f"node/{member.name}")
            member.binds.update(host.binds())
            stack.enter_context(member)
            member.write(CONTAINERD, FILES[CONTAINERD].replace("  restrict_", "  enable_cdi = true\n  restrict_"))
            member.run("systemctl restart containerd")
            member.join_by_hand()
            host.plug_in(member, cdi=True)
        holds = {"bettercompute.bcd.cdi_holds": {"assignments": [gpus.HOLD]}}
        run_playbook([{**gpus.PLUGIN_PLAY, "tasks": [holds]}], *members)
        yield members
        control_plane.kubectl("delete", "deployments", "--all", f"--namespace={members[0].name}")
        print(*(member.run("journalctl --unit=bcd-device-plugin --output=cat").stdout for member in members))


def seen_by_pods(workers):
    """Return the GPU, device node and driver library of each running pod, by worker."""
    running = [pod for pod in workers[0].pods("train") if pod["status"]["phase"] == "Running"]
    logs = " ".join(f"/var/log/pods/*_{pod['metadata']['uid']}/main/*.log" for pod in running)
    return [worker.run(f"cut -d' ' -f4- /dev/null {logs}", check=False).stdout.splitlines() for worker in workers]


def wait_for_pods(workers, version):
    expected = [[f"{gpus.GPU} /dev/nvidia0 /driver/libnvidia-ml.so.{version}"]] * len(workers)
    wait_until(lambda: seen_by_pods(workers) == expected, f"a pod with driver {version} on each worker", 180)


def tasks(path, command):
    path.write_text(json.dumps([{"ansible.builtin.shell": command}]))
    return str(path)


@pytest.mark.matrix
def test_pods_get_their_gpus_back_with_the_new_driver(workers, tmp_path):
    first = workers[0]
    container = {"command": ["/bin/sh", "-c", SHOW_DRIVER], "resources": {"limits": {gpus.RESOURCE: 1}}}
    first.deploy("Deployment", "train", first.pod_spec(container, nodeSelector={}), replicas=2)
    budget = {"minAvailable": 1, "selector": {"matchLabels": {"app": "train"}}}
    first.create("policy/v1", "PodDisruptionBudget", "train", spec=budget)
    wait_for_pods(workers, OLD)
    holds = [worker.run(HOLD_FILES).stdout for worker in workers]
    kubectl = f"kubectl --kubeconfig={KUBELET_CONF}"
    roll_out = partial(host.roll_out, bcd_rollout_ignore_cdi_specs=True)  # these hosts regenerate their own spec

    # Someone uncordons the Node after its drain.
    end = roll_out(first, bcd_rollout_drain_tasks=tasks(tmp_path / "drain.yml", f"{kubectl} uncordon {first.name}"))
    assert end.get("changed") == [], end
    assert list(end.get("left_out", ())) == [first.name], end
    assert host.driver(first) == OLD, end
    wait_for_pods(workers, OLD)

    no_pods = tasks(tmp_path / "verify.yml", "! grep -qs kubepods /proc/[0-9]*/cgroup")
    end = roll_out(*workers, bcd_rollout_verify_tasks=no_pods)
    assert sorted(end.get("changed", ())) == sorted(worker.name for worker in workers), end
    for worker, before in zip(workers, holds):
        node = worker.node()
        assert node["spec"].get("unschedulable") is None
        assert node["status"]["allocatable"][gpus.RESOURCE] == "1"
        assert host.driver(worker) == NEW
        assert worker.run(HOLD_FILES).stdout == before
    wait_for_pods(workers, NEW)


@pytest.mark.matrix
def test_a_worker_with_a_hold_gets_the_driver_under_its_administrators_cordon(workers):
    first = workers[0]
    container = {"command": ["/bin/sh", "-c", SHOW_DRIVER], "resources": {"limits": {gpus.RESOURCE: 1}}}
    first.deploy("Deployment", "train", first.pod_spec(container))
    wait_for_pods([first], OLD)
    holds = first.run(HOLD_FILES).stdout
    first.cluster.kubectl("cordon", first.name)

    end = host.roll_out(first, bcd_rollout_ignore_cdi_specs=True, bcd_rollout_include_drained=True)

    assert end.get("changed") == [first.name], end
    assert first.node()["spec"]["unschedulable"]
    assert first.run(HOLD_FILES).stdout == holds
    first.cluster.kubectl("uncordon", first.name)
    wait_for_pods([first], NEW)

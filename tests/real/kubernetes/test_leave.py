# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Leaving the cluster with pods on the worker. Each test continues from the one before it."""

from __future__ import annotations

import pytest

from tests.real.kubernetes import gpus
from tests.real.kubernetes.worker import KUBELET_CONF

pytestmark = pytest.mark.matrix


@pytest.fixture(scope="module")
def member(shared_worker):
    assert shared_worker.join()["state"] == "converged"
    return shared_worker


def test_only_a_mount_with_data_blocks_leaving(member):
    member.create("v1", "ConfigMap", "settings", data={"agent.conf": "x=1"})
    member.create("v1", "Secret", "settings", stringData={"agent.conf": "x=2"})
    volumes = {
        "config": {"configMap": {"name": "settings"}},
        "secret": {"secret": {"secretName": "settings"}},
        "scratch": {"emptyDir": {}},
    }
    mounts = [{"name": name, "mountPath": f"/{name}", "subPath": "agent.conf"} for name in volumes]
    volumes = [{"name": name, **source} for name, source in volumes.items()]
    member.deploy("DaemonSet", "agent", member.pod_spec({"volumeMounts": mounts}, volumes=volumes))
    member.write("/srv/data/logs/precious", "data")
    mount = {"name": "data", "mountPath": "/logs", "subPath": "logs"}
    volume = {"name": "data", "hostPath": {"path": "/srv/data"}}
    member.deploy("DaemonSet", "logger", member.pod_spec({"volumeMounts": [mount]}, volumes=[volume]))
    member.deploy("Deployment", "web", member.pod_spec())
    uids = {app: member.wait_for_pod(app)["metadata"]["uid"] for app in ("agent", "logger", "web")}

    refused = member.leave()
    # it has drained the node
    assert refused["state"] == "failed"
    assert refused["changed"] is True
    assert uids["logger"] in refused["msg"]
    assert uids["agent"] not in refused["msg"]
    assert member.exists(KUBELET_CONF)


def test_leaving_with_containerd_stopped_ends_the_pods(member):
    member.cluster.kubectl("delete", f"--namespace={member.name}", "--cascade=foreground", "daemonset/logger")
    member.run("systemctl stop containerd")
    assert member.pod_processes()
    assert member.leave()["state"] == "converged"
    assert member.pod_processes() == []
    assert member.read("/srv/data/logs/precious") == "data"


def test_a_release_does_not_wait_after_leaving(member):
    """After a reset, the empty kubepods.slice is all that remains of the kubelet."""
    gpus.plug_in(member)
    assert member.run("find /sys/fs/cgroup -maxdepth 2 -name kubepods.slice").stdout
    assert member.task("cdi_holds", assignments=[gpus.HOLD])["bound"] == ["training"]
    result = member.task("cdi_holds", assignments=[], exclusive=True)
    assert result["released"] == ["training"]
    assert result["releasing"] == []

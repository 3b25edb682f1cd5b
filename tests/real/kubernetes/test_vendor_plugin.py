# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""MIG rollouts on a worker whose GPU another vendor's DaemonSet offers. Each test continues from the one before it."""

from __future__ import annotations

import secrets

import pytest

from tests.real.container import CHECKOUT, Container, wait_until
from tests.real.driver import host
from tests.real.kubernetes.worker import Worker

PROGRAM, BROKEN = "/usr/bin/nvidia-device-plugin", "/opt/plugin-is-broken"
OPERATOR_LABEL = "nvidia.com/gpu.deploy.device-plugin"
PLUGIN = {
    "command": ["/bin/sh", "-c", f"exec chroot /host {PROGRAM} -IB /opt/bcd/tests/real/kubernetes/vendor_plugin.py"],
    "env": [{"name": "MIG_STRATEGY", "value": "mixed"}],
    "volumeMounts": [{"name": "host", "mountPath": "/host"}],
}


@pytest.fixture(scope="module", params=["operator", "standalone"])
def worker(control_plane, request):
    member = Worker(f"worker-{secrets.token_hex(3)}", control_plane)
    member.binds.update({**host.binds(), "/opt/bcd/module_utils": str(CHECKOUT / "plugins/module_utils")})
    with member:
        trust = (f"--token={control_plane.token}", f"--discovery-token-ca-cert-hash=sha256:{control_plane.pin}")
        member.run("kubeadm", "join", member.url.removeprefix("https://"), *trust, "--ignore-preflight-errors=all")
        host.plug_in(member)
        member.run(f"cp /usr/bin/python3 {PROGRAM}; nvidia-smi -mig 1; nvidia-smi mig -cgi 7g.40gb -C")
        spec = member.pod_spec(PLUGIN, volumes=[{"name": "host", "hostPath": {"path": "/"}}])
        if request.param == "operator":
            control_plane.kubectl("label", f"node/{member.name}", f"{OPERATOR_LABEL}=true")
            spec["nodeSelector"][OPERATOR_LABEL] = "true"
        member.deploy("DaemonSet", "nvidia-device-plugin", spec)
        try:
            wait_until(lambda: offered(member) == {"nvidia.com/mig-7g.40gb": "1"}, "the plugin's device", 90)
            yield member
        finally:
            print(member.pods("nvidia-device-plugin"), member.run("cat /var/log/pods/*/*/*", check=False).stdout)
    control_plane.kubectl("delete", f"node/{member.name}")


def offered(worker):
    return {name: count for name, count in worker.node()["status"]["allocatable"].items() if "/" in name and int(count)}


def roll_out(layout, *hosts, **variables):
    units = {"mig-layout": {"gpus": [{"select": {"index": 0}, "layout": layout}]}}
    return host.roll_out(*hosts, bcd_converge_units=units, **variables)


@pytest.mark.matrix
def test_a_mig_change_completes_and_a_pod_gets_a_new_device(worker):
    labels = worker.node()["metadata"]["labels"]
    end = roll_out("3g.20gb:2", worker, bcd_rollout_ready_timeout=90)
    assert end.get("changed") == [worker.name], str(end)
    assert offered(worker) == {"nvidia.com/mig-3g.20gb": "2"}
    assert worker.node()["metadata"]["labels"] == labels
    worker.deploy("Deployment", "train", worker.pod_spec({"resources": {"limits": {"nvidia.com/mig-3g.20gb": 1}}}))
    worker.wait_for_pod("train")


@pytest.mark.matrix
def test_a_plugin_that_stays_down_stops_the_canary(worker):
    worker.write(BROKEN, "")
    with Container(f"{worker.name}-next", host.binds()) as following:
        host.plug_in(following)
        end = roll_out("2g.10gb:3", worker, following, bcd_rollout_ready_timeout=20)
        assert "Pods are not offered the new devices" in end.get("failed", {}).get(worker.name, ""), str(end)
        assert "MIG" not in following.run("nvidia-smi -L").stdout
    assert worker.node()["spec"]["unschedulable"]

    end = roll_out("2g.10gb:3", worker, bcd_rollout_ready_timeout=5, bcd_rollout_retry=True)
    assert list(end.get("failed", ())) == [worker.name], str(end)

    worker.run(f"rm {BROKEN}")
    end = roll_out("2g.10gb:3", worker, bcd_rollout_retry=True)
    assert end.get("changed") == [worker.name], str(end)
    assert offered(worker) == {"nvidia.com/mig-2g.10gb": "3"}

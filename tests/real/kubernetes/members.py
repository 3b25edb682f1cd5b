# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Nodes that survive a reboot, and control nodes among them."""

from __future__ import annotations

import json
from contextlib import contextmanager
from threading import Timer

from tests.real.container import wait_until
from tests.real.kubernetes.control_plane import programs
from tests.real.kubernetes.worker import KUBELET_CONF, Worker

ETCD_MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"
API_START_SECONDS = 20
NODES_NETWORK = ("10.77.0.0/25", "10.77.0.128/25")  # more specific than the bridge's route


class Member(Worker):
    """With `serves_api`, no Node reaches the API server from its shutdown until API_START_SECONDS after its boot."""

    def __init__(self, name, control_plane):
        super().__init__(name, control_plane)
        self.binds["/usr/local/bin/etcd"] = str(programs() / "etcd")
        self.serves_api = False

    def start(self):
        super().start()
        if self.exists(KUBELET_CONF):
            self.run("systemctl restart kubelet")  # now that it has its disk and its network
        if self.serves_api:
            Timer(API_START_SECONDS, self._block_api, ["delete"]).start()

    def shut_down(self):
        if self.serves_api:
            self._block_api("add")
        super().shut_down()

    def _block_api(self, verb):
        for network in NODES_NETWORK:
            self.cluster.run("ip", "route", verb, "blackhole", network)

    def label(self, role):
        """Add a role with "etcd=true", or remove it with "etcd-"."""
        self.cluster.kubectl("label", "node", self.name, f"node-role.kubernetes.io/{role}")

    def etcd_spec(self, **more):
        """Return the spec of a pod that runs a real etcd, which is a cluster of its own."""
        mounts = [{"name": "etcd", "mountPath": "/etcd", "readOnly": True}]
        volumes = [{"name": "etcd", "hostPath": {"path": "/usr/local/bin/etcd"}}]
        command = ["/etcd", "--unsafe-no-fsync"]
        return self.pod_spec({"command": command, "volumeMounts": mounts}, volumes=volumes, **more)

    def start_static_etcd(self):
        metadata = {"name": "etcd", "namespace": "kube-system"}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": self.etcd_spec(hostNetwork=True)}
        self.write(ETCD_MANIFEST, json.dumps(pod))
        wait_until(self.runs_etcd, "the static pod")

    def runs_etcd(self):
        return self.run("pidof etcd", check=False).returncode == 0


@contextmanager
def joined_member(name, control_plane):
    try:
        with Member(name, control_plane) as member:
            member.run("mkdir -p /etc/kubernetes/manifests; systemctl enable kubelet")
            member.join_by_hand()
            for state in ("create", "condition=Ready"):
                control_plane.kubectl("wait", "--timeout=300s", f"--for={state}", f"node/{name}")
            yield member
    finally:
        control_plane.kubectl("delete", "--ignore-not-found", f"node/{name}")

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Make a lived-in host a control node, or the machine on which Ansible runs.

By kubeadm's "Implementation details", the kubelet runs etcd and the API server as static pods on the host's network.
"""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run import controller
from tests.unit.maintenance.support.controller import MACHINE_PIDS

STATIC_PODS = ("etcd", "kube-apiserver")
SLURMCTLD = "slurmctld"


class ControlPlane:
    """A mixin before `KubeWorker`: a node of kubeadm with the control plane, whose taint the site has removed."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.labels["node-role.kubernetes.io/control-plane"] = ""
        for name in STATIC_PODS:
            self.put(f"/etc/kubernetes/manifests/{name}.yaml", "kind: Pod\n")

    def boot(self):
        super().boot()
        for name in STATIC_PODS:
            self.spawn(name, cgroup=f"/kubepods.slice/cri-containerd-{name}.scope")


def add_slurmctld(host):
    """Make a `SlurmNode` the cluster's head, which also takes jobs."""
    host.add_daemon(f"{SLURMCTLD}.service", lambda runs: host.spawn(SLURMCTLD) if runs else host.end(SLURMCTLD))
    host.restart(f"{SLURMCTLD}.service")


class ProcFolder:
    """The two calls of `Path` with which the controller reads /proc, on an in-memory host."""

    def __init__(self, host, path="/proc"):
        self.host, self.path = host, path

    def __truediv__(self, name):
        return ProcFolder(self.host, f"{self.path}/{name}")

    def read_text(self):
        return self.host.text(self.path)

    def readlink(self):
        return self.host.links[self.path]


def run_ansible_on(host, monkeypatch):
    """Have the playbooks run on this host, also after its boots. `Pool.select` undoes the pool's own monkeypatch."""
    host.links["/proc/self/ns/pid"] = MACHINE_PIDS
    monkeypatch.setattr(controller, "PROC", ProcFolder(host))

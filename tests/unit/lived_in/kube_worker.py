# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A Kubernetes worker with EKS's containerd settings, NVIDIA's device plugin, GFD, dcgm-exporter and a training pod.

Sources: nodeadm/internal/containerd/config.template.toml of awslabs/amazon-eks-ami; deployments/static,
cmd/nvidia-device-plugin/main.go and internal/rm/device_map.go of NVIDIA/k8s-device-plugin. The plugin is unprivileged,
lists the devices once when it starts, and hands them to pods in NVIDIA_VISIBLE_DEVICES.
"""

from __future__ import annotations

import json
import uuid
from collections import Counter

from tests.gpu.model import Machine
from tests.kubelet import pods
from tests.unit.fakes.container_host import CONFIG
from tests.unit.fakes.hold_host import KUBELET, SOCKET
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.tenants import CHECKPOINT

from . import toolkit
from .host import NAME, SECRET, UBUNTU_SERVER, LivedInHost

PLUGIN, TRAINING = "nvidia-device-plugin", "train"
DAEMON_SETS = (PLUGIN, "gpu-feature-discovery", "dcgm-exporter")
RESOURCE = "nvidia.com/gpu"
PLUGIN_SOCKET = f"{KUBELET}/device-plugins/nvidia-gpu.sock"
CRI = 'plugins."io.containerd.grpc.v1.cri"'
CONTAINERD = f"""version = 2
root = "/var/lib/containerd"

[{CRI}]
sandbox_image = "localhost/kubernetes/pause"
enable_cdi = false

[{CRI}.containerd]
default_runtime_name = "nvidia"
discard_unpacked_layers = true

[{CRI}.containerd.runtimes.nvidia]
runtime_type = "io.containerd.runc.v2"
base_runtime_spec = "/etc/containerd/base-runtime-spec.json"

[{CRI}.containerd.runtimes.nvidia.options]
BinaryName = "/usr/bin/nvidia-container-runtime"
SystemdCgroup = true

[{CRI}.registry.configs."registry.example".auth]
username = "site"
password = "DummyRegistry{SECRET}"
"""


class KubeWorker(LivedInHost, KubeHost):
    """It works if the Node offers every GPU, and a new pod can compute on whichever device it gets."""

    runtime_files = ((CONFIG, CONTAINERD),)
    installations = UBUNTU_SERVER
    has_own_toolkit = False

    def __init__(self, cluster):
        self.mig_strategy, self.replicas, self.offered_devices, self.gpu_pods = "none", 1, [], []
        self.deleted_gpu_pods = []  # the kubelet keeps them in its checkpoint until it next allocates a device
        self.deletions, self.daemon_pods, self.crashing = Counter(), set(), set()
        self.plugin_fails_on = None  # a driver branch
        machine = Machine.from_products(("H100-80GB", "H100-80GB"))
        KubeHost.__init__(self, cluster, machine=machine, files=dict(self.runtime_files))
        del self.files["/etc/bcd/config.toml"]
        self.move_in(self.installations)
        self.add_daemon("containerd.service", self._run_containerd)
        self.site_settings = self.loaded_settings
        assert self.join_by_hand().rc == 0
        self.play(("systemctl", "enable", "kubelet.service"))
        self.put(SOCKET, "")
        self.servers[SOCKET] = self._pod_resources
        self._add_pod("kube-proxy", "DaemonSet")
        self.boot()

    bring = KubeHost.bring

    def _run_containerd(self, _runs):
        cri = self.cri()
        runtime = cri["containerd"]["runtimes"][cri["containerd"]["default_runtime_name"]]
        self.loaded_settings = {**runtime, "registry": cri["registry"], "sandbox_image": cri["sandbox_image"]}

    def boot(self):
        self.end("python3")
        self.drain_pods()
        self.stop_plugin()
        super().boot()
        self.crashing = set(self.daemon_pods)
        self.settle()

    def _pod_resources(self, method, _message):
        if method.endswith("/GetAllocatableResources"):
            return b"".join(pods.field(1, pods.field(1, RESOURCE) + pods.field(2, it)) for it in self.offered_devices)
        return pods.listed(self.gpu_pods)

    @property
    def labels(self):
        return self.cluster.nodes[NAME]["metadata"]["labels"]

    def node_selector(self, _daemon_set):
        return {}

    def settle(self):
        """A DaemonSet replaces a deleted pod at once, also on a cordoned Node. A failed container is started again."""
        if SOCKET not in self.servers:  # the host has not joined yet
            return
        if self.gpu_pods and ("default", TRAINING) not in self.cluster.pods:
            self.drain_pods()
        for name in DAEMON_SETS:
            is_wanted = self.node_selector(name).items() <= self.labels.items()
            if name in self.daemon_pods and not (is_wanted and ("default", name) in self.cluster.pods):
                self._remove_daemon_pod(name)
            if is_wanted and name not in self.daemon_pods:
                self._add_pod(name, "DaemonSet")
                self.cluster.pods["default", name]["spec"]["nodeSelector"] = self.node_selector(name)
                self.daemon_pods.add(name)
                self.crashing.add(name)
            if name in self.crashing:
                self._start_daemon(name)
        self.schedule()

    def _start_daemon(self, name):
        if name == PLUGIN:
            self.restart_plugin()
        else:
            self.open_gpus(name, cgroup=self.cgroup_of(name))
        if name in self.pids:
            self.crashing.remove(name)

    def _remove_daemon_pod(self, name):
        if name == PLUGIN:
            self.stop_plugin()
        self.end(name)
        self._remove_pod(name)
        self.daemon_pods.remove(name)
        self.crashing.discard(name)

    def uid_of(self, pod):
        return str(uuid.uuid5(uuid.NAMESPACE_DNS, f"{pod}.{self.deletions[pod]}"))

    def cgroup_of(self, pod):
        return f"/kubepods.slice/kubepods-pod{self.uid_of(pod).replace('-', '_')}.slice/cri-containerd-{pod}.scope"

    def _remove_pod(self, name):
        self.cluster.pods.pop(("default", name), None)
        self.worker.remove(f"{KUBELET}/pods/{self.uid_of(name)}")
        self.worker.remove(f"/sys/fs/cgroup{self.cgroup_of(name)}")
        self.deletions[name] += 1

    def _add_pod(self, name, owner):
        self.run_pod(name, owner=owner)
        self.cluster.pods["default", name]["metadata"]["uid"] = self.uid_of(name)
        self.put(f"{KUBELET}/pods/{self.uid_of(name)}/etc-hosts", "")
        self.put(f"/sys/fs/cgroup{self.cgroup_of(name)}/cgroup.procs", "")

    def stop_plugin(self):
        self.end(PLUGIN)
        self.files.pop(PLUGIN_SOCKET, None)
        self.servers.pop(PLUGIN_SOCKET, None)
        self.offered_devices = []
        self._checkpoint()

    def restart_plugin(self):
        self.stop_plugin()
        cards = self.machine.cards
        kinds = {name for index in range(len(cards)) for name in self.machine.instances(index) or ["whole"]}
        if not (self.has_driver() and (self.has_own_toolkit or toolkit.accepts_variable(self))):
            return
        if (self.mig_strategy == "single" and len(kinds) > 1) or str(self.machine.branch) == self.plugin_fails_on:
            return
        environment = ["NVIDIA_VISIBLE_DEVICES=all"]
        if self.mig_strategy == "none":
            self.offered_devices = [card.uuid for card in cards]
        else:
            self.offered_devices = [name for name in self.cuda_devices() if name.startswith(("GPU-", "MIG-"))]
            environment.append(f"MIG_STRATEGY={self.mig_strategy}")
        self.open_gpus(PLUGIN, cgroup=self.cgroup_of(PLUGIN), environment=environment)
        self.put(PLUGIN_SOCKET, "")
        self.servers[PLUGIN_SOCKET] = lambda _method, _message: b""
        self._checkpoint()

    def _checkpoint(self):
        ids = self.offered_devices
        if self.replicas > 1:
            ids = [f"{device}::{replica}" for device in ids for replica in range(self.replicas)]
        checkpoint = json.loads(pods.checkpoint([*self.deleted_gpu_pods, *self.gpu_pods]))
        checkpoint["Data"]["RegisteredDevices"] = {RESOURCE: ids}
        self.put(CHECKPOINT, json.dumps(checkpoint))
        self.cluster.nodes[NAME]["status"]["allocatable"] = {RESOURCE: str(len(ids))}

    @property
    def is_cordoned(self):
        return bool(self.cluster.nodes[NAME]["spec"].get("unschedulable"))

    def schedule(self):
        """Give the training pod the first device, if the Node takes pods."""
        if self.is_cordoned or self.gpu_pods or not self.offered_devices:
            return
        device = self.offered_devices[0]
        answer = pods.field(1, pods.field(1, "NVIDIA_VISIBLE_DEVICES") + pods.field(2, device))
        container = pods.Container("main", (device,), resource=RESOURCE, answer=answer)
        self.gpu_pods = [pods.Pod(self.uid_of(TRAINING), TRAINING, (container,), "default")]
        self.deleted_gpu_pods = []
        self._add_pod(TRAINING, "ReplicaSet")
        self._checkpoint()
        for card in toolkit.by_variable(self, device, self.has_own_toolkit):
            pid = self.spawn(
                "python3", cgroup=self.cgroup_of(TRAINING), environment=[f"NVIDIA_VISIBLE_DEVICES={device}"]
            )
            self.machine.occupy(0, pid, gi=card.devices()[0][0].id if card.mig else None)
            self.working.add("python3")

    def drain_pods(self):
        self.finish("python3")
        self.deleted_gpu_pods += self.gpu_pods
        self.gpu_pods = []
        self._remove_pod(TRAINING)
        self._checkpoint()

    def drain(self):
        self.cluster.admin(f"kubectl cordon {NAME}")
        self.drain_pods()
        self.paused += [self.schedule, lambda: self.cluster.admin(f"kubectl uncordon {NAME}")]

    def site_state(self):
        node = self.cluster.nodes[NAME]
        return {**super().site_state(), "labels": dict(self.labels), "taints": list(node["spec"]["taints"])}

    def workload_faults(self):
        if self.kubelet != "active" or self.silent or self.is_cordoned:
            yield "the Node takes no pods"
        for key, value in self.site_settings.items():
            if self.loaded_settings.get(key) != value:
                yield f"containerd runs with another {key}: {self.loaded_settings.get(key)}"
        given = [toolkit.by_variable(self, device, self.has_own_toolkit) for device in self.offered_devices]
        if not all(given):
            yield "a new pod gets no GPU"
        elif {cards[0].uuid for cards in given} != {card.uuid for card in self.machine.cards}:
            yield "the Node does not offer every GPU"
        elif self.replicas > 1 and any(card.compute_mode != "DEFAULT" for card in self.machine.cards):
            yield "only one pod can open a time-sliced GPU"
        yield from (f"{name} does not run" for name in DAEMON_SETS if name not in self.pids)

    def follow(self, advice):
        yield from super().follow(advice)
        if f"pod default/{TRAINING} uses" in advice or "until the Node is cordoned" in advice:
            self.drain()
            yield "drain the Node"
        if "Set its migStrategy to mixed" in advice:
            self.mig_strategy = "mixed"
            self.restart_plugin()
            yield "set migStrategy"
        if f"{PLUGIN} (PID" in advice and "Delete its pod" in advice:
            self.restart_plugin()
            yield "restart the plugin"

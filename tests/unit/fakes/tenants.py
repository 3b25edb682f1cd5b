# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Put each kind of tenant on an in-memory host with GPUs, as the kernel, the kubelet, Slurm or an earlier run would."""

from __future__ import annotations

import json

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.gpu.model import Fault, Process
from tests.gpu.nodes import address
from tests.kubelet.pods import Container, Pod
from tests.unit.fakes import hold_host
from tests.unit.fakes.gres_host import Node

STATE = "/var/lib/bcd-hostconfig"
UID = "1b4e28ba-2fa1-11d2-883f-0016d3cca427"
POD_CGROUP = f"/kubepods/burstable/pod{UID}/4f2c"
CONTAINER_CGROUP = f"/system.slice/docker-{'5a1e' * 16}.scope"
QEMU = "/usr/bin/qemu-system-x86_64"
CHECKPOINT = f"{hold_host.KUBELET}/device-plugins/kubelet_internal_checkpoint"
KUBECONFIG = {
    "current-context": "c",
    "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
    "clusters": [{"name": "c", "cluster": {"server": "https://cluster.invalid:6443"}}],
    "users": [{"name": "u", "user": {"token": "t"}}],
}


def start_process(host, pid, program, *nodes, cgroup="/user.slice", argv=()):
    host.links[f"/proc/{pid}/exe"] = f"/usr/bin/{program}"
    host.links.update({f"/proc/{pid}/fd/{at}": node for at, node in enumerate(nodes, 3)})
    host.put(f"/proc/{pid}/comm", f"{program[:15]}\n")
    host.put(f"/proc/{pid}/cmdline", "\0".join((f"/usr/bin/{program}", *argv, "")))
    host.put(f"/proc/{pid}/cgroup", f"0::{cgroup}\n")
    host.put(f"/proc/{pid}/stat", f"{pid} ({program}) S" + " 1" * 50)


def start_container(host, pid, *nodes, program="jupyter", mounts=(), cgroup=CONTAINER_CGROUP, dev="0:60"):
    """The runtime has created the `nodes`. `dev` is the device number of the file system at /dev."""
    start_process(host, pid, program, cgroup=cgroup)
    host.links[f"/proc/{pid}/ns/mnt"] = f"mnt:[40265{pid}]"
    points = {"/": "0:50", "/dev": dev, **dict.fromkeys(mounts, "0:5")}
    host.put(f"/proc/{pid}/mountinfo", "".join(f"9 8 {it} / {at} rw - tmpfs tmpfs rw\n" for at, it in points.items()))
    for node in ("/dev/null", *nodes):
        host.put(f"/proc/{pid}/root{node}", "")


def end_process(host, pid):
    for paths in (host.files, host.links):
        for path in [path for path in paths if path.startswith(f"/proc/{pid}/")]:
            del paths[path]


def start_guest(host, pid, name, pci, memory="1G"):
    argv = ("-name", name, "-m", memory, *(("-device", f"vfio-pci,host={pci}") if pci else ()))
    start_process(host, pid, QEMU.rpartition("/")[2], argv=argv)


class Tenants:
    """Each method, named for its kind, adds a tenant of `card` and returns the word by which messages name it.

    `assignments` has the holds, which a pass over the holds must keep.
    """

    def __init__(self, host, card, folder):
        self.host, self.card, self.folder = host, card, folder
        self.gpu, self.node = card.uuid, f"/dev/nvidia{card.minor}"
        self.held = self.gpu  # the device of the holds and the release
        self.assignments, self.slurm_node = [], None

    def hold(self, name="plain", binding=hold_host.HOLD):
        annotations = {"bcd.dev/binding": "kubernetes"} if binding == hold_host.KUBERNETES else {"bcd.dev/x": "y"}
        device = {"name": self.held.replace("/", "_"), "containerEdits": {"env": ["A=b"]}}
        spec = {"cdiVersion": "0.6.0", "kind": "bcd.dev/gpu", "annotations": annotations, "devices": [device]}
        self.host.put(f"/etc/cdi/bcd-{name}.json", json.dumps(spec))
        self.assignments.append(hold_host.assign(name, self.held, binding=binding))
        return name

    def kubernetes_hold(self):
        return self.hold("for_pods", hold_host.KUBERNETES)

    def release(self):
        releases = json.loads(self.host.text(f"{STATE}/releasing.json") or '{"version": 1, "releases": {}}')
        [device] = hold_host.assign("leaving", self.held)["devices"]
        releases["releases"]["leaving"] = {"devices": [device], "generation": 1, "since": 1, "asked": self.host.unix}
        self.host.put(f"{STATE}/releasing.json", json.dumps(releases))
        return "leaving"

    def slurm(self):
        self.host.put(f"{STATE}/slurm-gres.json", json.dumps({"version": 1, "devices": [self.gpu]}))
        return "Slurm"

    def vfio(self):
        """The GPU waits for the boot that moves it."""
        pci = address(self.card)
        entry = {"index": 0, "uuid": self.gpu, "name": self.card.kind.name, "drivers": {pci: "vfio-pci"}}
        if not self.host.exists("/etc/bcd-vfio.sh"):
            self.host.put(f"{STATE}/vfio.json", json.dumps({"version": 1, "gpus": {pci: entry}}))
            self.host.put("/etc/bcd-vfio.sh", "")
        return "vfio-pci"

    def plugin(self):
        """NVIDIA's plugin, which has given the GPU to no pod yet."""
        hold_host.add_kubelet(self.host)
        registered = {"nvidia.com/gpu": [self.gpu], "rdma/hca": ["mlx5_0"]}
        self.host.put(CHECKPOINT, json.dumps({"Data": {"PodDeviceEntries": None, "RegisteredDevices": registered}}))
        return "nvidia.com/gpu"

    def site_slurm(self):
        self.slurm_node = self.slurm_node or Node(self.host, self.folder, gres="gpu:h100:2")
        start_process(self.host, 60, "slurmd")
        self.host.put("/proc/60/status", "State:\tS\nUid:\t0\t0\t0\t0\nNSpid:\t60\n")
        return "gres.conf"

    def slurm_job(self):
        self.site_slurm()
        self.slurm_node.change(jobs={"7007": None})
        return "7007"

    def guest(self):
        start_guest(self.host, 61, "vm7", address(self.card))
        return "vm7"

    def pod(self):
        """NVIDIA's plugin gave it the GPU, and it has not started to compute."""
        container = Container("main", (self.gpu,), resource="nvidia.com/gpu")
        hold_host.add_kubelet(self.host, Pod(UID, "train", (container,)))
        return "pod "

    def init_pod(self):
        containers = [Container(kind, ("mlx5_0",), kind, resource="rdma/hca") for kind in ("init", "app")]
        hold_host.add_kubelet(self.host, Pod(UID, "train", tuple(containers)))
        self.host.put(f"/sys/fs/cgroup{POD_CGROUP}/cgroup.procs", "")
        return UID

    def container(self):
        argv = ("-namespace", "moby", "-id", "4f2c" * 16, "-address", "/run/containerd/containerd.sock")
        start_process(self.host, 62, "containerd-shim-runc-v2", argv=argv)
        return "4f2c4f2c4f2c"

    def gpu_container(self):
        start_container(self.host, 67, self.node)
        return "5a1e5a1e5a1e"

    def process(self):
        self.card.processes.append(Process(4242, "python3"))
        return "4242"

    def unlisted(self):
        self.host.machine.faults.append(Fault("--query-compute-apps", rc=255, text="Unknown Error\n"))
        return "Unknown Error"

    def client_pod(self):
        hold_host.add_kubelet(self.host)
        start_process(self.host, 63, "agent", self.node, cgroup=POD_CGROUP)
        return "63 (agent)"

    def client(self):
        start_process(self.host, 64, "Xorg", self.node)
        return "Xorg"

    def service(self):
        start_process(self.host, 65, "nvidia-powerd", self.node)
        return "nvidia-powerd"

    def cordon(self, by="bcd", record="kube-node.json", unschedulable=True, status=200):
        """bcd has recorded a cordon of the host's Node. `by` is the field manager of the one that the Node has now."""
        host, get = self.host, self.host.get
        if not host.exists(hold_host.SOCKET):
            hold_host.add_kubelet(host)
        host.put("/proc/sys/kernel/hostname", "gpu-01\n")
        host.put("/etc/kubernetes/kubelet.conf", json.dumps(KUBECONFIG))
        host.put(f"{STATE}/{record}", json.dumps({"version": 1, "node": "gpu-01", "uid": "u", "cordoner": "bcd"}))
        managed = [{"manager": by, "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}]
        self.kube_node = {
            "metadata": {"name": "gpu-01", "uid": "u", "managedFields": managed},
            "spec": {"unschedulable": unschedulable},
        }
        host.get = lambda url, *given, **named: (
            Answer(status, json.dumps(self.kube_node)) if url.endswith("/nodes/gpu-01") else get(url, *given, **named)
        )

    # Sources that cannot be read

    def damaged(self, path):
        self.host.put(path, "{")

    def denied(self, path):
        self.host.unreadable.add(path)

    def hidden_process(self):
        hold_host.add_kubelet(self.host)
        start_process(self.host, 66, "python3")
        self.host.unreadable |= {f"/proc/66/{name}" for name in ("fd", "exe", "comm", "ns/mnt")}

    def silent_slurmctld(self):
        self.slurm_job()
        self.slurm_node.change(up=False)

    def silent_kubelet(self):
        hold_host.add_kubelet(self.host)
        self.host.put(f"/sys/fs/cgroup{POD_CGROUP}/cgroup.procs", "66\n")
        self.host.put(f"{hold_host.KUBELET}/pods/{UID}/etc-hosts", "")
        del self.host.servers[hold_host.SOCKET]

    def damaged_checkpoint(self):
        hold_host.add_kubelet(self.host)
        self.damaged(CHECKPOINT)

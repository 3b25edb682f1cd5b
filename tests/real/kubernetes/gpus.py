# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Give a worker fake GPUs, and the device plugin that offers them to the kubelet."""

from __future__ import annotations

import json

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia import pod_resources
from tests.gpu import nodes
from tests.gpu.model import Machine
from tests.kubelet import kubelet
from tests.real.container import run_playbook

MACHINE = Machine.from_products(["A100-40GB"])
GPU = MACHINE.cards[0].uuid
RESOURCE = "bcd.dev/gpu"
HOLD = {"allocation_id": "training", "binding": "BINDING_KUBERNETES", "devices": [{"id": GPU}]}
PLUGIN_PLAY = {"hosts": "all", "gather_facts": False, "roles": ["bettercompute.bcd.bcd_device_plugin"]}
NVIDIA_SMI = """\
#!/usr/bin/python3 -B
import sys
sys.path.insert(0, "/opt/bcd")
from tests.gpu.model import Machine
with open("/opt/gpus.json") as state:
    status, output = Machine.load(state.read()).smi(sys.argv)
sys.stdout.write(output)
sys.exit(status)
"""
ALLOCATABLE = """\
import json, sys
sys.path.insert(0, "/usr/lib/bcd/bcd.pyz")
from bcd.engine.grpc import unary
from bcd.nvidia import pod_resources
answer = unary("/var/lib/kubelet/pod-resources/kubelet.sock", pod_resources.ALLOCATABLE_METHOD, b"", 60)
print(json.dumps(pod_resources.parse_allocatable_response(answer)))
"""
VENDOR_SPEC = {
    "cdiVersion": "0.5.0",
    "kind": "nvidia.com/gpu",
    "devices": [{"name": GPU, "containerEdits": {"deviceNodes": [{"path": "/dev/nvidia0"}]}}],
    "containerEdits": {"deviceNodes": [{"path": "/dev/nvidiactl"}]},
}


def plug_in(worker, machine=MACHINE, vendor_spec=None):
    worker.run("mknod -m 666 /dev/nvidia0 c 195 0; mknod -m 666 /dev/nvidiactl c 195 255")
    worker.run("mount -t tmpfs -o mode=755 tmpfs /proc/driver")
    for path, text in nodes.files(machine).items():
        if path.startswith("/proc/driver/"):
            worker.write(path, text)
    worker.write("/opt/gpus.json", machine.dump())
    worker.write("/usr/bin/nvidia-smi", NVIDIA_SMI, 0o755)
    worker.write("/etc/cdi/nvidia.json", json.dumps(vendor_spec or VENDOR_SPEC))


def start_device_plugin(worker, **variables):
    run_playbook([PLUGIN_PLAY], worker, variables=variables)


def healthy_devices(worker):
    """Return the ids of the kubelet's healthy devices by resource, or None while it does not answer.

    Its checkpoint file can be stale: it is not written when a plugin stops, and an older write may finish last.
    """
    answer = worker.run("python3", "-c", ALLOCATABLE, check=False)
    if answer.returncode != 0:
        return None
    healthy = {}
    for resource, atom in sorted(json.loads(answer.stdout)):
        healthy.setdefault(resource, []).append(atom)
    return healthy


def assert_only_traces_remain(folder, uid):
    """Assert that the kubelet in `folder` keeps a completed pod's folder and checkpoint entry, but does not list it."""
    assert (folder / "pods" / uid).is_dir()
    [use] = pod_resources.parse_device_checkpoint((folder / kubelet.CHECKPOINT).read_text())
    assert use.uid == uid
    assert use.names == (GPU,)
    assert pod_resources.parse_list_response(Host().unary(str(folder / kubelet.SOCKET), kubelet.LIST)) == ()

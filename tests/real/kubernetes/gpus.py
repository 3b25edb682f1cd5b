# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Give a worker one fake GPU, and a device plugin that offers it to the kubelet."""

from __future__ import annotations

import json
from pathlib import Path

from tests.gpu import nodes
from tests.gpu.model import Machine

MACHINE = Machine.from_products(["A100-40GB"])
GPU = MACHINE.cards[0].uuid
RESOURCE = "bcd.dev/gpu"
HOLD = {"allocation_id": "training", "binding": "BINDING_KUBERNETES", "devices": [{"id": GPU}]}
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
VENDOR_SPEC = {
    "cdiVersion": "0.5.0",
    "kind": "nvidia.com/gpu",
    "devices": [{"name": GPU, "containerEdits": {"deviceNodes": [{"path": "/dev/nvidia0"}]}}],
    "containerEdits": {"deviceNodes": [{"path": "/dev/nvidiactl"}]},
}


def plug_in(worker):
    worker.run("mknod -m 666 /dev/nvidia0 c 195 0; mknod -m 666 /dev/nvidiactl c 195 255")
    worker.run("mount -t tmpfs -o mode=755 tmpfs /proc/driver")
    for path, text in nodes.files(MACHINE).items():
        if path.startswith("/proc/driver/"):
            worker.write(path, text)
    worker.write("/opt/gpus.json", MACHINE.dump())
    worker.write("/usr/bin/nvidia-smi", NVIDIA_SMI, 0o755)
    worker.write("/etc/cdi/nvidia.json", json.dumps(VENDOR_SPEC))


def start_device_plugin(worker):
    """Start the plugin on a worker that has joined."""
    worker.write("/opt/device_plugin.py", Path(__file__).with_name("device_plugin.py").read_text())
    worker.run("systemd-run --unit=device-plugin python3 /opt/device_plugin.py")

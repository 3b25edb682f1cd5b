# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A container with three GPUs as far as a hold can tell: one whole, one with two MIG devices, one for slots.

nvidia-smi is the simulated one of tests/gpu. No driver answers the device nodes.
"""

from __future__ import annotations

import json

from tests.gpu import model
from tests.gpu.cards import Ci, Gi
from tests.real.container import CHECKOUT, Container
from tests.real.systemd.nvidia_packages import LIBRARIES

WHOLE, PARTITIONED, SHARED = (f"GPU-5f1c2a90-0000-4000-8000-00000000000{number}" for number in (1, 2, 3))
LIBRARY = f"{LIBRARIES}/libcuda.so.580.65.06"
HOOK, HOOK_LOG = "/usr/bin/nvidia-cdi-hook", "/run/hook.log"
VIDEO_GID = 44
# All nodes have major 195, which the container's device cgroup allows.
COMMON_NODES = {"/dev/nvidiactl": (195, 255), "/dev/nvidia-uvm": (195, 200)}
GPU_NODES = {WHOLE: "/dev/nvidia0", PARTITIONED: "/dev/nvidia1", SHARED: "/dev/nvidia2"}
# By GPU instance: its own capability and that of its compute instance.
MIG_NODES = {gi: [f"/dev/nvidia-caps/nvidia-cap{first + step}" for step in (0, 1)] for gi, first in ((1, 12), (2, 21))}
NUMBERS = {
    **COMMON_NODES,
    **{path: (195, minor) for minor, path in enumerate(GPU_NODES.values())},
    **{path: (195, int(path[-2:])) for paths in MIG_NODES.values() for path in paths},
}
SMI = """#!/usr/bin/python3
import sys

sys.path.insert(0, "/srv/smi")
from gpu.model import Machine

with open("/srv/gpus.json") as file:
    status, output = Machine.load(file.read()).smi(sys.argv)
sys.stdout.write(output)
sys.exit(status)
"""


def container():
    """Return a container, not yet started, that install() can be used on."""
    return Container(binds={"/srv/smi/gpu": CHECKOUT / "tests" / "gpu"})


def install(host):
    host.write("/usr/bin/nvidia-smi", SMI, mode=0o755)
    host.write(HOOK, f'#!/bin/sh\ncat >/dev/null\necho "$@" >>{HOOK_LOG}\n', mode=0o755)
    host.write(LIBRARY, "not a library\n")
    host.write("/etc/cdi/nvidia.json", json.dumps(_vendor_spec()))
    nodes = "".join(f"c {path} 0666 root root - {major}:{minor}\n" for path, (major, minor) in NUMBERS.items())
    host.write("/etc/tmpfiles.d/gpus.conf", nodes)  # also recreates them at each boot
    host.run("systemd-tmpfiles --create gpus.conf")
    set_mig_devices(host, present=True)


def set_mig_devices(host, present):
    host.write("/srv/gpus.json", _machine(present).dump())


def mig_uuid(instance):
    machine = _machine()
    card = machine.cards[1]
    return next(card.device_uuid(gi, ci, machine.branch) for gi, ci in card.devices() if gi.id == instance)


def _machine(mig_devices=True):
    machine = model.Machine.from_products(["H100-80GB"] * 3, driver="580.65.06")
    for card, uuid in zip(machine.cards, GPU_NODES):
        card.uuid = uuid
    card = machine.cards[1]
    card.mig = card.mig_pending = True
    profile = next(profile for profile in card.kind.profiles if profile.name == "3g.40gb")
    if mig_devices:
        card.instances = [Gi(number, profile.id, at, [Ci(0, profile.compute, 0)]) for number, at in ((1, 0), (2, 4))]
    return machine


def _vendor_spec():
    devices = {uuid: [path] for uuid, path in GPU_NODES.items() if uuid != PARTITIONED}
    devices.update({mig_uuid(number): [GPU_NODES[PARTITIONED], *paths] for number, paths in MIG_NODES.items()})
    return {
        "cdiVersion": "0.7.0",
        "kind": "nvidia.com/gpu",
        "devices": [
            {"name": name, "containerEdits": {"deviceNodes": [{"path": path} for path in paths]}}
            for name, paths in devices.items()
        ],
        "containerEdits": {
            "env": ["NVIDIA_VISIBLE_DEVICES=void"],
            "deviceNodes": [{"path": path} for path in COMMON_NODES],
            "mounts": [{"hostPath": LIBRARY, "containerPath": LIBRARY, "options": ["ro", "nosuid", "nodev", "bind"]}],
            "hooks": [{"hookName": "createContainer", "path": HOOK, "args": ["nvidia-cdi-hook", "update-ldcache"]}],
            "additionalGids": [VIDEO_GID],
        },
    }

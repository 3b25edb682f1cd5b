# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Give a container GPUs with a loaded driver, and the real nvidia-smi over the mock NVML.

with Container(**container_gpus.options()) as host:
    container_gpus.plug_in(host)
"""

from __future__ import annotations

import shlex
from pathlib import PurePath

from tests.gpu import nodes
from tests.gpu.model import Machine
from tests.real.container import CHECKOUT
from tests.real.nvidia.programs import nvidia_smi
from tests.real.systemd.gpu_container import DEVICES, repositories

MACHINE = Machine.from_products(["H100-80GB"] * 2, uvm=True)
COMMON_NODES = {"/dev/nvidiactl": "195 255", "/dev/nvidia-uvm": "136 0", "/dev/nvidia-uvm-tools": "136 1"}
NVIDIA_SMI = """\
#!/usr/bin/python3 -B
import fcntl, sys
sys.path.insert(0, "/opt/bcd")
from tests.gpu import model, real_smi
with open("/var/lib/gpus.json", "r+") as state:
    fcntl.flock(state, fcntl.LOCK_EX)
    machine = model.Machine.load(state.read())
    status, output, errors = real_smi.run("/opt/nvidia-smi", machine, sys.argv[1:])
    state.seek(0)
    state.write(machine.dump())
    state.truncate()
sys.stdout.write(output)
sys.stderr.write(errors)
sys.exit(status)
"""
# Wraps the toolkit's stand-in, which knows only whole GPUs, and creates the files that the driver has for MIG devices.
MIG_TOOLKIT = """\
#!/usr/bin/python3 -B
import json, os, pathlib, subprocess, sys
sys.path.insert(0, "/opt/bcd")
from tests.gpu import model, nodes, tools
machine = model.Machine.load(pathlib.Path("/var/lib/gpus.json").read_text())
if sys.argv[1:3] != ["cdi", "generate"] or not any(card.mig for card in machine.cards):
    os.execv("/opt/nvidia-ctk", sys.argv)
for path, text in nodes.files(machine).items():
    if "/capabilities/gpu" in path:
        os.makedirs(os.path.dirname(path), exist_ok=True)
        pathlib.Path(path).write_text(text)
spec = json.loads(subprocess.check_output(["/opt/nvidia-ctk", *sys.argv[1:]]))
spec["devices"] = json.loads(tools.ctk(machine, tuple(sys.argv[1:]))[1])["devices"]
os.makedirs("/dev/nvidia-caps", exist_ok=True)
for device in spec["devices"]:
    for node in device["containerEdits"]["deviceNodes"]:
        if not os.path.exists(node["path"]):
            os.mknod(node["path"], 0o20444, os.makedev(node["major"], node["minor"]))
print(json.dumps(spec))
"""
BOOT_UNIT = """\
[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -e /opt/gpus.sh
[Install]
WantedBy=sysinit.target
"""


def options():
    """Return the arguments that the Container needs."""
    binds = {
        "/opt/bcd/tests": CHECKOUT / "tests",
        "/opt/nvidia-smi": nvidia_smi(550),
        "/srv/repository": repositories() / "nvidia",
    }
    return {"binds": binds, "covered": {"/proc/devices": DEVICES}}


def plug_in(host, machine=MACHINE):
    """Add whole GPUs, which every boot resets, and the stand-in of NVIDIA's apt repository."""
    host.write("/usr/bin/nvidia-smi", NVIDIA_SMI, 0o755)
    host.write("/etc/apt/sources.list", "deb [trusted=yes] file:/srv/repository ./\n")
    host.write("/opt/gpus.sh", "\n".join(_boot_commands(machine)))
    host.write("/etc/systemd/system/gpus.service", BOOT_UNIT)
    host.run("systemctl enable --now gpus")


def allow_mig(host):
    """Let the installed toolkit describe MIG devices."""
    host.run("mv /usr/bin/nvidia-ctk /opt")
    host.write("/usr/bin/nvidia-ctk", MIG_TOOLKIT, 0o755)


def _boot_commands(machine):
    for folder in ("/proc/driver", "/sys/module", "/sys/bus"):
        yield f"mount -t tmpfs -o mode=755 tmpfs {folder}"
    for path, text in {**nodes.files(machine), "/var/lib/gpus.json": machine.dump()}.items():
        if not path.startswith(("/dev/", "/proc/devices")):
            yield f"mkdir -p {PurePath(path).parent}; printf %s {shlex.quote(text)} >{path}"
    for path, target in nodes.links(machine).items():
        yield f"ln -sf {target} {path}"
    gpus = {f"/dev/nvidia{card.minor}": f"195 {card.minor}" for card in machine.cards}
    for path, numbers in {**COMMON_NODES, **gpus}.items():
        yield f"mknod -m 666 {path} c {numbers}"
    yield "mkdir -p /dev/char"  # udev would

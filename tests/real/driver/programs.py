# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""nvidia-smi, modinfo, modprobe and rmmod inside a container, and the hook that follows dpkg. `$0` selects one."""

from __future__ import annotations

import json
import os
import shutil
import stat
import subprocess
import sys
from pathlib import Path

from tests.gpu import nodes
from tests.gpu.model import Machine

STATE = Path("/opt/gpus.json")
SPEC = Path("/etc/cdi/nvidia.json")
CHANGES = {"-pm", "-mig", "-cgi", "-cci", "-dgi", "-dci", "--gpu-reset"}
DEVICES = {"nvidia0": (195, 0), "nvidiactl": (195, 255), "nvidia-uvm": (510, 0), "nvidia-uvm-tools": (510, 1)}


def replace(path, text):
    """The device plugin may read the file at any moment."""
    new = path.with_suffix(".new")
    new.write_text(text, encoding="utf-8")
    new.replace(path)


def refresh_spec(machine):
    library = f"libnvidia-ml.so.{machine.library}"
    mount = {"hostPath": f"{nodes.LIBRARY_FOLDER}/{library}", "containerPath": f"/driver/{library}"}
    common = {"deviceNodes": [{"path": "/dev/nvidiactl"}], "mounts": [{**mount, "options": ["ro", "bind"]}]}
    devices = [{"name": machine.cards[0].uuid, "containerEdits": {"deviceNodes": [{"path": "/dev/nvidia0"}]}}]
    spec = {"cdiVersion": "0.5.0", "kind": "nvidia.com/gpu", "devices": devices, "containerEdits": common}
    replace(SPEC, json.dumps(spec))


def show(machine):
    """Save the machine, and make /proc, /sys, /dev and the libraries agree with it."""
    replace(STATE, machine.dump())
    for folder in (*Path("/sys/module").glob("nvidia*"), *Path("/proc/driver").iterdir()):
        shutil.rmtree(folder)
    for library in Path(nodes.LIBRARY_FOLDER).glob("libnvidia-ml.*"):
        library.unlink()
    for path, text in nodes.files(machine).items():
        if path.startswith(("/proc/driver/", "/sys/module/", "/sys/bus/pci/devices/", "/usr/")):
            Path(path).parent.mkdir(parents=True, exist_ok=True)
            Path(path).write_text(text, encoding="utf-8")
    Path(nodes.LIBRARY_FOLDER, "libnvidia-ml.so.1").symlink_to(f"libnvidia-ml.so.{machine.library}")
    for name, numbers in DEVICES.items():
        if not Path("/dev", name).exists():
            os.mknod(f"/dev/{name}", stat.S_IFCHR | 0o666, os.makedev(*numbers))
    if SPEC.exists() and machine.loaded == machine.library:
        refresh_spec(machine)


def show_capabilities(machine):
    for path, text in nodes.files(machine).items():
        if path.startswith(("/proc/driver/nvidia/capabilities/", "/dev/nvidia-caps/")):
            Path(path).parent.mkdir(parents=True, exist_ok=True)
            if text:
                Path(path).write_text(text, encoding="utf-8")
            elif not Path(path).exists():
                os.mknod(path, stat.S_IFCHR | 0o444, os.makedev(511, int(path.rpartition("cap")[2])))


def main():
    machine = Machine.load(STATE.read_text(encoding="utf-8"))
    program, module = Path(sys.argv[0]).name, sys.argv[-1]
    if program == "nvidia-smi":
        status, output = machine.smi(sys.argv)
        sys.stdout.write(output)
        if CHANGES.intersection(sys.argv):  # queries may run side by side, so they save nothing
            replace(STATE, machine.dump())
            show_capabilities(machine)
        return status
    if program == "modinfo":
        print(f"filename: /lib/modules/nvidia.ko\nversion: {machine.disk}\nlicense: Dual MIT/GPL")
        return 0
    if program == "after-dpkg":
        query = ("dpkg-query", "-W", "-f=${db:Status-Abbrev} ${Version}\n", "libnvidia-compute-*-server")
        rows = map(str.split, subprocess.check_output(query, text=True).splitlines())
        machine.disk = machine.library = next(row[1] for row in rows if row[0][1] == "i").partition("-")[0]
    elif module == "nvidia":
        (machine.reload if program == "modprobe" else machine.unload)()
    else:
        setattr(machine, module.removeprefix("nvidia_"), program == "modprobe")
    show(machine)
    return 0

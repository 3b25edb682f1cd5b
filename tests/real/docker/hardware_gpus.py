# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""nvidia-smi and nvidia-ctk with MIG, in front of the simple stand-ins of the driver packages. `$0` selects one.

nvidia-smi is the real one over the mock NVML. /opt/products names the GPUs, and a boot resets them.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import stat
import sys
from pathlib import Path

from tests.gpu import nodes, real_smi, tools
from tests.gpu.model import Machine
from tests.real.driver.programs import show_capabilities

STATE = Path("/run/gpus.json")
VERSION = Path("/proc/driver/nvidia/version")


def load_machine():
    if STATE.exists():
        return Machine.load(STATE.read_text(encoding="utf-8"))
    driver = VERSION.read_text(encoding="utf-8").split("  ")[1]
    machine = Machine.from_products(Path("/opt/products").read_text(encoding="utf-8").split(), driver)
    for path, text in nodes.files(machine).items():
        if path.startswith((f"{nodes.DRIVER}/gpus/", nodes.LIBRARY_FOLDER)) and "libnvidia-ml" not in path:
            Path(path).parent.mkdir(exist_ok=True)
            Path(path).write_text(text, encoding="utf-8")
    for card in machine.cards:
        if not Path(f"/dev/nvidia{card.minor}").exists():
            os.mknod(f"/dev/nvidia{card.minor}", stat.S_IFCHR | 0o666, os.makedev(195, card.minor))
    return machine


def answer(program, words):
    """Return (status, stdout, stderr), or None if the package's own stand-in can answer."""
    with open("/run/gpus.lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        machine = load_machine()
        if program == "nvidia-ctk":
            needs_mig = words[:1] == ("cdi",) and any(card.mig for card in machine.cards)
            return tools.ctk(machine, words) if needs_mig else None
        result = real_smi.run("/opt/nvidia-smi", machine, words)
        STATE.write_text(machine.dump(), encoding="utf-8")
        if "-dgi" in words:
            shutil.rmtree(f"{nodes.DRIVER}/capabilities")
        show_capabilities(machine)
        return result


def main():
    program, words = Path(sys.argv[0]).name, tuple(sys.argv[1:])
    result = answer(program, words) if VERSION.exists() else None
    if result is None:
        os.execv(f"/usr/bin/{program}", sys.argv)
    status, output, errors = result
    sys.stdout.write(output)
    sys.stderr.write(errors)
    return status

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Give a container a GPU with the driver OLD and a repository that also has NEW, and roll NEW out."""

from __future__ import annotations

import json
from pathlib import Path

from tests.gpu.model import Machine
from tests.real import install
from tests.real.container import CHECKOUT, run_playbook
from tests.real.packages import repositories
from tests.real.packages.repositories import NEW, OLD

PROGRAM = """\
#!/usr/bin/python3 -B
import runpy, sys
sys.path.insert(0, "/opt/bcd")
sys.exit(runpy.run_path("/opt/bcd/tests/real/driver/programs.py")["main"]())
"""
JSON_OUTPUT = {
    "ANSIBLE_STDOUT_CALLBACK": "sim_json",
    "ANSIBLE_CALLBACK_PLUGINS": str(CHECKOUT / "tests/sim/callback_plugins"),
}


def binds():
    """Return the folders that the container needs before it boots."""
    recipe = (Path(repositories.__file__).read_text(encoding="utf-8"),)
    debs = install.cached("driver-debs", recipe, lambda folder: repositories.build_debs(folder / "ubuntu"))
    return {"/opt/bcd/tests": str(CHECKOUT / "tests"), "/opt/driver-debs": str(debs / "ubuntu")}


def plug_in(container, cdi=False):
    """With `cdi`, the host has NVIDIA's CDI spec, which follows the driver as under nvidia-cdi-refresh."""
    if cdi:
        container.write("/etc/cdi/nvidia.json", "")
    machine = Machine.from_products(["A100-40GB"], OLD)
    machine.flavour = machine.disk_flavour = "open"
    container.write("/opt/gpus.json", machine.dump())
    for name in ("nvidia-smi", "modinfo", "modprobe", "rmmod", "after-dpkg"):
        container.write(f"/usr/local/sbin/{name}", PROGRAM, 0o755)
    container.run("for dir in /proc/driver /sys/module /sys/bus; do mount -t tmpfs -o mode=755 tmpfs $dir; done")
    container.run("rm -rf /etc/os-release /etc/apt/sources.list.d/*; mkdir -p /lib/modules/$(uname -r)/build")
    container.write("/etc/os-release", 'ID=ubuntu\nID_LIKE=debian\nVERSION_ID="24.04"\n')
    container.write("/etc/apt/sources.list", "deb [trusted=yes] file:/opt/driver-debs ./\n")
    container.write("/etc/apt/apt.conf.d/90driver", 'DPkg::Post-Invoke {"/usr/local/sbin/after-dpkg";};\n')
    packages = "nvidia-headless-570-server-open nvidia-utils-570-server nvidia-compute-utils-570-server"
    container.run(f"apt-get update; apt-get install --yes {packages}")


def driver(container):
    """Return the loaded driver's version. Fails if the library has another one."""
    return container.run("nvidia-smi --query-gpu=driver_version --format=csv,noheader").stdout.strip()


def roll_out(*containers, **variables):
    """Return the run's statistics, or its `error` if it has none. There is no libcuda, so GPUs are not verified."""
    given = {"bcd_converge_units": {"nvidia-driver": {"version": NEW}}, "bcd_rollout_verify_gpus": False, **variables}
    done = run_playbook("bettercompute.bcd.rollout", *containers, variables=given, environment=JSON_OUTPUT, check=False)
    assert '{"tasks": ' in done.stdout, done.stdout + done.stderr
    events = json.loads(done.stdout[done.stdout.index('{"tasks": ') :])
    errors = [task["result"].get("msg") for task in events["tasks"] if task["status"] == "failed"]
    return events["custom"].get("_run", {}).get("bcd_rollout") or {"error": errors[-1]}

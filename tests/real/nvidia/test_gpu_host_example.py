# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A typical GPU host converges from no driver to CDI devices on a simulated host, and survives a reboot."""

from __future__ import annotations

import json
import re
import shutil

import pytest

from tests.real.nvidia.programs import nvidia_smi
from tests.sim import controller, fleet
from tests.sim.gpu import REAL_SMI
from tests.sim.host import SimulatedHost
from tests.sim.tree import PROFILES

pytestmark = pytest.mark.matrix


def fleet_config(driver_branch):
    units = {
        "nvidia-driver": {"branch": driver_branch, "open": True},
        "fabric-manager": {},
        "gpu-settings": {"powerLimitWatts": 500},
        "mig-layout": {"from": "pool"},
        "container-toolkit": {"cdi": True},
    }
    pool = {"name": "mig", "site": "fra", "class": "gpu-host", "profile": "gpu", "hosts": {"gpu-01": {}}}
    return {
        "plugin": "bettercompute.bcd.fleet",
        "version": 1,
        "profiles": [{"name": "gpu", "hostConfig": units}],
        "pools": [{**pool, "policy": {"migLayout": "all-1g.10gb"}}],
    }


def converge(scratch, inventory):
    """Run the playbook, and return the state of each unit and whether any task changed the host."""
    config = str(scratch / "gpu.fleet.yml")
    played = controller.playbook(str(scratch), inventory, "bettercompute.bcd.converge", "-i", config, as_json=True)
    assert played.rc == 0, played.out + played.err
    results = [task["result"] for task in played.events()["tasks"]]
    (units,) = (result["units"] for result in results if "units" in result)
    return {unit["unit"]: unit["state"] for unit in units}, any(result.get("changed") for result in results)


def assert_in_force(host, driver_branch):
    assert re.search(rf"Open Kernel Module .* {driver_branch}\.", host.read("/proc/driver/nvidia/version"))
    values = host.run("nvidia-smi", "--query-gpu=fabric.state,persistence_mode,power.limit", "--format=csv,noheader")
    assert values.stdout == "state  Completed, Enabled, 500.00 W\n" * 2
    devices = re.findall(r"MIG 1g.10gb .*UUID: (MIG-\S+)\)", host.run("nvidia-smi", "-L").stdout)
    assert len(devices) == 14
    assert set(devices) <= {device["name"] for device in json.loads(host.read("/etc/cdi/nvidia.json"))["devices"]}


# Debian has no nvidia-smi 580, so the 550 program runs over the example's 580 driver.
def test_an_nvswitch_board_converges_in_one_run(tmp_path):
    driver_branch, program = "580", 550
    inventory = fleet.make(str(tmp_path), [fleet.Hosts("gpu", PROFILES["h100-bare"])])
    (tmp_path / "gpu.fleet.yml").write_text(json.dumps(fleet_config(driver_branch)))
    host = SimulatedHost(str(tmp_path / "trees" / "gpu-01"))
    shutil.copytree(nvidia_smi(program), host.tree + REAL_SMI)
    converged = dict.fromkeys(fleet_config(driver_branch)["profiles"][0]["hostConfig"], "converged")

    assert converge(tmp_path, inventory) == (converged, True)
    assert f"NVIDIA System Management Interface -- v{program}." in host.run("nvidia-smi", "--help").stdout
    assert_in_force(host, driver_branch)

    host.forget_calls()
    assert converge(tmp_path, inventory) == (converged, False)
    assert host.changes() == []

    host.reboot()  # it has no agent
    assert_in_force(host, driver_branch)

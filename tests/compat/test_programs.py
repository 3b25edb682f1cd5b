# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The programs in the newest release's manual run on the working tree. Only a porting guide's step may edit one."""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from tests import pki
from tests.compat.hosts import GPU0
from tests.compat.manuals import manual_files
from tests.compat.marks import newest_release
from tests.compat.versions import TIMEOUT
from tests.sim import fleet
from tests.sim.host import SimulatedHost
from tests.sim.tree import PROFILES, machine

pytestmark = newest_release

# The manual's sandbox has 128 CPUs, and memory for its huge pages when it has just booted.
MACHINES = {
    "sandbox": machine("debian", cpus=128, memory_mb=262144, runtime_1g=40, boot_1g=80),
    "gpu": PROFILES["h100"],
    "cpu": PROFILES["debian"],
    "login": PROFILES["debian"],
}
# Saves the spec of the job's hold, and so fails unless that hold is bound.
DOCKER = '#!/bin/sh\necho "$@" > /var/tmp/docker-arguments\ncp /etc/cdi/bcd-job_*.json /var/tmp/held.json\n'


class Project:
    """A folder with the manual's files, beside simulated hosts that have the manual's names."""

    def __init__(self, release, current, folder):
        self.current, self.folder = current, folder
        self.files = manual_files(release.source)
        self.inventory = None

    def simulate(self, *kinds):
        self.inventory = fleet.make(str(self.folder / "sim"), [fleet.Hosts(kind, MACHINES[kind]) for kind in kinds])
        return [SimulatedHost(str(self.folder / f"sim/trees/{kind}-01")) for kind in kinds]

    def save(self, *names):
        """Save files of the manual. The hosts' own sources have every package, so NVIDIA's are left out."""
        for name in names:
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(re.sub(r"(?m)^ *repository: vendor.*\n", "", self.files[name]))

    def run(self, arguments):
        """Run ansible-playbook, and return its output."""
        done = self.current.run_in_project(self.folder, *shlex.split(arguments), "-i", self.inventory)
        assert done.returncode == 0, done.stdout[-4000:] + done.stderr
        return done.stdout


@pytest.fixture
def project(release, current, tmp_path):
    return Project(release, current, tmp_path)


def test_the_readmes_role_and_job_run_unchanged(project):
    [host] = project.simulate("gpu")
    host.write("/usr/local/sbin/docker", DOCKER, 0o755)
    project.save("gpus.yml", "site.yml", "job.yml")

    project.run("-i gpus.yml site.yml job.yml")

    assert "all" in {device["name"] for device in json.loads(host.read("/etc/cdi/nvidia.json"))["devices"]}
    assert host.read("/proc/sys/vm/max_map_count") == "1048576\n"
    assert GPU0 in host.read("/var/tmp/held.json")
    assert f"--device bcd.dev/gpu={GPU0} " in host.read("/var/tmp/docker-arguments")
    assert list(Path(host.tree, "etc/cdi").glob("bcd-job_*")) == []


@pytest.mark.matrix  # in CI, test_writers.py binds and releases an inventory's hold
def test_a_hold_in_the_inventory_is_bound_and_released(project):
    [host] = project.simulate("gpu")
    project.save("gpus.yml", "holds.yml")
    spec = Path(host.tree, "etc/cdi/bcd-job_42.json")

    project.run("-i gpus.yml -i holds.yml bettercompute.bcd.converge")
    assert spec.exists()

    project.run("-i gpus.yml bettercompute.bcd.converge -e '{\"bcd_devices_assignments\": []}'")
    assert not spec.exists()


@pytest.mark.matrix  # in CI, test_writers.py has an override and modules
def test_an_inventory_with_an_override_and_a_module_run_unchanged(project):
    [host] = project.simulate("sandbox")
    project.save("inventory.yml", "host_vars/sandbox-01.yml", "modules.yml")

    project.run("-i inventory.yml bettercompute.bcd.converge")
    assert host.read("/proc/sys/vm/swappiness") == "1\n"
    assert "isolcpus" in host.read("/boot/grub/grub.cfg")

    (project.folder / "host_vars/sandbox-01.yml").unlink()
    project.run("-i inventory.yml bettercompute.bcd.converge modules.yml")
    assert host.read("/proc/sys/vm/swappiness") == "10\n"
    assert "bridge-nf-call-iptables" in host.read("/etc/sysctl.d/90-bcd.conf")


@pytest.mark.matrix
def test_the_fleet_config_runs_unchanged(project):
    sandbox, gpu = project.simulate("sandbox", "gpu")
    project.save("fleet.yml")

    project.run("-i fleet.yml bettercompute.bcd.converge")

    sandbox.reboot()
    assert sandbox.read("/sys/devices/system/cpu/isolated") == "4-63,68-127\n"
    assert re.findall(r"MIG (\S+)", gpu.run("nvidia-smi", "-L").stdout) == ["1g.10gb"] * 14


@pytest.mark.matrix
def test_the_override_of_a_mig_layout_runs_unchanged(project):
    [host] = project.simulate("gpu")
    project.save("gpus.yml", "host_vars/gpu-01.yml")

    project.run("-i gpus.yml bettercompute.bcd.converge")

    profiles = re.findall(r"MIG (\S+)", host.run("nvidia-smi", "-L").stdout)
    assert Counter(profiles) == {"3g.40gb": 2, "2g.20gb": 2, "1g.10gb": 4}


@pytest.mark.matrix
def test_the_cluster_with_an_override_for_a_group_runs_unchanged(project):
    """The simulator lacks NVIDIA's repository, so the run leaves the driver out."""
    hosts = project.simulate("gpu", "cpu", "login")
    project.save("nodes.yml")

    project.run("-i nodes.yml bettercompute.bcd.converge -e bcd_converge_only=sysctl,cpu,kernel-arguments")

    assert [host.read("/proc/sys/vm/max_map_count") for host in hosts] == ["1048576\n"] * 3
    assert ["numa_balancing=disable" in host.read("/boot/grub/grub.cfg") for host in hosts] == [True, False, False]


@pytest.mark.matrix
def test_a_reboot_runs_with_the_maintenance_settings_unchanged(project):
    [host] = project.simulate("gpu")
    settings = [f"group_vars/all/{name}.yml" for name in ("rollout", "workloads", "reset", "maintenance")]
    project.save("gpus.yml", *settings)

    project.run("-i gpus.yml bettercompute.bcd.converge bettercompute.bcd.reboot -e bcd_reboot_request=may")

    assert host.read("/var/lib/sim/boots") == "2"


@pytest.mark.matrix
def test_the_play_that_signs_runs_unchanged(project):
    [host] = project.simulate("sandbox")
    project.save("inventory.yml", "signed.yml")
    plane = pki.ControlPlane()
    host.write("/etc/bcd/config.toml", plane.config(), 0o640)
    *chain, root = plane.worker.chain
    for name, text in {"worker.key": plane.worker.private_pem, "worker.pem": "".join(chain), "root.pem": root}.items():
        (project.folder / name).write_text(text)
        (project.folder / name).chmod(0o600)

    project.run("-i inventory.yml signed.yml -e spec_generation=1")

    assert host.read("/proc/sys/vm/swappiness") == "10\n"


@pytest.mark.matrix
def test_the_control_plane_runs_unchanged(release, current, project):
    _sandbox, gpu = project.simulate("sandbox", "gpu")
    environment = {**current.environment, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    del environment["ANSIBLE_STDOUT_CALLBACK"]
    command = [sys.executable, release.source / "docs/examples/control_plane.py", project.inventory]

    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False, timeout=TIMEOUT)

    assert done.returncode == 0, done.stdout + done.stderr
    assert re.findall(r"event (\w+): alloc_1", done.stdout) == ["AllocationBound", "AllocationReleased"]
    assert not Path(gpu.tree, "etc/cdi/bcd-alloc_1.json").exists()

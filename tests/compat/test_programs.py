# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The programs in the manual of release 1.7.0 run on the working tree: unchanged, or after the porting guide's step."""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests import pki
from tests.compat.hosts import GPU0
from tests.compat.manuals import manual_files, porting_guide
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
}
# Saves the spec of the hold whose device it is given, and so fails unless that hold is bound.
DOCKER = '#!/bin/sh\necho "$@" > /var/tmp/docker-arguments\ncp /etc/cdi/bcd-job_42.json /var/tmp/held.json\n'


class Project:
    """A folder with the manual's files, beside simulated hosts that have the manual's names."""

    def __init__(self, release, current, folder):
        self.release, self.current, self.folder = release, current, folder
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

    def port(self, name, old, new, step):
        """Edit a file as the porting guide says. `step` is the text by which the guide names the edit."""
        assert step in porting_guide(self.release.source)
        text = (self.folder / name).read_text()
        assert old in text
        (self.folder / name).write_text(text.replace(old, new))

    def run(self, arguments, rc=0):
        """Run ansible-playbook, and return its output."""
        done = self.current.run_in_project(self.folder, *shlex.split(arguments), "-i", self.inventory)
        assert done.returncode == rc, done.stdout[-4000:] + done.stderr
        return done.stdout


@pytest.fixture
def project(release, current, tmp_path):
    return Project(release, current, tmp_path)


def test_the_readmes_role_runs_unchanged_and_its_job_after_one_step(project):
    [host] = project.simulate("gpu")
    host.write("/usr/local/sbin/docker", DOCKER, 0o755)
    project.save("gpus.yml", "site.yml", "job.yml")

    refused = project.run("-i gpus.yml site.yml job.yml", rc=2)  # only its last task, `assignments: []`

    assert "exclusive" in refused
    assert "all" in {device["name"] for device in json.loads(host.read("/etc/cdi/nvidia.json"))["devices"]}
    assert host.read("/proc/sys/vm/max_map_count") == "1048576\n"
    assert GPU0 in host.read("/var/tmp/docker-arguments") + host.read("/var/tmp/held.json")

    project.port("job.yml", "{assignments: []}", "{assignments: [], exclusive: true}", step="exclusive: true")
    project.run("-i gpus.yml job.yml")

    assert not Path(host.tree, "etc/cdi/bcd-job_42.json").exists()


def test_a_hold_in_the_inventory_is_bound_and_released(project):
    [host] = project.simulate("gpu")
    project.save("gpus.yml", "holds.yml")
    spec = Path(host.tree, "etc/cdi/bcd-job_42.json")

    project.run("-i gpus.yml -i holds.yml bettercompute.bcd.converge")
    assert spec.exists()

    project.run("-i gpus.yml bettercompute.bcd.converge -e '{\"bcd_devices_assignments\": []}'")
    assert not spec.exists()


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
def test_the_training_host_runs_unchanged(project):
    [host] = project.simulate("gpu")
    host.write("/etc/security/limits.d/README", "")  # the directory comes with PAM
    project.save("gpus.yml", "group_vars/all/training.yml", "training-host.yml")

    project.run("-i gpus.yml training-host.yml")

    host.reboot()
    assert "numa_balancing=disable" in host.read("/proc/cmdline")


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

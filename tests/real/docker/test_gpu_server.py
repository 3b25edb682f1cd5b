# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The first hour: gpu_server.yml and the README's commands, with the README's inventory.

apt installs Debian's real Docker. NVIDIA's packages, the image's nvidia-smi and nouveau are stand-ins.
"""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.manual import FILES, commands, readme_command
from tests.real import install
from tests.real.busybox import archive
from tests.real.container import (
    CHECKOUT,
    REBOOT_REQUEST,
    SHUTDOWN,
    Container,
    ansible_environment,
    base_root,
    run_with_reboots,
    wait_until,
)
from tests.real.nvidia.container_gpus import BOOT_UNIT
from tests.real.packages.mirror import fingerprint, key
from tests.real.systemd import gpu_container, nvidia_packages
from tests.real.systemd.apt_repository import File, Package, publish
from tests.real.systemd.driver_state import assert_installed
from tests.real.systemd.host_state import file_listing, unit_property
from tests.real.systemd.nvidia_packages import MODULES, OPEN, Contents, Driver

EXAMPLE = "docs/examples/gpu_server.yml"
PREVIEW, SET_UP = commands("getting-started: Set up a GPU server", "ansible-playbook")
ROLLOUT = readme_command("rollout")
IMAGE = "localhost/gpus"
ADVICE = "repeat your command with bettercompute.bcd.rollout"
LOCK = "import fcntl, time; lock = open('/var/lib/dpkg/lock-frontend', 'w'); fcntl.lockf(lock, 2); time.sleep(900)"
DRIVER, NEXT_BRANCH = Driver("595.58.03", OPEN), Driver("610.43.02", OPEN)
MIRROR = "http://127.0.0.1:8000"  # in the host's own network namespace
URL = f"{MIRROR}/debian13/x86_64/"
SERVICE = "[Service]\nExecStart={}\n[Install]\nWantedBy=multi-user.target\n"
COMPONENTS = ("libnvidia-encode1", "libnvcuvid1", "nvidia-driver-libs", "nvidia-vulkan-icd")
CARD = "/sys/bus/pci/devices/0000:17:00.0"
H100, V100 = "0x2330", "0x1db5"
LOAD_DRIVER = "modprobe nvidia; modprobe nvidia-uvm; nvidia-modprobe -u -m -c 0 -c 255\n"
NOUVEAU = """
mkdir -p /sys/module/nouveau/holders /sys/bus/pci/drivers/nouveau
echo live >/sys/module/nouveau/initstate; echo 1 >/sys/module/nouveau/refcnt
ln -s /sys/bus/pci/drivers/nouveau /sys/bus/pci/devices/0000:17:00.0/driver
"""


def debian_archive():
    """Return a flat repository with Debian's Docker, and the dependencies that the host lacks."""
    packages = ("docker.io", "docker-cli", "xz-utils")

    def build(folder):
        install.system_packages("dpkg-dev")
        apt = install.private_apt(folder / ".apt", ["trixie"], base_root() / "var/lib/dpkg/status")
        install.run(*apt, "--yes", "--download-only", "--no-install-recommends", "install", *packages)
        install.run("sh", "-ec", "mv .apt/archives/*.deb .; rm -r .apt; dpkg-scanpackages . >Packages", cwd=folder)

    return install.cached("docker-debs", (base_root().name, packages), build)


def publish_cuda(folder, drivers=(DRIVER,), dcgm_version="4.5.2-1", more=()):
    """Write NVIDIA's repository for Debian 13. It is not signed; test_vendor_guides.py has one that is."""
    modules = {it: {name: gpu_container._module_file(name, it) for name in MODULES} for it in drivers}
    packages = nvidia_packages.nvidia_repository(Contents(os.uname().release, modules, b"#!/bin/sh\nexec sleep 1d\n"))
    script = b"#!/usr/bin/python3\n" + Path(__file__).with_name("runtime_hook.py").read_bytes()
    hook = File("/usr/bin/nvidia-container-runtime-hook", script, mode=0o755)
    packages = [
        it._replace(files=(*it.files, hook)) if it.name == "nvidia-container-toolkit" else it for it in packages
    ]
    source = File("/etc/apt/sources.list.d/cuda-debian13-x86_64.list", f"deb [trusted=yes] {URL} /\n".encode())
    dcgm = File("/usr/lib/systemd/system/nvidia-dcgm.service", SERVICE.format("sleep 1d").encode())
    packages += [
        Package("cuda-keyring", "1.1-1", (source,)),
        Package("cuda-toolkit-13-2", "13.2.0-1"),
        Package("datacenter-gpu-manager-4-cuda13", dcgm_version, (dcgm,)),
        *more,
    ]
    packages += [Package(name, f"{version}-1") for version in dict(drivers) for name in COMPONENTS]
    shutil.rmtree(folder, ignore_errors=True)
    publish(packages, folder, "NVIDIA CUDA")
    shutil.copy(folder / "cuda-keyring_1.1-1_amd64.deb", folder / "cuda-keyring_1.1-1_all.deb")


@contextmanager
def bare_host(tmp_path, binds=None, root=None, name="gpu-01", device=H100):
    """A host with a mirror, and the GPU with that PCI ID, if any. Docker, once installed, gets an image."""
    if not (tmp_path / "debian13").exists():
        publish_cuda(tmp_path / "debian13/x86_64")
    binds = {"/srv/repository": debian_archive(), "/srv/mirror": tmp_path, **(binds or {})}
    covered = {"/proc/devices": gpu_container.DEVICES, "/proc/sys/vm/max_map_count": "65530\n"}
    with Container(name, binds=binds, root=root, covered=covered, cgroup_v2=True) as bare:
        gpu_container.plug_in(bare)
        bare.write("/usr/local/sbin/shutdown", SHUTDOWN, 0o755)
        bare.run("ln -sf /usr/local/sbin/shutdown /usr/sbin/shutdown")
        buses = gpu_container.SETUP.partition("rm /usr/sbin")[0]
        card = f"echo {device} >{CARD}/device\n" if device else f"rm -r {CARD}\n"
        bare.run(card)
        bare.write("/opt/gpus.sh", buses + card + (LOAD_DRIVER if device else ""))
        bare.write("/etc/systemd/system/gpus.service", BOOT_UNIT)
        bare.write("/etc/systemd/system/mirror.service", SERVICE.format("busybox httpd -f -p 8000 -h /srv/mirror"))
        shell = (base_root() / "usr/bin/busybox").read_bytes()
        smi = b"#!/bin/sh\nls /dev/nvidia[0-9]\n"  # it precedes the host's stand-in, which CDI mounts
        bare.write("/opt/image.tar", archive({"bin/sh": shell, "usr/local/bin/nvidia-smi": smi}))
        bare.write(
            "/etc/systemd/system/docker.service.d/image.conf",
            "[Service]\nExecStartPost=docker import /opt/image.tar localhost/gpus\n",
        )
        bare.run("systemctl enable gpus; systemctl enable --now mirror")
        yield bare


@pytest.fixture
def host(tmp_path):
    with bare_host(tmp_path) as bare:
        yield bare


class Project:
    """A directory with the README's inventory and the example. host_vars has the connections and the mirror."""

    def __init__(self, folder, host, *others, **environment):
        self.folder = folder
        self.host = host
        self.hosts = (host, *others)
        self.environment = {**ansible_environment(), "PYTHONUNBUFFERED": "1", **environment}
        source = {"repository": {"url": URL, "key": key("mirror"), "fingerprint": fingerprint("mirror")}}
        variables = {
            "cuda_mirror": MIRROR,
            "gpu_image": IMAGE,
            "bcd_converge_overrides": {"nvidia-driver": source, "container-toolkit": source},
            "bcd_maintenance_verify_gpus": False,  # the stand-in driver has no libcuda
            "bcd_maintenance_drain_timeout": 5,
            "bcd_maintenance_stable_time": 2,
        }
        (folder / "host_vars").mkdir(parents=True)
        for each in self.hosts:
            (folder / f"host_vars/{each.name}.json").write_text(json.dumps({**each.variables(), **variables}))
        names = "".join(f"    {each.name}:\n" for each in self.hosts)
        self.inventory = FILES["gpus.yml"].replace("    gpu-01:\n", names)
        (folder / "gpus.yml").write_text(self.inventory)
        shutil.copy(CHECKOUT / EXAMPLE, folder)

    def set_branch(self, branch):
        (self.folder / "gpus.yml").write_text(self.inventory.replace("branch: auto", f'branch: "{branch}"'))

    def output(self):
        return " ".join((self.folder / "log").read_text().split())

    @contextmanager
    def start(self, command):
        """Start a command, and kill it at the end if it still runs."""
        with (self.folder / "log").open("w") as log:
            streams = {"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            process = subprocess.Popen(command, cwd=self.folder, env=self.environment, process_group=0, **streams)
        try:
            yield process
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGINT)
                process.wait()
            print(*command, (self.folder / "log").read_text())

    def run(self, command, rc=0):
        with self.start(command) as process:
            assert run_with_reboots(lambda: process.wait(900), *self.hosts) == rc
        return self.output()


@pytest.fixture
def project(tmp_path, host):
    return Project(tmp_path / "project", host)


def boot_id(host):
    return host.read("/proc/sys/kernel/random/boot_id")


def snapshot(host):
    """Return the state that must not change on a host in service."""
    return {
        "boot": boot_id(host),
        "packages": host.run("dpkg-query --show; apt-mark showhold").stdout,
        "dockerd": unit_property(host, "docker", "InvocationID"),
        "runtime": host.run("docker info --format={{.DefaultRuntime}}").stdout,
        "containers": host.run("docker ps --quiet | xargs -r docker inspect --format={{.State.StartedAt}}").stdout,
    }


def start_training(host, *options):
    script = "echo 'while :; do sleep 1; done' >/train.sh; exec sh /train.sh"
    host.run("docker", "run", "--detach", "--name=train", "--network=none", *options, IMAGE, "sh", "-c", script)


def assert_serves(host, driver):
    assert_installed(host, driver)
    assert host.run("nvidia-smi --query-gpu=driver_version").stdout.strip() == driver.version
    [command] = commands("getting-started: Converge", "docker")
    assert host.run(*(IMAGE if word == "ubuntu" else word for word in command)).stdout == "/dev/nvidia0\n"
    assert unit_property(host, "nvidia-dcgm", "ActiveState") == "active"
    assert "install ok installed" in host.run("dpkg --status cuda-toolkit-13-2").stdout


def test_the_first_hour_ends_nothing(tmp_path, host, project):
    assert not host.exists("/usr/bin/docker")
    first_boot = boot_id(host)
    assert "/dev/nvidia0" in project.run(SET_UP)
    assert boot_id(host) == first_boot
    assert_serves(host, DRIVER)

    publish_cuda(tmp_path / "debian13/x86_64", (DRIVER, NEXT_BRANCH))
    project.set_branch("610")
    project.run(SET_UP)  # the GPU is idle
    assert boot_id(host) == first_boot
    assert_serves(host, NEXT_BRANCH)

    start_training(host, "--gpus=all")
    before = snapshot(host)
    project.set_branch("595")
    output = project.run(SET_UP)
    assert "in use: container train" in output
    assert ADVICE in output
    assert "Skipped (1)" in project.run(ROLLOUT, rc=2)
    assert snapshot(host) == before
    assert_serves(host, NEXT_BRANCH)


@pytest.mark.matrix
def test_a_preview_and_wrong_input_change_nothing(host, project):
    before = file_listing(host, "/etc", "/var/lib/dpkg")
    assert "changed: [gpu-01]" in project.run(PREVIEW)
    assert "pass -i gpus.yml" in project.run(["ansible-playbook", "-i", "gpu-01,", "gpu_server.yml"], rc=2)
    assert "Use --limit" in project.run([*SET_UP, "-e", "bcd_hosts=gpu-01"], rc=2)
    assert file_listing(host, "/etc", "/var/lib/dpkg") == before


@pytest.mark.matrix
def test_one_run_replaces_nouveau_and_a_second_changes_nothing(host, project):
    host.run(NOUVEAU)
    first_boot = boot_id(host)
    project.run(SET_UP)
    assert boot_id(host) != first_boot

    assert "changed=0" in project.run(SET_UP)
    host.run("apt-get --yes dist-upgrade")
    assert_serves(host, DRIVER)


@pytest.mark.matrix
def test_a_host_that_loads_nouveau_at_every_boot_is_rebooted_once(host, project):
    host.run(NOUVEAU)
    host.write("/opt/gpus.sh", host.read("/opt/gpus.sh").replace(LOAD_DRIVER, NOUVEAU))
    project.run(SET_UP, rc=2)
    second_boot = boot_id(host)
    assert "The last reboot did not help" in project.run(SET_UP, rc=2)
    assert boot_id(host) == second_boot


@pytest.mark.matrix
def test_a_run_that_is_interrupted_before_and_during_the_reboot_is_finished(host, project):
    host.run(NOUVEAU)
    with project.start(SET_UP):
        wait_until(lambda: "Assess the hosts" in project.output(), "the end of the first play", 600)

    start_training(host)
    before = snapshot(host)
    assert "in use: container train" in project.run(SET_UP)
    assert snapshot(host) == before
    host.run("docker rm --force train")

    with project.start(SET_UP):
        wait_until(lambda: host.exists(REBOOT_REQUEST), "the reboot", 200)
    host.reboot()
    second_boot = boot_id(host)
    project.run(SET_UP)
    assert boot_id(host) == second_boot
    assert_serves(host, DRIVER)
    assert "bcd.reboot" not in project.run(["ansible-playbook", "-i", "gpus.yml", "bettercompute.bcd.status"])


@pytest.mark.matrix
@pytest.mark.parametrize("task", ["Install Docker", "Add NVIDIA's repository"])
def test_a_locked_apt_is_waited_for(host, project, task):
    if task != "Install Docker":
        host.run("apt-get update && apt-get install --yes docker.io xz-utils")
    host.run("systemd-run", "--unit=updates", "python3", "-c", LOCK)
    with project.start(SET_UP) as process:
        wait_until(lambda: f"RETRYING: [gpu-01]: {task}" in project.output(), "a retry", 200)
        host.run("systemctl stop updates")
        assert process.wait(900) == 0
    assert_serves(host, DRIVER)


@pytest.mark.matrix
def test_a_copy_from_release_1_4_0_still_works(host, project):
    released = subprocess.check_output(["git", "show", f"2eac9325:{EXAMPLE}"], cwd=CHECKOUT)
    (project.folder / "gpu_server.yml").write_bytes(released)
    (project.folder / "hosts").write_text("gpu-01\n")
    host.run(NOUVEAU)
    project.run(["ansible-playbook", "-i", "hosts", "--become", "gpu_server.yml"])
    assert_serves(host, DRIVER)
    assert snapshot(host)["runtime"] == "nvidia\n"

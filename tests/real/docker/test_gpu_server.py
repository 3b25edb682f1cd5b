# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""docs/examples/gpu_server.yml, from a host without Docker to a container that lists its GPU.

apt installs Debian's real Docker. NVIDIA's packages, the image's nvidia-smi and nouveau are stand-ins.
"""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest

from tests.real import install
from tests.real.busybox import archive
from tests.real.container import CHECKOUT, SHUTDOWN, Container, base_root, run_with_reboots
from tests.real.nvidia.container_gpus import BOOT_UNIT
from tests.real.packages.mirror import fingerprint, key
from tests.real.systemd import gpu_container, nvidia_packages
from tests.real.systemd.apt_repository import File, Package, publish
from tests.real.systemd.driver_state import assert_installed
from tests.real.systemd.host_state import file_listing, unit_property
from tests.real.systemd.nvidia_packages import MODULES, OPEN, Contents, Driver
from tests.real.systemd.playbooks import Login

pytestmark = pytest.mark.matrix
EXAMPLE = CHECKOUT / "docs/examples/gpu_server.yml"
DRIVER, NEXT_BRANCH = Driver("595.58.03", OPEN), Driver("610.43.02", OPEN)
MIRROR = "http://127.0.0.1:8000"  # in the host's own network namespace
URL = f"{MIRROR}/debian13/x86_64/"
SERVICE = "[Service]\nExecStart={}\n[Install]\nWantedBy=multi-user.target\n"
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


def publish_cuda(folder):
    """Write NVIDIA's repository for Debian 13. It is not signed; test_vendor_guides.py has one that is."""
    modules = {it: {name: gpu_container._module_file(name, it) for name in MODULES} for it in (DRIVER, NEXT_BRANCH)}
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
        Package("datacenter-gpu-manager-4-cuda13", "4.5.2-1", (dcgm,)),
    ]
    publish(packages, folder, "NVIDIA CUDA")
    shutil.copy(folder / "cuda-keyring_1.1-1_amd64.deb", folder / "cuda-keyring_1.1-1_all.deb")


@pytest.fixture
def host(tmp_path):
    """A host with a GPU and a mirror. Docker, once it is installed, gets an image instead of a registry."""
    publish_cuda(tmp_path / "debian13/x86_64")
    binds = {"/srv/repository": debian_archive(), "/srv/mirror": tmp_path}
    with Container(binds=binds, covered={"/proc/devices": gpu_container.DEVICES}, cgroup_v2=True) as bare:
        gpu_container.plug_in(bare)
        bare.write("/usr/local/sbin/shutdown", SHUTDOWN, 0o755)
        bare.run("ln -sf /usr/local/sbin/shutdown /usr/sbin/shutdown")
        buses = gpu_container.SETUP.partition("rm /usr/sbin")[0]
        bare.write("/opt/gpus.sh", f"{buses}modprobe nvidia; modprobe nvidia-uvm; nvidia-modprobe -u -m -c 0 -c 255\n")
        bare.write("/etc/systemd/system/gpus.service", BOOT_UNIT)
        bare.write("/etc/systemd/system/mirror.service", SERVICE.format("busybox httpd -f -p 8000 -h /srv/mirror"))
        shell = (base_root() / "usr/bin/busybox").read_bytes()
        bare.write("/opt/image.tar", archive({"bin/sh": shell, "bin/nvidia-smi": b"#!/bin/sh\nls /dev/nvidia[0-9]\n"}))
        bare.write(
            "/etc/systemd/system/docker.service.d/image.conf",
            "[Service]\nExecStartPost=docker import /opt/image.tar localhost/gpus\n",
        )
        bare.run("systemctl enable gpus; systemctl enable --now mirror")
        yield bare


def play(host, *options, **variables):
    source = {"repository": {"url": URL, "key": key("mirror"), "fingerprint": fingerprint("mirror")}}
    variables |= {
        "cuda_mirror": MIRROR,
        "gpu_image": "localhost/gpus",
        "bcd_converge_overrides": {"nvidia-driver": source, "container-toolkit": source},
    }
    run = run_with_reboots(lambda: Login(host).play(EXAMPLE, *options, **variables), host)
    assert run.rc == 0, (run.messages, run.tasks[-1])
    return run


def boot_id(host):
    return host.read("/proc/sys/kernel/random/boot_id")


def test_a_preview_of_a_bare_host_changes_nothing(host):
    before = file_listing(host, "/etc", "/var/lib/dpkg")
    assert "nvidia-driver" in play(host, "--check").steps
    assert file_listing(host, "/etc", "/var/lib/dpkg") == before


@pytest.mark.parametrize("has_nouveau", [False, True], ids=["no driver", "nouveau"])
def test_one_run_sets_the_server_up_and_a_second_changes_nothing(host, has_nouveau):
    assert not host.exists("/usr/bin/docker")
    variables = {}
    if has_nouveau:
        host.run(NOUVEAU)
        variables["bcd_maintenance_verify_gpus"] = False  # the stand-in driver has no libcuda
    first_boot = boot_id(host)

    run = play(host, **variables)

    assert run.tasks[-1]["result"]["gpus.stdout_lines"] == ["/dev/nvidia0"]
    assert (boot_id(host) != first_boot) is has_nouveau
    assert host.run("docker info --format={{.DefaultRuntime}}").stdout == "nvidia\n"
    assert unit_property(host, "nvidia-dcgm", "ActiveState") == "active"
    assert "install ok installed" in host.run("dpkg --status cuda-toolkit-13-2").stdout

    assert [task for task in play(host).tasks if task["result"].get("changed")] == []
    host.run("apt-get --yes dist-upgrade")
    assert_installed(host, DRIVER)

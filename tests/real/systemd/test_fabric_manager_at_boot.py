# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The repair at boot with real systemd and apt, and a Fabric Manager whose scripts stop and start its service."""

from __future__ import annotations

import pytest

from tests.real.container import Container
from tests.real.systemd.apt_repository import File, Package, publish
from tests.real.systemd.gpu_container import DEVICES, SETUP, repositories
from tests.real.systemd.host_state import unit_property
from tests.real.systemd.nvidia_packages import LIBRARIES, PROGRAMS
from tests.real.systemd.playbooks import Login

pytestmark = pytest.mark.matrix
OLD, NEW = "580.95.05", "580.105.08"
NAME, REPAIR = "nvidia-fabricmanager", "bcd-fabric-manager"
SWITCH = """
mkdir -p /sys/bus/pci/devices/0000:05:00.0; cd /sys/bus/pci/devices/0000:05:00.0
echo 0x10de >vendor; echo 0x22a3 >device; echo 0x068000 >class
"""
INSTALL = "[Install]\nWantedBy=multi-user.target\n"


def fabric_manager(version):
    unit = f"[Service]\nExecStartPre=test -e {LIBRARIES}/libnvidia-ml.so.{version}\nExecStart=sleep infinity\n{INSTALL}"
    scripts = {
        "postinst": f"#!/bin/sh -e\nsystemctl daemon-reload\nsystemctl start {NAME}\n",
        "prerm": f"#!/bin/sh -e\nsystemctl stop {NAME}\nsystemctl disable {NAME}\n",
    }
    files = (File(f"/usr/lib/systemd/system/{NAME}.service", unit.encode()),)
    return Package(NAME, f"{version}-1", files, scripts=scripts)


@pytest.fixture
def host(tmp_path):
    publish([fabric_manager(OLD), fabric_manager(NEW)], tmp_path / "fabric", "NVIDIA")
    binds = {"/srv/driver": repositories() / "nvidia", "/srv/fabric": tmp_path / "fabric"}
    with Container(binds=binds, covered={"/proc/devices": DEVICES}) as host:
        host.run(SETUP + SWITCH)
        host.write("/usr/sbin/modprobe", (PROGRAMS / "modprobe").read_text(), mode=0o755)
        host.write("/etc/apt/sources.list", "".join(f"deb [trusted=yes] file:{path} ./\n" for path in binds))
        host.write("/root/bus", f"mount -t tmpfs tmpfs /sys/bus{SWITCH}")
        bus = f"[Unit]\nBefore={REPAIR}.service\n[Service]\nType=oneshot\nExecStart=sh -e /root/bus\n{INSTALL}"
        host.write("/etc/systemd/system/bus.service", bus)
        host.write("/etc/systemd/system/docker.service", f"[Service]\nExecStart=sleep infinity\n{INSTALL}")
        host.run("systemctl enable bus docker")
        yield host


def update_driver(host):
    Login(host).converge({"nvidia-driver": {"version": OLD}})
    run = Login(host).converge({"nvidia-driver": {"branch": "580", "hold": False}, "fabric-manager": {}})
    assert host.exists(f"/etc/systemd/system/{REPAIR}.service"), run.messages
    host.run("apt-get --yes dist-upgrade")


def test_a_boot_continues_without_the_mirror_and_the_repair_follows_its_return(host, tmp_path):
    update_driver(host)
    [archive] = (tmp_path / "fabric").rglob(f"*{NEW}*")
    hidden = archive.rename(tmp_path / "hidden")
    host.reboot()
    assert [unit_property(host, name, "ActiveState") for name in (REPAIR, NAME)] == ["failed", "failed"]
    assert unit_property(host, "docker", "ActiveState") == "active"
    assert host.run("apt-mark showhold").stdout.split() == [NAME]

    hidden.rename(archive)
    host.run(f"timeout 100 sh -c 'until systemctl is-active --quiet {NAME}; do sleep 1; done'")
    assert unit_property(host, REPAIR, "ActiveState") == "active"
    assert host.run("apt-mark showhold").stdout.split() == [NAME]


def test_only_the_first_boot_after_an_update_installs(host):
    update_driver(host)
    for has_work in (True, False):
        host.reboot()
        log = host.run(f"journalctl _SYSTEMD_INVOCATION_ID={unit_property(host, REPAIR, 'InvocationID')}").stdout
        assert {unit_property(host, name, "ActiveState") for name in (REPAIR, NAME, "docker")} == {"active"}, log
        assert ("Install" in log) == has_work
        assert host.run("apt-mark showhold").stdout.split() == [NAME]

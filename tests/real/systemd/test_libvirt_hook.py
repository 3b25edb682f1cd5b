# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The libvirt hook under Debian's libvirtd, which starts real QEMU guests without a disk.

The container's PCI bus is a tmpfs with two GPUs, and no guest can really get one. So a start that the hook allows fails
later, with libvirt's own error.
"""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.assignment import Device, Limits
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.record import HOLD_FILES
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.state import Held
from tests.real.container import Container, root_with
from tests.real.systemd.playbooks import Login

PACKAGES = ("libvirt-daemon", "libvirt-daemon-driver-qemu", "libvirt-daemon-log", "libvirt-clients", "qemu-system-x86")
UUID = "GPU-10de2330-0000-4000-8000-000000000017"
HOLD = "/var/lib/bcd-hostconfig/holds/job.json"
RELEASES = "/var/lib/bcd-hostconfig/releasing.json"
SETUP = """
useradd --system --user-group libvirt-qemu
for folder in /proc/driver /sys/bus; do mount -t tmpfs -o mode=755 tmpfs $folder; done
for bus in 17 28; do
    mkdir -p /sys/bus/pci/devices/0bcd:$bus:00.0 /proc/driver/nvidia/gpus/0bcd:$bus:00.0
    cd /sys/bus/pci/devices/0bcd:$bus:00.0
    echo 0x10de >vendor; echo 0x2330 >device; echo 0x030200 >class; touch config; ln -s ../../drivers/nvidia driver
    echo "GPU UUID: GPU-10de2330-0000-4000-8000-0000000000$bus" >/proc/driver/nvidia/gpus/0bcd:$bus:00.0/information
done
printf '%s\\n' 'cgroup_controllers = []' 'namespaces = []' 'security_driver = "none"' >>/etc/libvirt/qemu.conf
"""
OWN_HOOK = '#!/bin/sh\necho "$1 $2" >>/run/own-hook\n'
ALLOWED = "host doesn't support passthrough of host PCI devices"  # the check that follows the hooks
DOMAIN = """<domain type='qemu'><name>{name}</name><memory unit='MiB'>16</memory>
<os><type arch='x86_64' machine='pc'>hvm</type></os><devices>{device}</devices></domain>"""
GPU = """<hostdev mode='subsystem' type='pci' managed='no'>
<source><address domain='0xbcd' bus='{bus}' slot='0' function='0'/></source></hostdev>"""


@pytest.fixture(scope="module")
def host():
    with Container(root=root_with("libvirt", *PACKAGES)) as started:
        started.run(SETUP)
        started.run("systemctl restart libvirtd; virsh list")  # it starts without any hook, and is not restarted again
        started.write("/etc/libvirt/hooks/qemu.d/own", OWN_HOOK, mode=0o755)
        task = {"bettercompute.bcd.vfio": {"libvirt_hook": True}}
        play = {"hosts": "all", "gather_facts": False, "roles": ["bettercompute.bcd.bcd_program"], "tasks": [task]}
        run = Login(started).play([play])
        assert run.rc == 0, run.messages
        for name, device in (("plain", ""), ("first", GPU.format(bus=23)), ("second", GPU.format(bus="0x28"))):
            started.run("virsh define /dev/stdin", stdin=DOMAIN.format(name=name, device=device))
        yield started


def start_error(host, name):
    return host.run("virsh", "start", name, check=False).stderr


@pytest.mark.parametrize(
    ("path", "record"),
    [(HOLD, {"devices": [UUID]}), (RELEASES, {"version": 1, "releases": {"job": {"devices": [f"{UUID}/gi1/ci0"]}}})],
)
def test_only_the_start_on_the_claimed_gpu_is_refused(host, path, record):
    host.write(path, json.dumps(record))
    assert f"GPU 0bcd:17:00.0 is not free for a virtual machine: allocation job holds {UUID}" in start_error(
        host, "first"
    )
    assert ALLOWED in start_error(host, "second")
    host.run("virsh start plain; virsh destroy plain")
    assert "plain started" in host.read("/run/own-hook")
    host.run("rm", path)
    assert ALLOWED in start_error(host, "first")


def test_a_guest_without_a_gpu_is_refused_memory_that_a_hold_has_booked(host):
    total = 1024 * int(host.read("/proc/meminfo").split()[1])
    host.write(
        HOLD, HOLD_FILES.render(Held("job", (Device(UUID, "gpu"),), limits=Limits(memory_bytes=total))), mode=0o600
    )
    assert "ResourcesExhausted: 273 MiB of memory needed, 0 MiB left" in start_error(host, "plain")  # 16 + 16/32 + 256
    host.run("rm", HOLD)


def test_a_missing_program_blocks_no_guest(host):
    host.write(HOLD, json.dumps({"devices": [UUID]}))
    host.run("rm /usr/local/sbin/bcd")
    assert ALLOWED in start_error(host, "first")

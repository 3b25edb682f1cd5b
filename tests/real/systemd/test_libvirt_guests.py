# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The playbook patch on a host with Debian's real libvirt and a QEMU guest, which has no operating system."""

from __future__ import annotations

import re

import pytest

from tests.real.container import SHUTDOWN, Container, root_with, run_with_reboots
from tests.real.systemd.playbooks import Login
from tests.real.systemd.test_libvirt_hook import DOMAIN, PACKAGES, SETUP
from tests.real.systemd.test_system_update import publish

pytestmark = pytest.mark.matrix
SERVER = {"bcd_maintenance_servers": ["router"]}


@pytest.fixture
def host():
    with Container(root=root_with("libvirt", *PACKAGES)) as started:
        started.run(SETUP + "cd /; umount /proc/driver /sys/bus")
        started.write("/usr/local/sbin/shutdown", SHUTDOWN, 0o755)
        started.run("ln -sf /usr/local/sbin/shutdown /usr/sbin/shutdown")
        started.write("/etc/default/libvirt-guests", "SHUTDOWN_TIMEOUT=1\n")
        started.run("systemctl enable libvirtd libvirt-guests; systemctl restart libvirtd libvirt-guests")
        started.run("virsh define /dev/stdin; virsh start router", stdin=DOMAIN.format(name="router", device=""))
        yield started


def patch(host, rc=0, **variables):
    run = run_with_reboots(lambda: Login(host).play("patch", bcd_maintenance_stable_time=1, **variables), host)
    assert run.rc == rc, run.messages
    return run.messages


def test_libvirt_shuts_a_guest_down_and_does_not_start_it_without_autostart(host):
    host.reboot()
    assert "Starting shutdown on guest: router" in host.run("journalctl --unit libvirt-guests").stdout
    assert host.run("virsh domstate router").stdout.strip() == "shut off"


def test_the_printed_advice_ends_with_a_patched_host_and_a_running_guest(host):
    publish(host, "agent", 1)
    host.run("touch /run/reboot-required")

    assert '["router"]' in patch(host, rc=2)
    host.run(re.search(r"virsh autostart \w+", patch(host, rc=2, **SERVER))[0])
    assert host.exists("/run/reboot-required")

    patch(host, **SERVER)
    assert not host.exists("/run/reboot-required")
    assert host.run("virsh domstate router").stdout.strip() == "running"

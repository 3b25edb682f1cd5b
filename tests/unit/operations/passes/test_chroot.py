# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A run without `target: image` stops in a chroot that can change the builder's kernel, and nowhere else."""

from __future__ import annotations

from contextlib import nullcontext

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import session
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SingleUnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import section_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.single_unit import unit_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.unit.fakes.fake_host import BOOT_ID, FakeHost

SWAPPINESS = "/proc/sys/vm/swappiness"
UNITS = {"sysctl": {"vm.swappiness": 10}}

DISK = "25 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw\n"
LOOP = "90 25 7:0 / / rw,relatime - ext4 /dev/loop0 rw\n"
SUBFOLDER = "90 25 8:1 /srv/image / rw,relatime - ext4 /dev/sda1 rw\n"
OVERLAY = "90 60 0:51 / / rw,relatime - overlay overlay rw,lowerdir=/a\n"
LXC = "90 60 8:1 /var/lib/lxc/gpu/rootfs / rw,relatime - ext4 /dev/sda1 rw\n"
PROC = "91 90 0:22 / /proc rw,nosuid - proc proc rw\n"
SYS = "92 90 0:23 / /sys rw,nosuid - sysfs sysfs rw\n"
READ_ONLY_SYSCTLS = "93 91 0:22 /sys /proc/sys ro,nosuid - proc proc rw\n"
READ_ONLY_SYS = "92 90 0:23 / /sys ro,nosuid - sysfs sysfs rw\n"
HOSTNAME = "94 90 8:1 /var/lib/docker/containers/1f/hostname /etc/hostname rw - ext4 /dev/sda1 rw\n"


@pytest.fixture
def enter(monkeypatch):
    def open_machine(files):
        host = FakeHost(files)
        if SWAPPINESS not in files:  # /proc is not mounted
            del host.files[BOOT_ID]
        host.programs["uname"] = lambda *_: Answer(0, "6.8.0-45-generic\n")
        monkeypatch.setattr(machine, "open_machine", lambda: host)
        monkeypatch.setattr(session, "host_lock", lambda *_: nullcontext())
        return host

    return open_machine


def mounted(own, of_init=DISK):
    return {"/proc/self/mountinfo": own, "/proc/1/mountinfo": of_init, SWAPPINESS: "60\n"}


@pytest.mark.parametrize(
    "files",
    [
        pytest.param(mounted(PROC + SYS), id="a folder"),
        pytest.param(mounted(LOOP + PROC), id="a disk image"),
        pytest.param(mounted(SUBFOLDER + PROC), id="a bind mount"),
        pytest.param(mounted(PROC, of_init=PROC), id="with its own pids"),
        pytest.param({**mounted(PROC, of_init=OVERLAY), "/.dockerenv": ""}, id="inside a container"),
        pytest.param(mounted(LOOP + PROC + READ_ONLY_SYSCTLS + SYS), id="only /sys is writable"),
        pytest.param({"/sys/kernel/mm/transparent_hugepage/enabled": "[never]\n"}, id="only /sys is mounted"),
        pytest.param({"/lib/modules/6.8.0-45-generic/modules.dep": ""}, id="with the builder's modules"),
    ],
)
def test_a_chroot_is_refused_before_any_change_and_the_advice_works(enter, files):
    host = enter(files)
    section = section_result({"units": UNITS}, False)
    module = unit_result("sysctl", registry.unit, SingleUnitRequest(UNITS["sysctl"]), False)
    for result in (section, module):
        assert "This is a chroot" in result["msg"]
        assert result["msg"].count("target: image") == 2  # the option, and the role's variable
    assert not host.exists("/etc/sysctl.d/90-bcd.conf")

    assert "msg" not in section_result({"units": UNITS, "target": "image"}, False)
    assert "vm.swappiness = 10" in host.text("/etc/sysctl.d/90-bcd.conf")
    assert {path: host.text(path) for path in files} == files


def test_check_mode_passes_in_a_chroot(enter):
    enter(mounted(PROC + SYS))
    result = section_result({"units": UNITS}, True)
    assert "msg" not in result
    assert result["changed"]


@pytest.mark.parametrize(
    "files",
    [
        pytest.param(mounted(DISK + PROC + SYS), id="a host, or a pod that is chrooted to it"),
        pytest.param(mounted(OVERLAY + PROC + SYS, of_init=OVERLAY), id="a privileged container"),
        pytest.param(mounted(OVERLAY + PROC + SYS + HOSTNAME), id="a container with the host's pids"),
        pytest.param(mounted(LXC + PROC + SYS, of_init=LXC), id="LXC"),
        pytest.param(mounted(LOOP + PROC + READ_ONLY_SYSCTLS + READ_ONLY_SYS), id="a read-only kernel"),
        pytest.param({SWAPPINESS: "60\n"}, id="a simulated host"),
    ],
)
def test_other_roots_converge(enter, files):
    host = enter(files)
    assert "msg" not in section_result({"units": UNITS}, False)
    assert host.text(SWAPPINESS).strip() == "10"


def test_a_chroot_that_reaches_no_kernel_is_not_refused(enter):
    enter({"/lib/modules/6.1.0-25-amd64/modules.dep": ""})
    assert "msg" not in section_result({"units": {"sysctl": {}}}, False)

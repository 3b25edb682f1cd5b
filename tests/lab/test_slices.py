# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The limits of a hold in a real systemd slice on cgroup v2. The tests depend on each other, in their order."""

from __future__ import annotations

import pytest

from tests.real.systemd.host_state import unit_property

GPU = "GPU-10de2330-0000-4000-8000-000000011700"  # see information_show in labvm/driver/nvidia.c
PAGE, MIB, GIB = 4096, 1024**2, 1024**3
LIMITS = {"cpus": "0-1", "mems": "1", "cpu_millis": 1501, "memory_bytes": GIB, "hugepages_2mi": 8}
# The CPU quota is rounded up to whole percents. The soft memory limit is 90 % of the hard one, in whole pages.
CGROUP_FILES = {
    "cpuset.cpus": "0-1",
    "cpuset.mems": "1",
    "cpu.max": "151000 100000",
    "memory.max": str(GIB),
    "memory.high": str(GIB * 9 // 10 // PAGE * PAGE),
    "hugetlb.2MB.max": str(8 * 2 * MIB),
}


def assignments(name):
    return [{"allocation_id": name, "binding": "BINDING_HOLD", "devices": [{"id": GPU}], "limits": LIMITS}]


def slice_name(name):
    return f"bcd-alloc-{name}.slice"


def cgroup(name):
    return f"/sys/fs/cgroup/bcd.slice/bcd-alloc.slice/{slice_name(name)}"


def limits(guest, name):
    shown = guest.run("cat", *(f"{cgroup(name)}/{file}" for file in CGROUP_FILES)).stdout
    return dict(zip(CGROUP_FILES, shown.splitlines()))


def test_a_workload_in_the_slice_has_the_limits(guest, bcd, converged):
    assert bcd.hold(assignments("first"))["bound"] == ["first"]
    assert limits(guest, "first") == CGROUP_FILES
    guest.run("systemd-run", "--unit=workload", f"--slice={slice_name('first')}", "--service-type=exec", "sleep", "inf")
    status = guest.read(f"/proc/{unit_property(guest, 'workload', 'MainPID')}/status")
    assert "Mems_allowed_list:\t1\n" in status


@pytest.mark.matrix
def test_a_workload_that_outlives_its_hold_keeps_its_limits(guest, bcd, converged):
    result = bcd.hold(assignments("second"))
    assert result["released"] == ["first"]
    assert result["bound"] == ["second"]
    assert unit_property(guest, "workload", "ActiveState") == "active"
    assert limits(guest, "first") == limits(guest, "second") == CGROUP_FILES


@pytest.mark.matrix
def test_lifted_limits_are_restored_and_an_empty_slice_is_removed(guest, bcd, converged):
    guest.run(
        f"systemctl stop workload; echo max >{cgroup('second')}/hugetlb.2MB.max; "
        f"systemctl set-property --runtime {slice_name('second')} MemoryMax=infinity AllowedCPUs="
    )
    assert limits(guest, "second")["memory.max"] == "max"
    assert bcd.hold(assignments("second"))["kept"] == ["second"]
    assert limits(guest, "second") == CGROUP_FILES
    assert not guest.exists(cgroup("first"))
    assert not guest.exists(f"/run/systemd/system.control/{slice_name('first')}.d")


@pytest.mark.matrix
def test_the_slice_is_restored_after_a_reboot(guest, bcd, rebooted):
    assert limits(guest, "second") == CGROUP_FILES  # before any pass
    assert bcd.hold(assignments("second"))["kept"] == ["second"]
    assert limits(guest, "second") == CGROUP_FILES

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Modules, kernel parameters, huge pages and boot arguments, read back from a real kernel and GRUB."""

from __future__ import annotations

import json

import pytest

from tests.lab.kernel_settings import ARGUMENTS, BRIDGE, LOAD_FILE, MOUNT_UNIT, PAGES_1G, PAGES_2M, POOL, vendor
from tests.lab.labvm import recipe
from tests.real.systemd.host_state import STATE, managed_lines, unit_property

UNITS = ("kernel-modules", "sysctl", "hugepages", "cpu", "iommu", "kernel-arguments")
KIB_2M, KIB_1G = 2048, 1048576


def boot_arguments(guest):
    return {
        "hugepages": "hugepagesz=1G hugepages=2",
        "cpu": "isolcpus=managed_irq,domain,2-3 nohz_full=2-3 rcu_nocbs=2-3",
        "iommu": f"{vendor(guest)}_iommu=on iommu=pt",
    }


def menu_entries(guest):
    return guest.run(r"grep -E '^\s*linux\s' /boot/grub/grub.cfg").stdout.splitlines()


def pools(guest, size):
    return [int(guest.read(POOL.format(node, size))) for node in (0, 1)]


def loaded_modules(guest):
    return {line.split()[0] for line in guest.read("/proc/modules").splitlines()}


def assert_live_settings(guest):
    """Assert everything that needs no reboot."""
    kvm = f"kvm_{vendor(guest)}"
    assert {kvm, "vhost_net", "tun", "br_netfilter"} <= loaded_modules(guest)
    assert managed_lines(guest, LOAD_FILE) == ["br_netfilter", kvm, "tun", "vhost_net"]
    assert guest.read(f"/sys/module/{kvm}/parameters/nested").strip() in {"1", "Y"}
    assert guest.run("sysctl", "--values", BRIDGE).stdout == "0\n"
    assert pools(guest, KIB_2M) == [PAGES_2M, PAGES_2M]
    [mount] = (line.split() for line in guest.read("/proc/mounts").splitlines() if " /dev/hugepages1G " in line)
    assert mount[2] == "hugetlbfs"
    assert "pagesize=1024M" in mount[3].split(",")
    for unit in ("dev-hugepages1G.mount", "bcd-hugepages.service"):
        assert unit_property(guest, unit, "UnitFileState") == "enabled"
        assert unit_property(guest, unit, "NeedDaemonReload") == "no"


def test_one_pass_applies_all_that_needs_no_reboot(guest, converged):
    assert_live_settings(guest)
    assert json.loads(guest.read(f"{STATE}/owed.json"))["units"] == {}


def test_the_rest_is_in_the_boot_menu_and_waits_for_a_reboot(guest, converged):
    assert converged.state == "PROGRESSING"
    assert {unit: list(waits) for unit, waits in converged.pending.items()} == {
        "hugepages": ["RebootRequired"],
        "cpu": ["RebootRequired"],
        "kernel-arguments": ["RebootRequired"],
    }
    assert pools(guest, KIB_1G) == [0, 0]
    for arguments in boot_arguments(guest).values():
        assert {entry.count(arguments) for entry in menu_entries(guest)} == {1}


def test_the_boot_alone_restores_every_setting(guest, rebooted):
    assert_live_settings(guest)
    assert pools(guest, KIB_1G) == [PAGES_1G, PAGES_1G]
    for arguments in boot_arguments(guest).values():
        assert guest.read("/proc/cmdline").count(arguments) == 1
    assert guest.run("cd /sys/devices/system/cpu; cat isolated nohz_full").stdout.split() == ["2-3", "2-3"]
    assert guest.run("ls /sys/kernel/iommu_groups").stdout


def test_a_repeated_key_and_a_semicolon_reach_the_kernel(guest, rebooted):
    line = guest.read("/proc/cmdline").strip()
    assert recipe.KERNEL_ARGUMENTS in line
    assert line.endswith(" ".join(ARGUMENTS))
    assert guest.read("/proc/sys/kernel/numa_balancing") == "0\n"


@pytest.mark.matrix
def test_drift_is_repaired_and_the_other_units_are_left_alone(guest, repaired):
    states = {unit["unit"]: unit["state"] for unit in repaired.result["units"] if unit["unit"] != "vfio"}
    assert set(states.values()) == {"converged"}, repaired.messages
    assert repaired.steps.keys() & set(UNITS) == {"kernel-modules", "sysctl", "hugepages"}
    assert_live_settings(guest)
    assert "local edit\n" not in guest.read(MOUNT_UNIT)


@pytest.mark.matrix
def test_removed_units_leave_no_files_or_boot_arguments(guest, removed):
    assert removed.result["unconverged"] == ["kernel-arguments"], removed.messages
    assert "does not support GPU" in removed.messages
    assert list(removed.pending["kernel-arguments"]) == ["RebootRequired"]
    assert pools(guest, KIB_2M) == [0, 0]
    assert pools(guest, KIB_1G) == [0, 0]
    assert "/dev/hugepages1G" not in guest.read("/proc/mounts")
    names = "-name bcd.conf -o -name 90-bcd.conf -o -name '90-bcd-*.cfg' -o -name '*hugepages*'"
    assert guest.run(f"find /etc {names}").stdout == ""
    assert {entry.partition(" ro ")[2].strip() for entry in menu_entries(guest)} == {recipe.KERNEL_ARGUMENTS}
    assert guest.read("/etc/default/grub") == recipe.GRUB_DEFAULTS
    assert {"vhost_net", "tun"} <= loaded_modules(guest)  # until the next boot

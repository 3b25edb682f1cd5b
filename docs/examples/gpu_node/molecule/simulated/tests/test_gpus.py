# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The role's settings are in force, also after a reboot."""

from __future__ import annotations


def test_the_driver_runs(host):
    versions = host.check_output("nvidia-smi --query-gpu=driver_version --format=csv,noheader").splitlines()
    assert [version.split(".")[0] for version in versions] == ["580", "580"]


def test_fabric_manager_runs(host):
    package = host.package("nvidia-fabricmanager-580")  # on Rocky Linux: nvidia-fabricmanager
    assert package.is_installed
    assert package.version.startswith("580.")
    assert host.service("nvidia-fabricmanager").is_running
    assert host.service("nvidia-fabricmanager").is_enabled


def test_the_kernel_modules_are_loaded_at_boot(host):
    file = host.file("/etc/modules-load.d/bcd.conf")
    assert file.mode == 0o644
    assert file.contains("^br_netfilter$")


def test_both_gpus_have_seven_mig_devices(host):
    assert host.check_output("nvidia-smi -L").count("MIG 1g.10gb") == 14


def test_the_settings_are_in_force_after_a_reboot(host):
    host.check_output("reboot")
    assert "numa_balancing=disable" in host.file("/proc/cmdline").content_string.split()
    assert host.sysctl("vm.swappiness") == 10
    assert host.check_output("nvidia-smi -L").count("MIG 1g.10gb") == 14

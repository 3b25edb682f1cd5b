# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The role's settings are in force, also after a reboot."""

from __future__ import annotations


def test_the_driver_runs(host):
    versions = host.check_output("nvidia-smi --query-gpu=driver_version --format=csv,noheader").splitlines()
    assert [version.split(".")[0] for version in versions] == ["580", "580"]


def test_fabric_manager_runs(host):
    assert host.check_output("systemctl is-active nvidia-fabricmanager") == "active"


def test_both_gpus_have_seven_mig_devices(host):
    assert host.check_output("nvidia-smi -L").count("MIG 1g.10gb") == 14


def test_the_settings_are_in_force_after_a_reboot(host):
    host.check_output("reboot")
    assert "numa_balancing=disable" in host.check_output("cat /proc/cmdline").split()
    assert host.check_output("sysctl -n vm.swappiness") == "10"
    assert host.check_output("nvidia-smi -L").count("MIG 1g.10gb") == 14

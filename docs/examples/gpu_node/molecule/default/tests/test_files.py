# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The role writes the files that a boot would read."""

from __future__ import annotations

testinfra_hosts = ["docker://molecule-gpu-node"]


def test_the_modules_load_at_boot(host):
    lines = host.file("/etc/modules-load.d/bcd.conf").content_string.splitlines()
    assert "overlay" in lines
    assert "br_netfilter" in lines


def test_swappiness_is_set_at_boot(host):
    assert "vm.swappiness = 10" in host.file("/etc/sysctl.d/90-bcd.conf").content_string.splitlines()

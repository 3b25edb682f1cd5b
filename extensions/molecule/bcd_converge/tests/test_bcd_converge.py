# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The kernel has the values, now and after a boot."""

from __future__ import annotations


def read_values(host):
    return host.sysctl("net.ipv4.tcp_fin_timeout"), host.sysctl("net.ipv4.ip_local_port_range").split()


def test_systemd_sysctl_restores_the_values_from_the_drop_in(host):
    assert read_values(host) == (7, ["20000", "50000"])
    host.check_output("sysctl --write net.ipv4.tcp_fin_timeout=60 net.ipv4.ip_local_port_range='32768 60999'")
    host.check_output("systemctl restart systemd-sysctl.service")
    assert read_values(host) == (7, ["20000", "50000"])

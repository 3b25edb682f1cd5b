# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The helper serves members of the group bcd from a sandbox."""

from __future__ import annotations


def test_the_socket_listens(host):
    assert host.service("bcd-helper.socket").is_enabled
    assert host.service("bcd-helper.socket").is_running
    assert host.check_output("systemd-analyze verify bcd-helper.socket bcd-helper.service 2>&1") == ""
    socket = host.file("/run/bcd/helper.sock")
    assert socket.is_socket is True
    assert socket.mode == 0o660
    assert socket.user == "root"
    assert socket.group == "bcd"


def test_the_change_of_a_member_reached_the_kernel(host):
    assert host.sysctl("net.ipv4.tcp_fin_timeout") == 7


def test_the_service_has_a_sandbox(host):
    # A service without any sandbox has an exposure of 96.
    host.check_output("systemd-analyze security --threshold=69 bcd-helper.service")

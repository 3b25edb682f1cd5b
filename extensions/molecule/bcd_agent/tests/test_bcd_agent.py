# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The agent's timer runs, and its service repairs drift."""

from __future__ import annotations


def test_the_timer_runs(host):
    assert host.service("bcd-agent.timer").is_enabled
    assert host.service("bcd-agent.timer").is_running
    assert host.check_output("systemd-analyze verify bcd-agent.timer bcd-agent.service 2>&1") == ""


def test_the_service_repairs_drift(host):
    host.check_output("systemctl stop bcd-agent.timer bcd-agent.service")
    host.check_output("sysctl --write net.ipv4.tcp_fin_timeout=60")
    host.check_output("systemctl start --wait bcd-agent.service")
    assert host.sysctl("net.ipv4.tcp_fin_timeout") == 7
    host.check_output("systemctl start bcd-agent.timer")

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The device plugin's service runs without a kubelet."""

from __future__ import annotations

from tests.real.container import wait_until


def test_the_service_runs_and_reports(host):
    wait_until(lambda: host.file("/run/bcd-device-plugin/status.json").exists, "the plugin's status")
    assert host.service("bcd-device-plugin.service").is_enabled
    assert host.service("bcd-device-plugin.service").is_running
    assert host.check_output("systemd-analyze verify bcd-device-plugin.service 2>&1") == ""

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Removing the helper leaves nothing behind."""

from __future__ import annotations


def test_no_units_or_files_remain(host):
    assert host.check_output("systemctl list-units --all --no-legend 'bcd-*'") == ""
    assert host.check_output("find /etc/systemd /run/bcd -name '*helper*'") == ""

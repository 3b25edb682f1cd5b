# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Durations, and messages that name what the user typed."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.duration import parse_seconds
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.option_names import rename_options
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.text import join_reboot_reasons

NAMES = {name: f"bcd_x_{name}" for name in ("force_leave", "max_disruption", "allowed_clusters", "proxy", "only")}


@pytest.mark.parametrize(
    ("given", "seconds"),
    [(0, 0), ("600", 600), (600.0, 600), ("90s", 90), ("10m", 600), (" 10 Min ", 600), ("1h 30m", 5400), ("0.1h", 360)],
)
def test_a_duration_is_read_as_seconds(given, seconds):
    assert parse_seconds(given, "timeout") == seconds


@pytest.mark.parametrize("given", ["", None, True, -1, "-5m", "10ms", "m", "1h30", "1.5", "1 month", "99999999d", [1]])
def test_anything_else_is_refused_by_name(given):
    with pytest.raises(ValueError, match=r"^Invalid timeout "):
        parse_seconds(given, "timeout")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Run again with max_disruption: gpu.", "Run again with bcd_x_max_disruption: gpu."),
        ("Set force_leave.", "Set bcd_x_force_leave."),
        ("Invalid proxy: only the proxy's URL.", "Invalid bcd_x_proxy: only the proxy's URL."),
        ("Invalid only: unknown unit 'sysctll'.", "Invalid bcd_x_only: unknown unit 'sysctll'."),
        ("Set the unit in only one of them.", None),
        ("force_leave: Unknown unit 'force_leave'.", None),
        ("Add it to [kubernetes] allowed_clusters.", None),
        ("Unknown key 'force_leave' in /etc/force_leave.", None),
        ("Set force_leave (role: bcd_x_force_leave).", None),
    ],
)
def test_only_an_option_in_a_message_is_renamed(text, expected):
    def result(message):
        return {"msg": message, "units": [{"pending": [{"message": message}], "notes": [message], "action": text}]}

    assert rename_options(result(text), NAMES) == result(expected or text)


def test_reboot_reasons_are_separate_sentences():
    assert join_reboot_reasons(["cpu: reboot the node", "iommu: Off.", "a"]) == "cpu: reboot the node. iommu: Off. a"

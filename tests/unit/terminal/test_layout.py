# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Messages and tables in 120 columns."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.layout import format_table, wrap


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("exactly 12 c", ["exactly 12 c"]),
        ("  1. a  b three", ["  1. a  b", "      three"]),
        ("节点节点 节点", ["节点节点", "    节点"]),
        ("GPU-0000-1111-2222 is held", ["GPU-0000-1111-2222", "    is held"]),
        ("Run kubectl uncordon a.b. Then retry.", ["Run", "    kubectl uncordon a.b.", "    Then", "    retry."]),
        ("Run: ansible-playbook x --limit a,b -C", ["Run:", "    ansible-playbook x --limit a,b -C"]),
    ],
)
def test_a_line_breaks_only_between_words_and_outside_commands(text, lines):
    assert wrap(text, 12) == lines


def test_a_long_cell_continues_in_its_column():
    first, second, third = format_table([("gpu-01", "unit, " * 25 + "last", "-"), ("b", "-", "failed")])
    assert first.split() == ["gpu-01", *["unit,"] * 17, "-"]
    assert second == " " * 8 + "unit, " * 8 + "last"
    assert len(third) == 120
    assert first.rindex("-") == third.index("failed")


def test_a_table_of_long_words_loses_nothing():
    assert format_table([("a" * 100, "b" * 100)]) == ["a" * 100 + "  " + "b" * 100]


@pytest.mark.parametrize(
    "command",
    [
        """ansible-playbook bettercompute.bcd.reboot -e '{"bcd_hosts": "a", "note": "Now. Please"}' --limit a""",
        "mokutil --import /var/lib/dkms/mok.pub",
        "docker start notebook database",
        "-e bcd_rollout_keep_holds=true -e bcd_rollout_retry=true",
    ],
)
def test_a_command_stays_on_one_line(command):
    assert f"    {command}." in wrap(f"Then run {command}. It's done.", 20)

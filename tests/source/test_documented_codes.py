# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual and the modules list exactly the codes that the types have."""

from __future__ import annotations

import re
from typing import get_args

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import codes
from tests.tools.paths import TOP


def documented(page, header, column=0):
    """Return the words in backticks in one column of the page's table with this header."""
    table = (TOP / "docs" / page).read_text().partition(f"\n{header}")[2].partition("\n\n")[0]
    return {word for row in table.splitlines()[2:] for word in re.findall("`(.+?)`", row.split("|")[column + 1])}


def test_the_manual_has_exactly_the_reason_codes():
    assert documented("troubleshooting.md", "| Reason | Cause | Fix |") == set(get_args(codes.Reason))
    assert documented("troubleshooting.md", "| Reason in `failures` |") == set(get_args(codes.AssignmentReason))


@pytest.mark.parametrize(("column", "kind"), [(0, codes.ConditionType), (1, codes.ConditionReason)])
def test_the_manual_has_exactly_the_conditions(column, kind):
    assert documented("troubleshooting.md", "| Condition | Reason |", column) == set(get_args(kind))


@pytest.mark.parametrize(
    ("introduction", "kind"),
    [(r"and a C\(reason\), which is", codes.WaitReason), ("the first that applies of", codes.AssignmentReason)],
)
def test_the_modules_list_exactly_the_reason_codes(introduction, kind):
    sources = (path.read_text() for path in (TOP / "plugins/modules").glob("*.py"))
    lists = [text for source in sources for text in re.findall(rf"{introduction}([^.]+)\.", source)]
    assert {tuple(re.findall(r"V\((.+?)\)", text)) for text in lists} == {get_args(kind)}

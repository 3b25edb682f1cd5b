# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The size of a disruption budget."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.budget import (
    allowed_hosts,
    parse_limit,
)


@pytest.mark.parametrize(
    ("value", "size", "most"),
    [(1, 200, 1), ("3", 200, 3), ("10%", 200, 20), ("10%", 9, 1), ("10%", 19, 1), ("34%", 3, 1), ("100%", 7, 7)],
)
def test_a_budget_is_a_number_or_a_percentage_rounded_down_and_at_least_one(value: Any, size: int, most: int) -> None:
    assert allowed_hosts(parse_limit(value), size) == most


@pytest.mark.parametrize(
    "value",
    [0, -1, "0", "0%", "-1", "101%", "abc", "1.5", 1.5, True, None, "", "%", "\u0661"],
)
def test_an_invalid_budget_is_refused_with_the_variable_name(value: Any) -> None:
    with pytest.raises(ValueError, match=r"^Invalid bcd_reboot_max_unavailable .*: use a number of hosts"):
        parse_limit(value)

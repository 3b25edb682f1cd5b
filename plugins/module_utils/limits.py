# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Limits on the size and nesting of structured input. docs/reference.md lists them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .errors import Refused

MAX_DEPTH = 64  # levels of mappings and lists
MAX_VALUES = 1_000_000  # keys and values of one document
MAX_DIGITS = 40  # of one number: converting a number takes quadratic time, and Python refuses thousands of digits
NUMBER_BOUND = 10**MAX_DIGITS
STRESS_LEVEL = 2  # from this level on, DCGM's diagnostic loads the GPUs
VERIFY_RANGES = {
    "expected_gpus": (0, 1024),
    "expected_rdma_ports": (0, 1024),
    "expected_rdma_rate": (0, 12800),
    "timeout": (1, 3600),
    "dcgm_timeout": (1, 86400),
}


def limit_error(value: object) -> str:
    """Return the limit that a value exceeds, as a clause, or "". A value within the limits is safe to recurse over.

    The time is bounded even if the value contains itself or repeats its parts, as YAML aliases do.
    """
    level = [value]
    count = 1
    for _depth in range(MAX_DEPTH):
        below: list[object] = []
        for item in level:
            if isinstance(item, dict):
                below += item
                below += item.values()
            elif isinstance(item, (list, tuple)):
                below += item
            elif isinstance(item, int) and abs(item) >= NUMBER_BOUND:
                return f"a number has more than {MAX_DIGITS} digits"
            if count + len(below) > MAX_VALUES:
                return f"it has more than {MAX_VALUES:,} values"
        if not below:
            return ""
        level = below
        count = count + len(below)
    return f"it is nested too deeply, more than {MAX_DEPTH} levels"


def check_limits(name: str, value: object) -> None:
    """Raise Refused if the value, which the message calls `name`, exceeds a limit."""
    if error := limit_error(value):
        raise Refused(f"{name} exceeds a limit: {error}.")


def check_verify_options(options: Mapping[str, Any]) -> None:
    """Raise Refused if one of these options of gpu_verify is out of its range, or contradicts another."""
    if both := sorted({*(options.get("require") or ())} & {*(options.get("skip") or ())}):
        raise Refused(f"The options require and skip both name {', '.join(both)}. Remove it from one.")
    for name, (lowest, highest) in VERIFY_RANGES.items():
        value = options.get(name)
        if value is not None and not lowest <= value <= highest:
            raise Refused(f"Invalid {name} {value}: use a number from {lowest} to {highest}.")


def parse_int(digits: str) -> int:
    """Convert a decimal number for `json.loads`. Raises ValueError if it is too long."""
    if len(digits.lstrip("+-")) > MAX_DIGITS:
        raise ValueError(f"a number has more than {MAX_DIGITS} digits")
    return int(digits)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Assign the collected tests to suites, by the rules in CONTRIBUTING.md. A table is the cases of one test function."""

from __future__ import annotations

import math
from collections import defaultdict

TESTS_OF_STAND_INS = ("tests/unit/cluster/", "tests/unit/gpu/", "tests/unit/kubelet/", "tests/unit/sim/")


def assign_suites(items):
    """Add the marks first_case, quick and matrix."""
    tables = defaultdict(list)
    for item in items:
        if not item.get_closest_marker("matrix"):
            tables[item.nodeid.partition("[")[0]].append(item)
    for function, cases in tables.items():
        cases[0].add_marker("first_case")
        for case in _quick_cases(function, cases):
            case.add_marker("quick")
        if cases[0].get_closest_marker("sampled"):
            for case in set(cases) - set(spread_sample(cases)):
                case.add_marker("matrix")


def _quick_cases(function, cases):
    if not function.startswith("tests/unit/") or function.startswith(TESTS_OF_STAND_INS):
        return []
    if cases[0].get_closest_marker("safeguard"):
        return cases[:1]
    return [case for case in cases if not case.get_closest_marker("slow")]


def spread_sample(cases):
    """Return the square root of the cases, evenly spread from the first to the last: 2 of 3, or 10 of 100."""
    if len(cases) <= 2:
        return cases
    size = round(math.sqrt(len(cases)))
    return [cases[number * (len(cases) - 1) // (size - 1)] for number in range(size)]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Describe a host's planned steps, with the old and new lines of the files that they change."""

from __future__ import annotations

import difflib
import itertools
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from ansible import context

from ...module_utils.converge.summary import steps_left
from ...module_utils.engine import unit_names
from ...module_utils.engine.results import UnitResult
from ...module_utils.formats.text import join_first
from ...module_utils.installation import STATE_DIRECTORY

KERNEL_FILES = ("/proc/", "/sys/")  # the step that sets one has the old and the new value
SHORT_FILE = 4  # lines; for a longer file that appears or goes as a whole, the step says enough
MAX_DIFF_LINES = 20  # of each file; --diff and the report have all


def without_state_files(result: dict[str, Any]) -> dict[str, Any]:
    """Return the result without bcd's own state files in the diff that Ansible prints."""
    return {**result, "diff": list(_host_files(result["diff"]))} if result.get("diff") else result


def planned_steps(unit: UnitResult) -> list[str]:
    """Describe the steps that a unit has left."""
    from ..report.messages import collapse_steps  # a converged host's task needs no report

    lines = []
    for action, step in collapse_steps(steps_left(unit)):
        line = unit_names.named(unit["unit"], action)
        if step["disruption"] != "none":
            line += f" ({step['disruption']})"
        lines.append(line)
    return lines


def describe_plan(units: Iterable[UnitResult]) -> list[str]:
    """Return the units' numbered steps. Each unit's are followed by the lines that they change, except with --diff."""
    plans = [(unit, planned_steps(unit)) for unit in units]
    total = sum(len(steps) for _unit, steps in plans)
    if not total:
        return []
    numbers = itertools.count(1)
    digits = len(str(total))
    lines = []
    for unit, steps in plans:
        lines += [f"  {next(numbers):{digits}}. {step}" for step in steps]
        if not context.CLIARGS.get("diff"):
            for entry in _host_files(unit["diff"]):
                lines += [f"       {line}" for line in _changed_lines(entry)]
    return lines


def _host_files(diff: Iterable[Mapping[str, str]]) -> Iterator[Mapping[str, str]]:
    return (entry for entry in diff if not entry["after_header"].startswith(f"{STATE_DIRECTORY}/"))


def _changed_lines(entry: Mapping[str, str]) -> list[str]:
    if entry["after_header"].startswith(KERNEL_FILES):
        return []
    diff = list(difflib.unified_diff(entry["before"].splitlines(), entry["after"].splitlines(), n=0, lineterm=""))
    lines = [f"  {line[0]} {line[1:]}" for line in diff[2:] if line[0] in "+-" and line[1:2] not in ("", "#")]
    is_whole_file = entry["after_header"].startswith("/") and not (entry["before"] and entry["after"])
    if not lines or (is_whole_file and len(lines) > SHORT_FILE):
        return []
    shown = join_first(lines, MAX_DIFF_LINES, "\n", rest="\n  and {} more lines")
    return [f"{entry['after_header']}:", *shown.split("\n")]

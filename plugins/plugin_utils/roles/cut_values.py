# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the variables that Ansible has cut at a space: -e "name=a, b" sets name to "a,", in silence."""

from __future__ import annotations

import json
import shlex
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

from ansible import context

from ..command_line import LEFT_OVER, Argument, printable_variables
from ..variables import InvalidVariable
from .names import COLLECTION, SETTABLE


def describe_cut_values(names: Collection[str], values: Mapping[str, Any]) -> str:
    """Return which of these variables are cut and how to write them, or ""."""
    problems = {}
    for text in context.CLIARGS.get("extra_vars") or ():
        argument = Argument("-e", text)
        for name, whole in argument.cut_values().items():
            kept = argument.variables()[name]
            if name in names and values.get(name) == kept:  # or a later -e has replaced it
                problems[name] = _describe(name, kept, whole)
    return "\n".join(problems.values())


def check_task_values(task_path: str, values: Mapping[str, Any], is_dry: bool) -> list[str]:
    """Raise InvalidVariable if the task's role, or awx_setup, has a cut variable. A dry run gets a warning."""
    if LEFT_OVER not in values:
        return []
    prefixes = _own_prefixes(Path(task_path).resolve())
    problem = describe_cut_values([name for name in SETTABLE if name.startswith(prefixes)], values)
    if problem and not is_dry:
        raise InvalidVariable(problem)
    return [problem] if problem else []


def _own_prefixes(task: Path) -> tuple[str, ...]:
    roles = (COLLECTION / "roles").resolve()
    if task.is_relative_to(roles):
        return (f"{task.relative_to(roles).parts[0]}_",)
    return ("bcd_awx_",) if task.name.startswith("awx_setup.yml") else ()


def _describe(name: str, kept: str, whole: str) -> str:
    if not printable_variables({name: whole}):
        return f"Ansible cut {name} at a space. Quote its value: -e '{name}=\"...\"'"
    if name in ("bcd_reboot_request", "bcd_patch_request"):  # it may have no space, even in quotes
        whole = "-".join(whole.split())
    if " " in whole:
        whole = json.dumps(whole, ensure_ascii=False)
    setting = f"{name}={whole}"
    return f"Ansible cut {name} at a space, and kept only {kept!r}. Write: -e {shlex.quote(setting)}"

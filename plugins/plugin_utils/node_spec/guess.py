# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Refuse a NodeSpec in a variable that nothing reads, where the inventory's input would be applied in its place."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ..variables import InvalidVariable, Variables
from .launch import SPECS

GUESSES = re.compile(r"bcd_node_?specs?(_json|_b64|_base64)?")
SOURCES = ("bcd_node_spec_dir", "bcd_node_spec_file", SPECS)
SPEC_KEYS = {"host", "devices", "acknowledge", "signature"}
SPEC_TEXT = re.compile(r"\s*(\{|ey[AJ]|ew[o0]|.*\.json$)")  # JSON or a template, base64 of JSON, or a path
PLAYBOOKS = Path(__file__).parents[3] / "playbooks"


def refuse_guessed_spec(variables: Variables, name: str, is_maintenance: bool) -> None:
    """Raise InvalidVariable if the unknown variable `name` seems to be meant as the run's spec.

    Only the collection's playbooks refuse. A site's own play may have a variable of this name, and pass it on.
    """
    values = variables.values
    if not GUESSES.fullmatch(name) or any(source in values for source in SOURCES):
        return
    applies_input = is_maintenance or str(values.get("ansible_role_name")).endswith((".bcd_converge", ".bcd_devices"))
    is_shipped = Path(str(values.get("playbook_dir"))).resolve() == PLAYBOOKS.resolve()
    if applies_input and is_shipped and _resembles_spec(values[name]):
        raise InvalidVariable(
            f"Unknown variable {name}: the run would ignore it and apply the inventory. Pass NodeSpecs with "
            f"{', '.join(SOURCES[:-1])} or {SPECS}. If the variable is your own, rename it, or run with -e {name}=''."
        )


def _resembles_spec(value: Any) -> bool:
    """Return whether the value is a spec, or has specs by host."""
    if isinstance(value, Mapping):
        return not SPEC_KEYS.isdisjoint(value) or any(map(_resembles_spec, value.values()))
    if isinstance(value, list):
        return any(map(_resembles_spec, value))
    return isinstance(value, str) and bool(SPEC_TEXT.match(value))

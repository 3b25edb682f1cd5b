# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse the site's lists of workloads. A pass gets those of the playbooks `reboot` and `patch`, for `reboot_now`."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any

from ...module_utils.converge.options import DECLARATIONS
from ..variables import UNSET, InvalidVariable, Variables, is_empty
from .maintenance_settings import BY_OPTION

NAME = r"\w[\w.@:\\-]*"  # of a service or a container
GLOB = r"([\w.@:\\*?-]|\[!?[\w.-]+\])+"
PATTERN = f"({GLOB}/)?{GLOB}"  # a pod's has its namespace
Parser = Callable[[Any, str], tuple[str, ...]]


def has_declarations(values: Mapping[str, Any]) -> bool:
    return any(name in values for option in DECLARATIONS for name in BY_OPTION[option].names("patch"))


def read_declarations(variables: Variables) -> dict[str, list[str]]:
    """Return the options of a pass whose variables list something. Raises InvalidVariable."""
    try:
        options = {
            "servers": _read_list(variables, "servers", parse_patterns, "reboot", "patch"),
            "jobs": _read_list(variables, "jobs", parse_patterns, "reboot", "patch"),
            "ignore_lost": _read_list(variables, "ignore_lost", parse_losses, "reboot"),
        }
    except ValueError as error:
        raise InvalidVariable(str(error)) from None
    return {name: values for name, values in options.items() if values}


def _read_list(variables: Variables, option: str, parse: Parser, *playbooks: str) -> list[str]:
    """Return what any of the playbooks would find. A mapping under patch's name is the site's own variable."""
    setting = BY_OPTION[option]
    found: list[str] = []
    for playbook in playbooks:
        given = ((name, variables.get(name)) for name in setting.names(playbook))
        name, value = next(((name, value) for name, value in given if value is not UNSET), ("", None))
        if not (is_empty(value) or (name == setting.own_name("patch") and isinstance(value, Mapping))):
            found += parse(value, name)
    return list(dict.fromkeys(found))


def parse_names(value: Any, name: str, form: str | re.Pattern[str] = NAME, noun: str = "names") -> tuple[str, ...]:
    """Parse a list of names. The command line and AWX's surveys give it as text. Raises ValueError."""
    names = value.replace(",", " ").split() if isinstance(value, str) else value
    if not isinstance(names, (list, tuple)) or not all(isinstance(it, str) and re.fullmatch(form, it) for it in names):
        raise ValueError(f"Invalid {name} {value!r}: use a list of {noun}, or names separated by commas.")
    return tuple(dict.fromkeys(map(str, names)))


def parse_patterns(value: Any, name: str) -> tuple[str, ...]:
    return parse_names(value, name, PATTERN, "names and shell patterns")


def parse_losses(value: Any, name: str) -> tuple[str, ...]:
    from ...module_utils.system.maintenance.abilities import KINDS  # few sites have the variable

    losses = parse_names(value, name)
    if not set(losses) <= set(KINDS):
        raise ValueError(f"Invalid {name} {value!r}: choose from {', '.join(KINDS)}.")
    return losses

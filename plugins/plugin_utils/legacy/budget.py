# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The reboot playbook's options for each host, including the disruption budget of its pool."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from ansible.module_utils.parsing.convert_bool import boolean

LIMIT_PATTERN = re.compile(r"0*([1-9][0-9]{0,8})(?:\.0+)? ?(%?)")

# The boolean options, with their defaults.
FLAGS = {
    "again": False,
    "with_holds": False,
    "cordon": True,
    "drain": False,
    "dry_run": False,
    "without_driver": False,
    "slurm": True,
}
MAX_UNAVAILABLE = "max_unavailable"


class Limit(NamedTuple):
    """A number of hosts, or a percentage of a pool."""

    number: int
    percent: bool = False


class RebootOptions(NamedTuple):
    """The playbook's bcd_reboot_* variables for one host."""

    again: bool = False
    with_holds: bool = False
    cordon: bool = True
    drain: bool = False
    dry_run: bool = False
    max_unavailable: Limit = Limit(1)
    without_driver: bool = False
    slurm: bool = True


def parse_limit(value: Any, name: str = "bcd_reboot_max_unavailable") -> Limit:
    """Parse a limit such as 3, "3" or "10%". Raises ValueError for anything else, including 0 and over 100%."""
    match = LIMIT_PATTERN.fullmatch(str(value).strip())
    if match is None or (match.group(2) and int(match.group(1)) > 100):
        raise ValueError(
            f"Invalid {name} {value!r}: use a number of hosts (1 or more) or a percentage of the "
            "pool (1% to 100%), such as 3 or 10%."
        )
    return Limit(int(match.group(1)), bool(match.group(2)))


def allowed_hosts(budget: Limit, size: int) -> int:
    """Return how many hosts of a pool may be unavailable. A percentage is rounded down, to at least one host."""
    return max(1, size * budget.number // 100) if budget.percent else budget.number


def options_by_host(
    hosts: Iterable[str], variables: Mapping[str, Any], task_values: Mapping[str, Any], planning_host: str
) -> dict[str, RebootOptions]:
    """Return the options of each host. Raises ValueError for an invalid limit.

    A pool may set its own options in its group variables, but the plan is computed in one task of `planning_host`,
    which sees `task_values`. Where those differ from that host's own variables they are play variables, which
    hostvars does not contain, and they apply to every host.
    """
    parse_limit(task_values[MAX_UNAVAILABLE])
    own = _host_values(variables[planning_host]) if planning_host else {}
    play_level = {
        name
        for name, value in task_values.items()
        if not planning_host or _comparable(name, value) != _comparable(name, own[name])
    }
    options = {}
    for host in hosts:
        values = {
            name: task_values[name] if name in play_level else value
            for name, value in _host_values(variables[host]).items()
        }
        try:
            budget = parse_limit(values[MAX_UNAVAILABLE])
        except ValueError as error:
            raise ValueError(f"{host}: {error}") from None
        options[host] = RebootOptions(
            **{name: boolean(values[name], strict=False) for name in FLAGS}, max_unavailable=budget
        )
    return options


def _host_values(variables: Mapping[str, Any]) -> dict[str, Any]:
    return {
        name: variables.get(f"bcd_reboot_{name}", default) for name, default in {**FLAGS, MAX_UNAVAILABLE: 1}.items()
    }


def _comparable(name: str, value: Any) -> str:
    return str(value) if name == MAX_UNAVAILABLE else str(boolean(value, strict=False))

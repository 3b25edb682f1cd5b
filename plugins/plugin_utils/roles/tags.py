# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Select units with --tags and --skip-tags.

The role's tasks carry no unit tags, or `--skip-tags cpu` would skip the whole host. When --tags names a unit they are
tagged `always` instead (see the role's tasks/unit_tags.yml), and the option `only` is narrowed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any, NamedTuple

from ansible import constants
from ansible.utils.display import Display

from ...module_utils.engine.unit_names import ORDER
from ...module_utils.units.normalize import normalize_unit_name

PREFIX = "bcd_"
ROLE_IS_SELECTED = "bcd_converge_is_selected"  # set in the role's tasks/unit_tags.yml
OWN_TAGS = {"always", "untagged"}  # the shipped tasks have no others
# The playbooks that obey a unit's tag in each option
OBEYING = {"--tags": ("converge", "plan"), "--skip-tags": ("converge", "plan", "rollout", "node_specs")}


class Selection(NamedTuple):
    """The units that tags select and skip. No `tagged` unit means all, unless there is a reason to skip the task."""

    tagged: list[str]
    skipped: list[str]
    skip_reason: str = ""


def units_named(tags: Iterable[Any]) -> list[str]:
    """Return the units that these tags name, in either spelling, with or without PREFIX."""
    names = {normalize_unit_name(str(tag).removeprefix(PREFIX)) for tag in tags}
    return [unit for unit in ORDER if unit in names]


def selection(variables: Mapping[str, Any], task_tags: Collection[Any] = ()) -> Selection:
    """Return what the run's tags select for a task, and warn of a unit's tag that selects nothing.

    Where a site has tagged the task, a tag such as `sysctl` may belong to another of its tasks, and selects nothing.
    Such a tag still skips its unit, because that changes no host.
    """
    run_tags = set(variables.get("ansible_run_tags", ()))
    site_tags = set(task_tags) - OWN_TAGS
    named = units_named(run_tags)
    skipped = units_named(variables.get("ansible_skip_tags", ()))
    if not named or variables.get(ROLE_IS_SELECTED, _selects_all(run_tags, site_tags)):
        return Selection([], skipped)
    if "never" in site_tags:
        return Selection([], skipped, "The task is tagged never.")
    tagged = units_named(tag for tag in run_tags if str(tag).startswith(PREFIX)) if site_tags else named
    _warn_of_ignored([unit for unit in named if unit not in tagged], variables)
    reason = f"The task has the site's own tags. To select a unit, use a tag such as {PREFIX}{named[0]}."
    return Selection(tagged, skipped, "" if tagged else reason)


def runs_untagged(variables: Mapping[str, Any], task_tags: Collection[Any]) -> bool:
    """Return whether a task would also run without the tag `always`, which it has while --tags names a unit."""
    run_tags = set(variables.get("ansible_run_tags", ()))
    site_tags = set(task_tags) - OWN_TAGS
    return not units_named(run_tags) or _selects_all(run_tags, site_tags)


def _selects_all(run_tags: set[Any], site_tags: set[Any]) -> bool:
    return not run_tags.isdisjoint({"all", *site_tags, "tagged" if site_tags else "untagged"})


def _warn_of_ignored(units: list[str], variables: Mapping[str, Any]) -> None:
    """Print directly, and for one host: Ansible hides a task's warnings if it does not display skipped hosts."""
    batch = variables.get("ansible_play_batch")
    if units and batch and batch[0] == variables.get("inventory_hostname"):
        Display().display(
            f"[WARNING]: --tags {','.join(units)} does not select a unit, because your playbook gives bcd's tasks "
            f"other tags. To select it, use --tags {','.join(PREFIX + unit for unit in units)}.",
            color=constants.COLOR_WARN,
            stderr=True,
        )


def describe_skipped(tags: Selection, read_units: Callable[[], Collection[str]]) -> list[str]:
    """Return a warning for each unit of the section that --skip-tags skips."""
    units = read_units() if tags.skipped else ()
    return [f"--skip-tags skips the unit {unit}, so it is not applied." for unit in tags.skipped if unit in units]


def describe_ignored_tags(playbook: str, variables: Mapping[str, Any], *, is_alone: bool) -> str:
    """Return why one of the collection's playbooks cannot obey the run's unit tags, or "".

    Unless the playbook is alone in the run, a tag such as `sysctl` or `bcd_setup` may be the site's own.
    """
    for option, variable in (("--tags", "ansible_run_tags"), ("--skip-tags", "ansible_skip_tags")):
        tags = sorted(map(str, variables.get(variable, ())))
        if "all" in tags:
            continue
        prefixed = [tag for tag in tags if tag.startswith(PREFIX)]
        units = units_named(tags if is_alone else prefixed)
        if units and playbook not in OBEYING[option]:
            return f"The {playbook} playbook cannot select units with {option}. {_advise_selection(playbook, units)}"
        unknown = [tag for tag in prefixed if not units_named([tag])]
        if unknown and is_alone:
            valid = ", ".join(PREFIX + unit.replace("-", "_") for unit in ORDER)
            return f"{option} {unknown[0]} names no unit. Leave it out, or use one of {valid}."
    return ""


def _advise_selection(playbook: str, units: list[str]) -> str:
    if playbook == "rollout":
        return f"Leave that out, and add -e bcd_converge_only={','.join(units)}."
    return "Leave that out to run it for all units."

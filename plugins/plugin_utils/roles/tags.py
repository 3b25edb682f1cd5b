# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Select units with --tags and --skip-tags.

The role's tasks carry no unit tags, or `--skip-tags cpu` would skip the whole host. When --tags names a unit they are
tagged `always` instead (see the role's tasks/unit_tags.yml), and the option `only` is narrowed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from difflib import get_close_matches
from typing import Any, NamedTuple

from ansible import constants
from ansible.utils.display import Display

from ...module_utils.engine.unit_names import ORDER
from ...module_utils.units.normalize import normalize_unit_name
from ..site_playbooks import READ_ONLY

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


def is_selected(playbook: str, tags: Collection[str], variables: Mapping[str, Any]) -> bool:
    """Return whether Ansible runs the tasks of one of the collection's playbooks, if its import has these tags."""
    if any("{{" in tag for tag in tags):
        return True
    own = set(tags)
    if selects_only_units(playbook, tags, variables):
        own.add("always")
    run_tags = set(variables.get("ansible_run_tags") or ["all"])
    skip_tags = set(variables.get("ansible_skip_tags", ()))
    groups = {"all", "tagged"} if own else {"all", "untagged"}  # the reserved tags that stand for these tasks
    if "all" in skip_tags:
        return "always" in own and "always" not in skip_tags
    if skip_tags & (own | groups):
        return False
    return "always" in own or bool(run_tags & (own if "never" in own else own | groups))


def selects_only_units(playbook: str, tags: Collection[str], variables: Mapping[str, Any]) -> bool:
    """Return whether --tags narrows the playbook to some units, and so leaves the holds alone."""
    return playbook in OBEYING["--tags"] and bool(selection(variables, tags).tagged)


class IgnoredTag(NamedTuple):
    """Why a playbook cannot obey a tag, and whether a real run would then do harm or falsely report success."""

    message: str = ""
    is_harmful: bool = False


def find_ignored_run_tag(playbook: str, variables: Mapping[str, Any], *, is_alone: bool) -> IgnoredTag:
    """Check --tags. Beside other plays, a tag such as `sysctl` or `bcd_setup` may be the site's own."""
    tags = sorted(map(str, variables.get("ansible_run_tags", ())))
    if "all" in tags or (playbook in READ_ONLY and not is_alone):
        return IgnoredTag()
    is_harmful = is_alone and set(tags) != set(constants.TAGS_RUN)
    units = units_named(tags if is_alone else _prefixed(tags))
    if units and playbook not in OBEYING["--tags"]:
        return IgnoredTag(_describe_unobeyed(playbook, "--tags", units), is_harmful)
    if is_alone and (unknown := _unknown(tags)):
        return IgnoredTag(_describe_unknown("--tags", unknown[0]), is_harmful)
    return IgnoredTag()


def find_ignored_skip_tag(playbook: str, variables: Mapping[str, Any], *, is_alone: bool) -> IgnoredTag:
    """Check --skip-tags. A tag in ansible.cfg is for the whole project, so it need not mean this playbook."""
    tags = sorted(map(str, variables.get("ansible_skip_tags", ())))
    typed = [tag for tag in tags if tag not in constants.TAGS_SKIP]
    if playbook not in OBEYING["--skip-tags"]:
        units = units_named(typed if is_alone else _prefixed(typed))
        if not units or (playbook in READ_ONLY and not is_alone):
            return IgnoredTag()
        is_harmful = is_alone and playbook != "enroll"  # which neither applies a unit nor reboots for one
        return IgnoredTag(_describe_unobeyed(playbook, "--skip-tags", units), is_harmful)
    unknown = _unknown(tags) if is_alone else []
    if misspelt := [tag for tag in unknown if get_close_matches(tag.removeprefix(PREFIX), ORDER)]:
        return IgnoredTag(_describe_unknown("--skip-tags", misspelt[0]), any(tag in typed for tag in misspelt))
    if others := [tag for tag in unknown if tag in typed]:
        return IgnoredTag(_describe_unknown("--skip-tags", others[0]))
    return IgnoredTag()


def _prefixed(tags: Iterable[str]) -> list[str]:
    return [tag for tag in tags if tag.startswith(PREFIX)]


def _unknown(tags: Iterable[str]) -> list[str]:
    return [tag for tag in _prefixed(tags) if not units_named([tag])]


def _describe_unknown(option: str, tag: str) -> str:
    valid = ", ".join(PREFIX + unit.replace("-", "_") for unit in ORDER)
    return f"{option} {tag} names no unit. Leave it out, or use one of {valid}."


def _describe_unobeyed(playbook: str, option: str, units: list[str]) -> str:
    problem = f"The {playbook} playbook cannot select units with {option}."
    if playbook == "rollout":
        return f"{problem} Leave that out, and add the extra variable bcd_converge_only={','.join(units)}."
    return f"{problem} Leave that out to run it for all units."

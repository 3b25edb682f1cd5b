# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Say what a host waits for, and which command would end the wait."""

from __future__ import annotations

import os
import shlex
from collections.abc import Collection, Iterable, Mapping
from typing import Any, NamedTuple, cast

from ansible import constants, context

from ...module_utils.app.run.summary import group_by_text, is_held_for_rollout, needs_consent, steps_left
from ...module_utils.engine.codes import WaitReason
from ...module_utils.engine.results import UnitResult
from ...module_utils.engine.unit_names import CONTAINER_TOOLKIT, MIG_LAYOUT, unnamed
from ..fleet.gate_names import WAITS
from ..sentences import sentences
from .text import sanitize

PREFIX = "bettercompute.bcd."
DEVICES = "devices"
CALLBACK = f"{PREFIX}pass_report"


class Remedy(NamedTuple):
    """A sentence that ends in a command, which lacks only its hosts. Without a playbook, it adds to this run's."""

    text: str
    playbook: str = ""
    arguments: tuple[str, ...] = ()

    def describe(self, hosts: Iterable[str], becomes: bool = False) -> str:
        """Return the sentence for these hosts. `becomes` is whether the run's tasks have the keyword become."""
        start = ["ansible-playbook", *_sources(), *["--become"] * becomes, PREFIX + self.playbook]
        words = [*(start if self.playbook else ()), "--limit", ",".join(hosts), *self.arguments]
        return f"{self.text}: {shlex.join(words)}"


def has_callback() -> bool:
    """Return whether the pass report is enabled. It prints the plans and waits, so no task has to."""
    return CALLBACK in constants.CALLBACKS_ENABLED


def remedy_of(reason: WaitReason, unit: UnitResult) -> Remedy | None:
    """Return what ends a unit's wait, or None if the user has to choose, or steps are still to do before a reboot."""
    if needs_consent(unit):
        return None
    left = {step["disruption"] for step in steps_left(unit)}
    if reason == "RebootRequired":
        return None if left - {"reboot"} else Remedy("To reboot, run", "reboot")
    if reason == "HeldBack" and is_held_for_rollout(unit):
        return Remedy("To apply it without the rollout, add", arguments=("-e", "bcd_converge_ignore_rollout=true"))
    if reason == "HeldBack":
        limit = f"bcd_converge_max_disruption={'gpu' if 'gpu' in left else 'service'}"
        return Remedy("To allow this once, add", arguments=("-e", limit))
    is_sites = any(wait.get("by_site") for wait in unit["pending"])
    if reason != "Busy" or is_sites or unit["unit"] in (DEVICES, CONTAINER_TOOLKIT):  # no drain ends these
        return Remedy("Once that is resolved, run again with")
    text = "End that use or release its hold, and run again. To drain pods and Slurm jobs instead, run"
    if _has_only_files():
        return Remedy(text, "rollout")
    return Remedy(f"{text} {PREFIX}rollout with the variables of this run and")


def describe_waits(
    result: Mapping[str, Any], host: str, becomes: bool = False, only: Collection[str] | None = None
) -> list[str]:
    """Return the warnings on the waits in a result of host_section or cdi_holds, unless the callback prints them."""
    units = list(result.get("units") or ([result] if "pending" in result else ()))
    units = [unit for unit in units if not needs_consent(unit)]  # see describe_unlisted
    if layout := result.get("ansible_facts", {}).get(WAITS):
        units.append({"unit": MIG_LAYOUT, "steps": [], "pending": [{"reason": "NotReady", "message": layout}]})
    waits = []
    for unit in (unit for unit in units if unit["pending"] and (only is None or unit["unit"] in only)):
        for messages, reason in group_by_text((wait["message"], wait["reason"]) for wait in unit["pending"]):
            remedy = remedy_of(cast("WaitReason", reason), unit)
            text = sentences(*(unnamed(unit["unit"], message) for message in messages))
            waits.append((unit["unit"], f"{text} {remedy.describe([host], becomes)}" if remedy else text))
    lines = [sanitize(f"{host} waits: {', '.join(names)}: {text}") for names, text in group_by_text(waits)]
    if result.get("rollout", {}).get("state") == "failed":
        lines.append(sanitize(f"{host}: {result['rollout']['message']}"))
    return [] if has_callback() else lines


def describe_unlisted(result: Mapping[str, Any], host: str) -> list[str]:
    """Return the warnings on the units that a section removed or may not remove, unless the callback prints them."""
    if has_callback():
        return []
    units, lines = result.get("units") or (), []
    for removal, verb in (("done", "Removed"), ("planned", "Would remove")):
        if names := [unit["unit"] for unit in units if unit.get("removal") == removal]:
            lines.append(f"{host}: {verb} {', '.join(names)}, which the section does not list.")
    for unit in filter(needs_consent, units):
        lines += [f"{host} waits: {wait['message']}" for wait in unit["pending"]]
    return [sanitize(line) for line in lines]


def _has_only_files() -> bool:
    """Return whether `_sources` gives another playbook all that this run was asked to do."""
    arguments = context.CLIARGS
    is_shipped = tuple(arguments.get("args") or ()) == (f"{PREFIX}converge",)
    is_whole = set(arguments.get("tags") or ()) <= {"all"} and not arguments.get("skip_tags")
    return is_shipped and is_whole and all(text.startswith("@") for text in arguments.get("extra_vars") or ())


def _sources() -> list[str]:
    """Return this run's inventories and files of extra variables. Other extra variables may hold a secret."""
    inventories = list(context.CLIARGS.get("inventory") or ())
    given = [] if inventories == list(constants.DEFAULT_HOST_LIST) else inventories
    files = [text[1:] for text in context.CLIARGS.get("extra_vars") or () if text.startswith("@")]
    options = [*(("-i", "", path) for path in given), *(("-e", "@", path) for path in files)]
    return [word for flag, mark, path in options for word in (flag, mark + min(path, os.path.relpath(path), key=len))]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Say what a host waits for, and which command would end the wait."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterable
from typing import Any, NamedTuple

from ansible import constants, context

from ...module_utils.app.run.summary import group_by_text, steps_left
from ...module_utils.engine.codes import WaitReason
from ...module_utils.engine.results import UnitResult
from ...module_utils.engine.unit_names import MIG_LAYOUT, named
from ..fleet.gate_names import WAITS
from ..transport.action import add_warnings
from .text import sanitize

CALLBACK = "bettercompute.bcd.pass_report"


class Remedy(NamedTuple):
    """A sentence that ends in a command, which lacks only its hosts. Without a playbook, it repeats this run."""

    text: str
    playbook: str = ""
    arguments: tuple[str, ...] = ()

    def describe(self, hosts: Iterable[str]) -> str:
        """Return the sentence for these hosts."""
        start = ["ansible-playbook", *_inventory(), f"bettercompute.bcd.{self.playbook}"] if self.playbook else []
        return f"{self.text}: {shlex.join([*start, '--limit', ','.join(hosts), *self.arguments])}"


def has_callback() -> bool:
    """Return whether the pass report is enabled. It prints the plans and waits, so no task has to."""
    return CALLBACK in constants.CALLBACKS_ENABLED


def remedy_of(reason: WaitReason, unit: UnitResult) -> Remedy:
    """Return what ends a unit's wait."""
    if reason == "RebootRequired":
        return Remedy("To reboot, run", "reboot")
    if reason == "HeldBack":
        level = "gpu" if any(step["disruption"] == "gpu" for step in steps_left(unit)) else "service"
        return Remedy("To allow this, run again with", arguments=("-e", f"bcd_converge_max_disruption={level}"))
    if reason == "Busy" and unit["unit"] != "devices":
        return Remedy("End that use and run again, or drain pods and Slurm jobs and apply the change with", "rollout")
    return Remedy("Once that is resolved, run again with")


def with_waits(result: dict[str, Any], host: str) -> dict[str, Any]:
    """Return a result of host_section or cdi_holds with a warning for each wait, which every callback prints."""
    units = list(result.get("units") or ([result] if "pending" in result else ()))
    if layout := result.get("ansible_facts", {}).get(WAITS):
        units.append({"unit": MIG_LAYOUT, "pending": [{"reason": "NotReady", "message": layout}]})
    waits = [
        (unit["unit"], f"{wait['message'].rstrip('.')}. {remedy_of(wait['reason'], unit).describe([host])}")
        for unit in units
        for wait in unit["pending"]
    ]
    lines = [sanitize(f"{host} waits: {named(', '.join(names), text)}") for names, text in group_by_text(waits)]
    return result if has_callback() else add_warnings(result, lines)


def _inventory() -> list[str]:
    sources = list(context.CLIARGS.get("inventory") or ())
    if sources == list(constants.DEFAULT_HOST_LIST):
        return []
    return [word for source in sources for word in ("-i", min(source, os.path.relpath(source), key=len))]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Say what a host waits for, and which command would end the wait."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Any, NamedTuple

from ansible import constants

from ...module_utils.converge.notices import describe_result, units_of
from ...module_utils.converge.summary import is_held_for_rollout, needs_consent, steps_left
from ...module_utils.engine.codes import WaitReason
from ...module_utils.engine.results import UnitResult
from ...module_utils.engine.unit_names import MIG_LAYOUT, NVIDIA_DRIVER
from ..ansible_internals.values import warning_text
from ..command_line import PREFIX, PROGRAM
from ..fleet.gate_names import WAITS
from ..next_command import describe_arguments, playbook_command
from ..play_hosts import host_pattern
from ..sentences import join_lines
from .text import sanitize

IS_LOCAL = "local_connection"  # the result key that passes `Caller.is_local` to the callback
CALLBACK = f"{PREFIX}pass_report"


class Remedy(NamedTuple):
    """A sentence that ends in a command, which lacks only its hosts. Without a playbook, it adds to this run's."""

    text: str
    playbook: str = ""
    arguments: tuple[str, ...] = ()
    caveat: str = ""  # a line before it

    def describe(self, hosts: Iterable[str], becomes: bool = False) -> str:
        """Return the sentence for these hosts. `becomes` is whether the run's tasks have the keyword become."""
        words = ["--limit", host_pattern(hosts), *self.arguments]
        command = playbook_command(self.playbook, becomes, words) if self.playbook else describe_arguments(words)
        is_described = self.playbook and not command.startswith(PROGRAM)
        return join_lines(self.caveat, f"{self.text} {command}" if is_described else f"{self.text}: {command}")


class Caller(NamedTuple):
    """The task that got a result, as far as the advice depends on it."""

    is_role: bool = True  # a module's own task obeys no variable of a role, and no rollout would apply its settings
    is_local: bool = False  # Ansible cannot reboot through the connection
    becomes: bool = False
    way_back: str = ""  # the loaded driver's settings, if the task replaces it

    def after(self, result: Mapping[str, Any]) -> Caller:
        """Add the result's change of driver, unless unfinished maintenance would keep a rollout from the host."""
        if result.get("rollout"):
            return self
        waits = [wait for unit in units_of(result) for wait in unit.get("pending", ())]
        return self._replace(way_back=next((wait["way_back"] for wait in waits if wait.get("way_back")), ""))


ROLE = Caller()


def has_callback() -> bool:
    """Return whether the pass report is enabled. It prints the plans and waits, so no task has to."""
    return CALLBACK in constants.CALLBACKS_ENABLED


def remedy_of(reason: WaitReason, unit: UnitResult, caller: Caller = ROLE) -> Remedy | None:
    """Return what ends a unit's wait, or None if the user has to choose, or steps are still to do before a reboot."""
    if needs_consent(unit):
        return None
    if caller.way_back and unit["unit"] != NVIDIA_DRIVER and reason != "HeldBack":  # the driver comes first
        return None
    if reason == "RebootRequired":
        remedy = _reboot_remedy(unit, caller)
        way_back = caller.way_back and f"To go back to the loaded driver, set {caller.way_back} and run again."
        return remedy._replace(caveat=way_back) if remedy else None
    if not caller.is_role:
        return None
    if reason == "HeldBack":
        return _held_back_remedy(unit)
    if reason == "Busy" and _is_drainable(unit):
        return _rollout_remedy(unit)
    if reason == "Busy" and _is_held(unit):
        return Remedy("Release the hold and end any other use, then run again with")
    return Remedy("Once that is resolved, run again with")


def planned_remedy_of(reason: WaitReason, unit: UnitResult, caller: Caller = ROLE) -> Remedy | None:
    """Return the rollout for a planned change of a driver that is in use. Other waits have nothing to end yet."""
    is_in_use = (reason == "Busy" and _is_drainable(unit)) or (reason == "RebootRequired" and caller.way_back)
    if unit["unit"] != NVIDIA_DRIVER or not is_in_use or not caller.is_role:
        return None
    return _rollout_remedy(unit)._replace(caveat="The driver is in use, so do not change it with converge.")


def describe_for_task(
    result: Mapping[str, Any],
    host: str,
    caller: Caller = ROLE,
    planned: bool = False,
    only: Collection[str] | None = None,
) -> list[str]:
    """Return the warnings on a task's result, with the command that ends each wait."""

    def describe_remedy(reason: WaitReason, unit: UnitResult) -> str:
        find_remedy = planned_remedy_of if planned else remedy_of
        remedy = find_remedy(reason, unit, caller.after(result))
        if remedy is None:
            return ""
        return remedy.describe([host], caller.becomes)

    result = {**result, "warnings": [warning_text(warning) for warning in result.get("warnings", ())]}
    if "units" in result:
        units: list[Any] = units_of(result)
        if layout := result.get("ansible_facts", {}).get(WAITS):
            units.append({"unit": MIG_LAYOUT, "steps": [], "pending": [{"reason": "NotReady", "message": layout}]})
        result = {**result, "units": [unit for unit in units if not _is_left_out(unit, only)]}
    warnings = describe_result(result, host, planned, describe_remedy)
    return ["\n".join(map(sanitize, warning.splitlines())) for warning in warnings]


def _is_left_out(unit: UnitResult, only: Collection[str] | None) -> bool:
    """A pass also records the converged units that it did not select, so no later pass would give their advice."""
    if only is None or unit["unit"] in only:
        return False
    return unit.get("state") != "converged" and not needs_consent(unit)


def _reboot_remedy(unit: UnitResult, caller: Caller) -> Remedy | None:
    if is_held_for_rollout(unit) or any(step["disruption"] != "reboot" for step in steps_left(unit)):
        return None
    if any(wait.get("blocked") for wait in unit["pending"]):
        return Remedy("Do not reboot yet. Once the next boot is repaired, run again with")
    if not (unit.get("reboot_now", True) or any(wait.get("in_use") for wait in unit["pending"])):
        return Remedy("Once the cause is fixed, reboot the host yourself, then run again with")
    if any(wait.get("running_work") for wait in unit["pending"]) and not (caller.way_back and caller.is_role):
        return Remedy("Once that work has ended, run again with")
    if caller.is_local:
        return Remedy("Ansible cannot reboot its own machine. Reboot it yourself, then run again with")
    if caller.way_back and caller.is_role:
        return _rollout_remedy(unit)
    return Remedy("To reboot, run", "reboot")


def _held_back_remedy(unit: UnitResult) -> Remedy:
    if is_held_for_rollout(unit):
        text = "To apply it now, which can break running workloads, add"
        return Remedy(text, arguments=("-e", "bcd_converge_ignore_rollout=true"))
    limit = "gpu" if any(step["disruption"] == "gpu" for step in steps_left(unit)) else "service"
    return Remedy("To allow this once, add", arguments=("-e", f"bcd_converge_max_disruption={limit}"))


def _is_drainable(unit: UnitResult) -> bool:
    """Return whether a rollout would end the unit's waits. It skips a host that waits for its site."""
    if any(wait.get("by_site") for wait in unit["pending"]):
        return False
    return all(wait.get("drainable") for wait in unit["pending"] if wait["reason"] == "Busy")


def _is_held(unit: UnitResult) -> bool:
    return any(wait.get("by_hold") for wait in unit["pending"])


def _rollout_remedy(unit: UnitResult) -> Remedy:
    """Return a rollout with the settings without which it would skip the host."""
    arguments: tuple[str, ...] = ()
    if unit.get("removal"):
        only = f"bcd_converge_only={unit['unit']}"  # or it would remove every unit that the section lacks
        arguments += ("-e", "bcd_rollout_remove_units=true", "-e", only)
    text = "A rollout drains the host and restarts its servers. Once no job runs outside a scheduler, run"
    return Remedy(text, "rollout", arguments)

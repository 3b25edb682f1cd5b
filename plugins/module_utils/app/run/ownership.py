# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Record who applied each unit, and decide what a section does with a unit that it does not list.

The record is `owners` in asked.json. Releases up to 1.1.0 kept none, and their state is the same whether the section
or a later task applied a unit. So a unit without an owner counts as a task's until a section lists it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from ...engine.host import Host
from ...engine.outcome import Outcome, Pending
from ...engine.predicted_host import PredictedHost
from ...engine.state_files import StateFiles
from ...engine.unit_names import IOMMU, K8S_JOIN, ORDER, VFIO, dependents_of
from .accepted_input import is_refused
from .options import ANY_DISRUPTION, SectionOptions
from .order import Catalog, reconcile_unit
from .secrets import section_context
from .summary import UnitRequest

SECTION = "section"
TASK = "task"
UNKNOWN = "unknown"
KEPT = "kept"  # a task with exclusive: false. shared_settings.py keeps the units whose settings can be merged.
OMITTED = "omitted"  # a section, but a rollout's newer one lacked the unit while it waited


def read_owners(records: StateFiles) -> dict[str, str]:
    """Return the recorded owner of each accepted unit that has one."""
    accepted = records.accepted_units()
    return {unit: owner for unit, owner in records.accepted_input().get("owners", {}).items() if unit in accepted}


def owners_part(records: StateFiles, new: Mapping[str, str]) -> dict[str, Any]:
    """Return the part of asked.json that has to be saved for these new owners, if any."""
    owners = {**read_owners(records), **new}
    if owners == records.accepted_input().get("owners", {}):
        return {}
    return {"owners": owners}


def save_owners(records: StateFiles, new: Mapping[str, str]) -> None:
    """Save new owners, and forget those of the units that have left."""
    if part := owners_part(records, new):
        records.save_accepted_input(**part)


def waiting_units(records: StateFiles, owner: str) -> list[str]:
    """Return this owner's units whose accepted settings have waited ever since."""
    return [unit for unit in records.before_waiting() if read_owners(records).get(unit) == owner]


class Ownership:
    """One section's view of the owners. `listed` are its units, and `kept` the others that it leaves alone."""

    def __init__(self, options: SectionOptions, listed: Collection[str], catalog: Catalog, records: StateFiles) -> None:
        self._options = options
        self._catalog = catalog
        self._records = records
        self._is_signed = options.signed_spec is not None
        self._before = records.accepted_units()
        self._owners = read_owners(records)
        self._listed = set(listed)
        if options.origin.is_replay and not self._is_signed:  # its input has the units of the tasks too
            self._before = {}
            self._listed = set()
        self._unlisted = [unit for unit in ORDER if unit in self._before and unit not in listed]
        is_emptied = not listed and "host" in records.accepted_input()  # an empty section removes every unit
        self._owners = {**dict.fromkeys(self._unlisted, SECTION if is_emptied else UNKNOWN), **self._owners}
        self.kept = [unit for unit in self._unlisted if self._is_kept(unit)]

    def claims(self, units: Iterable[str]) -> dict[str, str]:
        """Return the new owners after the section was accepted for these units."""
        inferred = {unit: UNKNOWN for unit in self._records.accepted_units() if self._owners.get(unit) == UNKNOWN}
        return {**inferred, **{unit: SECTION for unit in units if unit in self._listed and not self._is_kept(unit)}}

    def waiting_removals(self, requests: Sequence[UnitRequest], host: Host) -> dict[str, Outcome]:
        """Return the outcome of each removal that has to be asked for by name. Changes nothing."""
        waiting: dict[str, Outcome] = {}
        for request in requests:
            unit = request.unit
            is_foreign = unit in self._unlisted and self._owners.get(unit) not in (SECTION, OMITTED)
            if not (request.leaves and is_foreign) or self._is_named(unit):
                continue
            is_needed = unit == IOMMU and VFIO in (*waiting, *self.kept, *self._listed)
            if is_needed or self._may_disturb(request, host):
                wait = Pending("HeldBack", self._wait_message(unit))
                waiting[unit] = Outcome(
                    unit, changed=False, state="progressing", pending=(wait,), absent=True, removal="waiting"
                )
        return waiting

    def warnings(self, outcomes: Sequence[Outcome], warned: Collection[str]) -> list[str]:
        """Return what the pass means for the units of tasks. The units in `warned` have their warning."""
        warnings = []
        accepted = self._records.accepted_units()
        for outcome in outcomes:
            unit = outcome.unit
            is_tasks = self._owners.get(unit) in (TASK, KEPT)
            if is_tasks and outcome.removal in ("done", "planned") and not (unit in warned or self._is_named(unit)):
                warnings.append(
                    f"{unit}: The host's section removes this unit, which a task applied. {self._to_keep()}"
                )
            elif self._is_kept(unit) and unit in self._listed and accepted.get(unit) != self._before[unit]:
                warnings.append(
                    f"{unit}: The host's section replaces the settings of a task with exclusive: false. Set the unit "
                    "in only one of them."
                )
        changed = [outcome.unit for outcome in outcomes if outcome.changed and not outcome.absent]
        for unit in self.kept:
            if self._is_named(unit):
                warnings.append(f"{unit}: Not removing a unit with exclusive: false. Use state: absent in its module.")
            if needed := [other for other in changed if dependents_of([other], [unit])]:
                warnings.append(f"{unit}: The section changed {', '.join(needed)}. Run this unit's task after it.")
        return warnings

    def _is_kept(self, unit: str) -> bool:
        """Nothing unsigned may extend a signed spec."""
        return self._owners.get(unit) == KEPT and not self._is_signed

    def _is_named(self, unit: str) -> bool:
        """A longer `only` does not count, because --skip-tags fills it with all other units."""
        if unit == K8S_JOIN and self._options.force_leave:
            return True
        return unit in (self._options.known or ()) or list(self._options.only or ()) == [unit]

    def _may_disturb(self, request: UnitRequest, host: Host) -> bool:
        """Predict the removal. One that fails or waits may hide steps, which the agent would take later."""
        predicted = PredictedHost(host)
        context = section_context(self._options)
        outcome = reconcile_unit(request, self._catalog, predicted, StateFiles(predicted), ANY_DISRUPTION, context)
        if is_refused(outcome):  # the pass reports that, and remembers nothing
            return False
        if outcome.failure or any(step.disruption != "none" or step.later for step in outcome.steps):
            return True
        return any(wait.reason != "RebootRequired" and not wait.by_rollout for wait in outcome.pending)

    def _wait_message(self, unit: str) -> str:
        origin = "a task applied it"
        if self._owners[unit] == UNKNOWN:
            origin = "the host has no record of whether a task applied it"
        return (
            f"{unit}: The section lacks this unit, but {origin}, and its removal may disturb workloads. "
            f"{self._to_keep()} To remove it, use state: absent in its module, or name it in known "
            f"(role: bcd_converge_known={unit}, command: --only {unit})."
        )

    def _to_keep(self) -> str:
        if self._is_signed:
            return "To keep it, sign a spec that has it."
        return "To keep it, set exclusive: false on the task, or add the unit to the section."

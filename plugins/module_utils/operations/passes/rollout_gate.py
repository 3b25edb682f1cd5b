# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Leave the changes that a rollout has planned for this host to the rollout.

A marked unit takes only the settings that the host has accepted, those from before the mark, and those that need no
step. If the rollout's target was accepted before the mark, the unit is limited to harmless steps instead.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from ...converge.accepted_input import is_refused
from ...converge.options import Origin
from ...converge.order import Catalog
from ...engine.codes import Disruption, WaitReason
from ...engine.host import Host
from ...engine.lease import read_lease
from ...engine.outcome import Outcome, Pending
from ...engine.plan import Unit
from ...engine.predicted_host import PredictedHost
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...engine.unit_names import GPU_SHARING, NVIDIA_DRIVER
from ...system.maintenance.rollout_plan import FILE, save_mark
from ...system.maintenance.rollout_record import APPLYING, DONE, MID_CHANGE, ROLLING_BACK, read_record
from .hold_back import HoldBackPlans, changes_packages, is_disruptive

ENDED_BY_ROLLOUT: tuple[WaitReason, ...] = ("HeldBack", "Busy")


class RolloutGate:
    """One pass over a marked host. `mark` is the text of its state file. Raises StepFailed."""

    def __init__(self, mark: str, host: Host, records: StateFiles, origin: Origin, is_ignored: bool) -> None:
        record = read_record(host)
        self._mark = FILE.parse(mark)
        self._host = host
        self._records = records
        self._is_ignored = is_ignored
        self._phase = record.phase if record else DONE
        self._is_open = is_ignored or (origin is Origin.ROLLOUT and self._phase in (APPLYING, ROLLING_BACK))
        self._rebooted_for = records.rebooted_for()  # read now, because the first unit's reconcile clears it
        self._overridden: set[str] = set()
        self._reached: dict[str, bool] = {}

    def around(self, catalog: Catalog) -> Catalog:
        """Return the catalog with its marked units behind the gate."""

        def load(name: str) -> Unit:
            unit = catalog(name)
            if name not in self._mark.units:
                return unit
            return unit._replace(converge=partial(self._converge, unit))

        return load

    def finish(self) -> None:
        """Unmark the units that an operator has overridden, or all once each has reached its target.

        The mark stays while a rollout works on the host, or has left it unfinished or failed. Raises StepFailed.
        """
        if self._host.predicted or self._phase != DONE or read_lease(self._host):
            return
        applied = self._records.applied()
        left = {unit: change for unit, change in self._mark.units.items() if unit not in self._overridden}
        if all(self._reached.get(unit, change.target is None and unit not in applied) for unit, change in left.items()):
            left = {}
        if left != self._mark.units:
            save_mark(self._host, self._mark._replace(units=left))

    def _converge(self, unit: Unit, goal: Goal, host: Host, records: StateFiles, limit: Disruption) -> Outcome:
        """`unit` is the goal's unit without the hooks that remember its settings."""
        change = self._mark.units[unit.name]
        loop = unit.converge or converge
        is_accepted = goal.settings == records.accepted_units().get(unit.name)
        is_earlier = goal.settings == change.before
        is_begun = self._phase in MID_CHANGE or unit.name in self._rebooted_for
        is_unreached = is_earlier and change.was_accepted
        if self._is_open or (is_accepted and is_begun) or ((is_accepted or is_earlier) and not is_unreached):
            outcome = loop(goal, host, records, limit)
        elif is_accepted:
            outcome = self._repair(loop, goal, host, records)
        else:
            outcome = self._hold_back(goal._replace(unit=unit), host, records) or loop(goal, host, records, limit)
        if not host.predicted:
            self._reached[unit.name] = outcome.state == "converged" and goal.settings == change.target
            if self._is_ignored and records.is_requested(unit.name, goal.settings):
                self._overridden.add(unit.name)
        return outcome

    def _repair(self, loop: Callable[..., Outcome], goal: Goal, host: Host, records: StateFiles) -> Outcome:
        """Take only the steps that disturb nothing, and none of a plan that changes the driver's packages."""
        if goal.unit.name == NVIDIA_DRIVER:
            goal = goal.with_hook(HoldBackPlans(changes_packages))
        elif goal.unit.name == GPU_SHARING:  # a service that is only enabled would start at the next boot
            goal = goal.with_hook(HoldBackPlans(partial(is_disruptive, GPU_SHARING)))
        outcome = loop(goal, host, records, "none")
        others = tuple(wait for wait in outcome.pending if wait.reason not in ENDED_BY_ROLLOUT)
        if others == outcome.pending:
            return outcome
        return outcome._replace(state="progressing", pending=(*others, self._wait(goal.unit.name)))

    def _hold_back(self, goal: Goal, host: Host, records: StateFiles) -> Outcome | None:
        """Return the outcome of a unit that is left as it is, or None if the goal needs no step."""
        name = goal.unit.name
        predicted = PredictedHost(host)
        goal = goal.with_hook(HoldBackPlans(lambda step: step.kind != "record"))
        outcome = converge(goal, predicted, StateFiles(predicted))
        if is_refused(outcome):
            return outcome
        if outcome.state == "converged":
            return None
        reboot = records.reboot_reasons().get(name)
        is_ineffective = name in records.ineffective_reboots()
        earlier = []
        if reboot:
            earlier.append(Pending("RebootRequired", reboot, ineffective=is_ineffective))
        return outcome._replace(
            changed=False,
            state="progressing",
            pending=(*earlier, self._wait(name)),
            steps=(),
            notes=(outcome.failure.message,) if outcome.failure else (),
            failure=None,
        )

    def _wait(self, unit: str) -> Pending:
        message = (
            f"{unit}: The change is held back for a rollout that is unfinished or has failed. Finish the rollout, "
            "unless you set ignore_rollout: true."
        )
        return Pending("HeldBack", message, by_rollout=True)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Hold back a unit's whole plan, because its harmless steps may prepare the others, as for the next boot."""

from __future__ import annotations

from collections.abc import Callable

from ...engine.outcome import Pending
from ...engine.plan import Hook, Plan
from ...engine.step import Step
from ...engine.unit_names import NVIDIA_DRIVER


class HoldBackPlans(Hook):
    """Waits as HeldBack in place of any plan that has a matching step."""

    def __init__(self, matches: Callable[[Step], bool], message: str = "") -> None:
        self._matches = matches
        self._message = message

    def revise_plan(self, plan: Plan) -> Plan:
        if not any(map(self._matches, plan.steps)):
            return plan
        return plan._replace(steps=(), pending=(*plan.pending, Pending("HeldBack", self._message)))


def changes_packages(step: Step) -> bool:
    """Only a package transaction has a `watch`. Check mode knows it only after the index is refreshed."""
    return bool(step.watch) or step.kind == "later"


def is_disruptive(unit: str, step: Step) -> bool:
    """Return whether the step disturbs workloads or changes the driver's packages."""
    return step.disruption != "none" or (unit == NVIDIA_DRIVER and changes_packages(step))

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The shapes of the results that hosts return and the controller decides on. The modules' RETURN explains the keys.

Python 3.9 has no `NotRequired`, so the optional keys of a shape are in a base class.
"""

from __future__ import annotations

from typing import Any, TypedDict

from .codes import ConditionType, Disruption, FailureReason, Removal, SectionState, UnitState, WaitReason


class _OptionalStepKeys(TypedDict, total=False):
    known_after: str


class StepEntry(_OptionalStepKeys):
    """An entry of `steps`."""

    action: str
    disruption: Disruption
    done: bool


class _OptionalWaitKeys(TypedDict, total=False):
    by_rollout: bool
    blocked: bool
    by_slurm_conf: bool
    by_release: bool
    by_site: bool
    by_hold: bool
    drainable: bool
    in_use: bool
    running_work: list[str]
    way_back: str
    details: list[str]
    gpus: list[str]
    containers: list[str]


class WaitEntry(_OptionalWaitKeys):
    """An entry of `pending`."""

    reason: WaitReason
    message: str


class ConditionEntry(TypedDict):
    """An entry of `conditions`. The reason is a `ConditionReason`, but that of RebootRequired lists units."""

    type: ConditionType
    status: str
    reason: str
    message: str


class _OptionalUnitKeys(TypedDict, total=False):
    advice: list[str]
    removed_settings: list[str]
    planned_gpus: list[str]  # of mig-layout in check mode
    msg: str  # after a failure, and for a wait that fails the unit's own task
    # After a failure
    reason: FailureReason
    retryable: bool
    refused_by_config: bool
    # For a section's units
    absent: bool
    removal: Removal | None
    # With `target: image`
    deferred: list[str]


class UnitResult(_OptionalUnitKeys):
    """The keys that every unit returns. A unit may add its own."""

    unit: str
    changed: bool
    state: UnitState
    pending: list[WaitEntry]
    reboot_required: bool
    reboot_now: bool
    conditions: list[ConditionEntry]
    steps: list[StepEntry]
    notes: list[str]
    diff: list[dict[str, str]]


class SectionStatus(TypedDict):
    """The result key `section`."""

    state: SectionState
    message: str
    observed_generation: int | None
    conditions: list[ConditionEntry]


class SectionResult(TypedDict, total=False):
    """The keys that the controller reads from a result of host_section or host_plan. A failed task may lack any."""

    units: list[UnitResult]
    section: SectionStatus
    superseded: list[str]
    unlisted: list[str]
    dropped: list[str]
    secrets_needed: list[str]
    msg: str
    ansible_facts: dict[str, Any]

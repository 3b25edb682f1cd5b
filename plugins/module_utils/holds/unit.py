# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The `Unit` objects through which the engine reconciles holds. They are not part of the host section.

UNIT reconciles all holds. ACKNOWLEDGEMENT_UNIT drops acknowledged events without touching a hold. `slice_unit`
manages one slice, for a workload manager that keeps its own holds.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.plan import History, Plan, PlanBuilder, Unit
from ..engine.settings import Field, strict
from ..errors import Refused, StepFailed
from ..nvidia.claims import read_pending_releases
from . import assignment, events, plan, slices
from .assignment import LIMITS_FIELDS, MAX_NUMBER, Limits
from .probe import probe
from .record import parse, record_path
from .state import Event, Held, Slice, State

FIELDS = (Field("acknowledge", "acknowledge", (list,)),)

NAME = "slice"


class SliceState(NamedTuple):
    """A slice (None if it does not exist) and the host's cgroup controllers."""

    slice: Slice | None
    controllers: Mapping[str, str] = {}


def _probe_holds(host: Host, section: assignment.Section | None, history: History) -> State:
    return State() if section is None else probe(host, section, history)


def _plan_nothing(_observed: State, _history: History) -> Plan:
    """Return an empty plan. Holds are released by a section without assignments, not by removing the section."""
    return Plan()


UNIT = Unit(
    assignment.UNIT, assignment.FIELDS, assignment.check, _probe_holds, plan.plan, _plan_nothing, recorded=False
)


def _check_acknowledgement(given: Mapping[str, Any]) -> frozenset[str]:
    return frozenset(given["acknowledge"])


def _probe_acknowledgement(host: Host, accepted: frozenset[str], _history: History) -> events.JournalState:
    """Read the journal, and find the acknowledged events whose bind or release is still in progress."""
    journal = events.read_events(host)
    acknowledged = [event for event in journal if event.id in accepted and not event.error]
    if not acknowledged:
        return events.JournalState(journal)
    waiting = read_pending_releases(host)
    lost = any(release.error for release in waiting)
    names = {release.allocation for release in waiting}
    unfinished = (
        event.id
        for event in acknowledged
        if events.is_in_progress(event, _read_hold(host, event), lost or event.allocation in names)
    )
    return events.JournalState(journal, frozenset(unfinished))


def _read_hold(host: Host, event: Event) -> Held | None:
    path = record_path(event.allocation)
    try:
        text = host.read(path)
        return None if text is None else parse(path, text)
    except StepFailed as error:
        return Held(event.allocation, error=error.message)


def _refuse_removal(_observed: events.JournalState, _history: History) -> Plan:
    raise Refused("Events cannot be removed like a unit. Acknowledge them instead.")


ACKNOWLEDGEMENT_UNIT = Unit(
    assignment.UNIT,
    FIELDS,
    _check_acknowledgement,
    _probe_acknowledgement,
    events.plan_acknowledgement,
    _refuse_removal,
    recorded=False,
)


def _check_limits(given: Mapping[str, Any]) -> Limits:
    """Validate a slice's limits, or raise Refused."""
    values = strict(NAME, LIMITS_FIELDS, given)
    out_of_range = [
        f"{key} is {value}" for key, value in values.items() if isinstance(value, int) and not 0 <= value <= MAX_NUMBER
    ]
    limits = Limits(**{key: value or None for key, value in values.items()})
    error = f"{', '.join(out_of_range)}: use 0 to {MAX_NUMBER}." if out_of_range else slices.cpulist_error(limits)
    if error:
        raise Refused(f"{NAME}: {error}")
    return limits


def slice_unit(allocation: str) -> Unit:
    """Return a unit for one allocation's slice. It is not recorded in the last applied configuration."""

    def probe_slice(host: Host, settings: Limits | None, _history: History) -> SliceState:
        return SliceState(
            slices.read_slices(host).get(allocation), slices.read_controllers(host) if settings is not None else {}
        )

    def plan_limits(settings: Limits, observed: SliceState, _history: History) -> Plan:
        builder = PlanBuilder()
        with builder.group(allocation):
            slices.plan_limits(builder, allocation, settings, observed.slice, observed.controllers)
        return builder.plan()

    def plan_removal(observed: SliceState, _history: History) -> Plan:
        builder = PlanBuilder()
        with builder.group(allocation):
            if observed.slice is not None and observed.slice.populated:
                builder.wait(
                    "Busy", f"{slices.slice_name(allocation)} still has processes. It will be stopped after they exit."
                )
            slices.plan_stop(builder, allocation, observed.slice)
        return builder.plan()

    return Unit(NAME, LIMITS_FIELDS, _check_limits, probe_slice, plan_limits, plan_removal, recorded=False)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every change to asked.json (engine/asked.py), the input that root keeps so that the agent can apply it again.

A unit's new settings are saved once they are planned without a refusal and before the first step, together with the
limit and generation that they came with. Everything else is saved at the end of a run in which nothing was refused.
So a refused or killed run never lifts the agent's limit for settings that it did not replace.

A task's changes reach the file only when the task has ended: until then, `StateFiles.if_killed` takes them out.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

from ..engine.asked import Asked, KeptHolds, KeptSection, Settings, SpecEntry, to_kept
from ..engine.codes import DISRUPTIONS, Limit
from ..engine.outcome import Outcome
from ..engine.plan import Hook, Plan, Unit
from ..engine.state_files import StateFiles
from ..engine.unit_names import K8S_JOIN
from ..engine.writer_kinds import Claims, Writer
from ..errors import BcdError, Refused
from .options import ANY_DISRUPTION, SectionOptions
from .policy import Policy
from .summary import UnitRequest

Edit = Callable[[Asked], Asked]


def is_refused(outcome: Outcome) -> bool:
    """Return whether the unit's input was refused."""
    return outcome.failure is not None and outcome.failure.reason == "Refused"


def is_accepted(request: UnitRequest, outcome: Outcome, records: StateFiles) -> bool:
    """Return whether the unit's input was accepted. A unit that failed may not have got as far as remembering it."""
    return outcome.failure is None or (not is_refused(outcome) and records.is_requested(request.unit, request.settings))


def is_left_to_rollout(request: UnitRequest, outcome: Outcome, records: StateFiles) -> bool:
    """Return whether the unit keeps its earlier input, because a rollout holds the new one back."""
    return any(wait.by_rollout for wait in outcome.pending) and not records.is_requested(request.unit, request.settings)


def is_stricter(limit: str, other: str) -> bool:
    """Return whether one max_disruption allows less than another."""
    return other in DISRUPTIONS and DISRUPTIONS.index(limit) < DISRUPTIONS.index(other)


# Pure edits of the record


def _with_key(mapping: Mapping[str, Any], key: str, value: Any) -> dict[str, Any]:
    """Return a copy with the key set, or removed for None."""
    return {name: it for name, it in {**mapping, key: value}.items() if it is not None}


def with_settings(asked: Asked, unit: str, settings: Settings | None) -> Asked:
    """Return the record with a unit's settings, or for None without the unit."""
    asked = asked._replace(units=_with_key(asked.units or {}, unit, settings))
    return with_writers(asked, unit, {}, None) if settings is None else asked


def with_writers(asked: Asked, unit: str, claims: Claims, dropped: Sequence[Writer] | None) -> Asked:
    """Return the record with a unit's writers, and those of them that have dropped it."""
    return asked._replace(
        writers=_with_key(asked.writers, unit, claims or None),
        dropped=_with_key(asked.dropped, unit, dropped),
        unrecorded=[part for part in asked.unrecorded if part != "host"],
    )


def with_dropped(asked: Asked, unit: str, writers: Collection[Writer] | None = None) -> Asked:
    """Return the record in which these writers, or else all, no longer ask for the unit."""
    claims = asked.writers.get(unit, {})
    dropped = {*asked.dropped.get(unit, ()), *(claims if writers is None else writers)}
    return with_writers(asked, unit, claims, sorted(dropped))


def with_unit_of(asked: Asked, unit: str, earlier: Asked) -> Asked:
    """Return the record with the unit as an earlier one has it."""
    asked = with_settings(asked, unit, (earlier.units or {}).get(unit))
    asked = with_writers(asked, unit, earlier.writers.get(unit, {}), earlier.dropped.get(unit))
    return asked._replace(limits=_with_key(asked.limits, unit, earlier.limits.get(unit)))


def with_generation(asked: Asked, part: str, generation: int | None, *, resets: bool = False) -> Asked:
    """Return the record after "host" or "devices" has accepted a generation."""
    if generation is None or (not resets and generation <= asked.newest.get(part, generation - 1)):
        return asked
    return asked._replace(newest={**asked.newest, part: generation})


def with_limit(asked: Asked, limit: Limit, units: Collection[str], ceiling: Limit = ANY_DISRUPTION) -> Asked:
    """Return the record with the limit of these units, which needs no entry unless it is below the `ceiling`."""
    limits = {unit: value for unit, value in asked.limits.items() if unit not in units or value == limit}
    if is_stricter(limit, ceiling):
        limits.update(dict.fromkeys(units, limit))
    return asked._replace(limits=limits)


def with_unit_options(asked: Asked, units: Collection[str], options: SectionOptions, policy: Policy) -> Asked:
    """Return the record after a run that was accepted for these units. The host's limit stays."""
    may_outlast_host = policy.is_module or policy.is_named  # another input may lift the host's limit
    ceiling = ANY_DISRUPTION if may_outlast_host else asked.host.max_disruption
    asked = with_generation(with_limit(asked, options.max_disruption, units, ceiling), "host", options.generation)
    if K8S_JOIN in units and not policy.is_module:
        return asked._replace(host=asked.host._replace(node_id=options.node_id, site=options.site))
    return asked


def with_host_options(asked: Asked, options: SectionOptions, staying: Collection[str], *, resets: bool) -> Asked:
    """Return the record after an accepted whole section. Only the units that are `staying` keep their options."""
    host = to_kept(KeptSection, options._asdict())
    if K8S_JOIN in staying:  # its labels have them
        host = host._replace(node_id=asked.host.node_id, site=asked.host.site)
    limits = {unit: limit for unit, limit in asked.limits.items() if unit in staying}
    return with_generation(asked._replace(host=host, limits=limits), "host", options.generation, resets=resets)


def with_holds(asked: Asked, devices: KeptHolds, writers: Mapping[str, Writer]) -> Asked:
    """Return the record with the holds' input of all writers."""
    unrecorded = [part for part in asked.unrecorded if part != "devices"]
    return asked._replace(devices=devices, hold_writers=writers, unrecorded=unrecorded)


# Writes, each of which raises StepFailed


def remember(records: StateFiles, edit: Edit) -> None:
    """Save an edit that is made of the functions above."""
    records.save_asked(edit(records.asked()))


def confirm(records: StateFiles, edit: Edit) -> None:
    """Save the last edit of a run, together with the changes that a kill would have taken out."""
    records.if_killed = None
    remember(records, edit)


def remember_unit(records: StateFiles, unit: str, settings: Settings | None) -> None:
    """Save a unit's settings, or None for a removal. A new file starts from the applied units."""
    if not records.is_requested(unit, settings):
        asked = with_settings(records.asked()._replace(units=records.accepted_units()), unit, settings)
        records.save_asked(records.with_accepted(asked, unit) if records.with_accepted else asked)


def remember_dropped(records: StateFiles, units: Collection[str]) -> None:
    """Save that nobody enforces these units until an input lists them again."""
    asked = records.asked()
    for unit in records.accepted_units().keys() & set(units):
        asked = with_dropped(asked, unit)
    records.save_asked(asked)


def remember_generation(records: StateFiles, part: str, generation: int, digest: str | None = None) -> None:
    """Make a NodeSpec's generation the newest of "host" or "devices", whatever becomes of its input."""
    asked = with_generation(records.asked(), part, generation, resets=True)
    records.save_asked(asked._replace(newest_units=digest or asked.newest_units))


def remember_spec(records: StateFiles, part: str, entry: SpecEntry) -> None:
    """Save what a control plane has last sent for "host" or "devices"."""
    asked = records.asked()
    records.save_asked(asked._replace(from_spec={**asked.from_spec, part: entry}))


def remember_section(records: StateFiles, section: Asked) -> None:
    """Put back the units' parts of an earlier record in one write, so that the agent cannot apply the later ones."""
    asked = records.asked()
    parts = {name: getattr(section, name) for name in ("units", "writers", "dropped", "host", "limits")}
    records.save_asked(asked._replace(**parts, newest=_with_key(asked.newest, "host", section.newest.get("host"))))


def remember_numbering(records: StateFiles, unit: str, addresses: Sequence[str]) -> None:
    """Save the PCI addresses that a unit's indexes count."""
    asked = records.asked()
    if list(asked.numbering.get(unit, ())) != addresses:
        records.save_asked(asked._replace(numbering=_with_key(asked.numbering, unit, addresses or None)))


def remember_origins(records: StateFiles, **lists: Collection[str]) -> None:
    """Save `listed`, `own` or `from_helper`, which root_lists.py explains."""
    changes: dict[str, Any] = {name: sorted(entries) for name, entries in lists.items()}
    records.save_asked(records.asked()._replace(**changes))


def remembering_unit(unit: Unit, settings: Settings | None, records: StateFiles) -> Unit:
    """Return the unit with a hook that remembers its settings (None for a removal) once they are accepted."""
    if not unit.recorded:
        return unit
    return unit.with_hook(SaveWhenAccepted(lambda _plan: remember_unit(records, unit.name, settings)))


class SaveWhenAccepted(Hook):
    """Saves an input once it has a plan, or once its probe or planner ends with an error that is no refusal."""

    def __init__(self, save: Callable[[Plan | None], None]) -> None:
        self._save = save
        self._is_accepted = False

    def after_plan(self, settings: Any, observed: Any, plan: Plan) -> None:
        self._accept(plan)

    def on_error(self, error: BcdError) -> None:
        if not isinstance(error, Refused):
            self._accept(None)

    def _accept(self, plan: Plan | None) -> None:
        if not self._is_accepted:
            self._is_accepted = True
            self._save(plan)

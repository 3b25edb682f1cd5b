# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The last accepted input, which root keeps in ``asked.json`` so that the agent can apply it again.

The file has `units` (wire settings by unit), `host` and `devices` (the options beside them), `limits` (the
max_disruption of single units) and `newest` (the newest accepted generation, where `host` or `devices` has another).
root_lists.py keeps its `listed` and `own`, numbering.py its `numbering`, writers.py its `writers`,
generations.py its `newest_units`, and spec_record.py its `from_spec`.

A unit's new settings are written once they are planned without a refusal and before the first step, together with the
limit and generation that they came with. Everything else is written at the end of a run in which nothing was refused.
So a refused or killed run never lifts the agent's limit for settings that it did not replace.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

from ..engine.codes import DISRUPTIONS
from ..engine.outcome import Outcome
from ..engine.plan import Hook, Plan, Unit
from ..engine.state_files import StateFiles
from ..engine.unit_names import K8S_JOIN
from ..errors import BcdError, Refused
from .option_records import kept_part
from .options import ANY_DISRUPTION, HoldsOptions, Limit, SectionOptions
from .summary import UnitRequest

if TYPE_CHECKING:
    from ..holds.aliases import Selections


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
    return DISRUPTIONS.index(limit) < DISRUPTIONS.index(other)


def agent_limit(asked: Mapping[str, Any]) -> Limit:
    """Return the lowest remembered max_disruption. An unknown value allows nothing."""
    limits = [asked.get("host", {}).get("max_disruption"), *asked.get("limits", {}).values(), ANY_DISRUPTION]
    stored: list[Any] = [limit for limit in limits if limit is not None]
    if any(limit not in DISRUPTIONS for limit in stored):
        return "none"
    lowest: Limit = min(stored, key=DISRUPTIONS.index)
    return lowest


def newest_generation(asked: Mapping[str, Any], part: str) -> int | None:
    """Return the newest generation that was accepted for "host" or "devices"."""
    found = asked.get("newest", {}).get(part, asked.get(part, {}).get("generation"))
    return found if isinstance(found, int) else None


def remember_generation(part: str, generation: int, records: StateFiles, **parts: Any) -> None:
    """Make a generation the newest of "host" or "devices", whatever becomes of its input."""
    asked = records.accepted_input()
    stored = asked.get(part, {}).get("generation")
    records.save_accepted_input(**_newest(asked, part, generation, stored, resets=True), **parts)


def remember_units(
    limit: Limit, units: Collection[str], records: StateFiles, section: SectionOptions | None = None
) -> None:
    """Remember the options of a run that was accepted for these units only."""
    records.save_accepted_input(**unit_options(limit, units, records, section))


def unit_options(
    limit: Limit, units: Collection[str], records: StateFiles, section: SectionOptions | None = None
) -> dict[str, Any]:
    """Return the parts of the record that change when a run is accepted for these units. The host's limit stays."""
    asked = records.accepted_input()
    generation = section.generation if section else None
    host = asked.get("host", {})
    limits = asked.get("limits", {})
    limits = {unit: value for unit, value in limits.items() if unit not in units or value == limit}
    ceiling = agent_limit({"host": host}) if section else ANY_DISRUPTION  # a task's unit may outlast the host's limit
    if is_stricter(limit, ceiling):
        limits.update(dict.fromkeys(units, limit))
    parts = {"limits": limits, **_newest(asked, "host", generation, host.get("generation"))}
    if section and K8S_JOIN in units:
        parts["host"] = {**host, "node_id": section.node_id, "site": section.site}
    return parts


def remember_section(
    options: SectionOptions, units: Collection[str], staying: Collection[str], resets: bool, records: StateFiles
) -> None:
    """Remember the options of an accepted whole section. Of other units, only those `staying` keep their input."""
    asked = records.accepted_input()
    generation = options.generation
    if K8S_JOIN in staying:  # its labels have them
        options = options._replace(**{name: asked.get("host", {}).get(name) for name in ("node_id", "site")})
    if "units" in asked:
        records.save_accepted_input(
            units={unit: settings for unit, settings in asked["units"].items() if unit in units or unit in staying},
            host=kept_part(options),
            limits={unit: limit for unit, limit in asked.get("limits", {}).items() if unit in staying},
            **_newest(asked, "host", generation, generation, resets),
        )


def _newest(
    asked: Mapping[str, Any], part: str, generation: int | None, stored: Any, resets: bool = False
) -> dict[str, Any]:
    """Return the record's `newest` after a run of `generation`. `stored` is the generation that the part will have."""
    newest = newest_generation(asked, part)
    if generation is not None and (resets or newest is None or generation > newest):
        newest = generation
    marks = {name: value for name, value in asked.get("newest", {}).items() if name != part}
    if newest != stored:
        marks[part] = newest
    return {"newest": marks} if marks or "newest" in asked else {}


def remembering_unit(unit: Unit, settings: Mapping[str, Any] | None, records: StateFiles) -> Unit:
    """Return the unit with a hook that remembers its settings (None for a removal) once they are accepted."""
    if not unit.recorded:
        return unit
    return unit.with_hook(_SaveWhenAccepted(lambda: records.save_requested_unit(unit.name, settings)))


def remembering_holds(
    unit: Unit, options: HoldsOptions, resets: bool, records: StateFiles, selections: Selections, **more: Any
) -> Unit:
    """Return the holds' unit with a hook that remembers its options once they are accepted."""
    kept = kept_part(options)
    generation = options.generation
    parts = {"devices": kept, **more, **_newest(records.accepted_input(), "devices", generation, generation, resets)}
    chosen: dict[str, Mapping[str, str]] = dict(selections.current)
    if options.origin.is_replay:  # it has the GPUs in place of the selectors that were resolved
        chosen = {**selections.earlier(), **chosen}
    if chosen != selections.earlier():
        parts["selections"] = chosen
    return unit.with_hook(_SaveWhenAccepted(partial(records.save_accepted_input, **parts)))


class _SaveWhenAccepted(Hook):
    """Saves an input once it has a plan, or once its probe or planner ends with an error that is no refusal."""

    def __init__(self, save: Callable[[], None]) -> None:
        self._save = save
        self._is_accepted = False

    def after_plan(self, settings: Any, observed: Any, plan: Plan) -> None:
        self._accept()

    def on_error(self, error: BcdError) -> None:
        if not isinstance(error, Refused):
            self._accept()

    def _accept(self) -> None:
        if not self._is_accepted:
            self._is_accepted = True
            self._save()

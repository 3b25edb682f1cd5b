# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The last accepted input, which root keeps in ``asked.json`` so that the agent can apply it again.

The file has `units` (wire settings by unit), `host` and `devices` (the options beside them), `limits` (the
max_disruption of single units) and `newest` (the newest accepted generation, where `host` or `devices` has another).

A unit's new settings are written once they are planned without a refusal and before the first step, together with the
limit and generation that they came with. Everything else is written at the end of a run in which nothing was refused.
So a refused or killed run never lifts the agent's limit for settings that it did not replace.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Any

from ...engine.codes import DISRUPTIONS
from ...engine.outcome import Outcome
from ...engine.plan import History, Plan, Question, Unit
from ...engine.state_files import StateFiles
from ...engine.unit_names import K8S_JOIN
from ...errors import BcdError, Refused
from .options import ANY_DISRUPTION, HOLDS_OPTIONS
from .summary import UnitRequest

KEPT_HOST = ("generation", "max_disruption", "node_id", "site")
# The options of cdi_holds that describe the goal, as opposed to one run.
KEPT_DEVICES = tuple(
    name
    for name in HOLDS_OPTIONS
    if name not in ("acknowledge", "signed_spec", "max_disruption", "allow_older_generation")
)


def is_refused(outcome: Outcome) -> bool:
    """Return whether the unit's input was refused."""
    return outcome.failure is not None and outcome.failure.reason == "Refused"


def is_accepted(request: UnitRequest, outcome: Outcome, records: StateFiles) -> bool:
    """Return whether the unit's input was accepted. A unit that failed may not have got as far as remembering it."""
    return outcome.failure is None or (not is_refused(outcome) and records.is_requested(request.unit, request.settings))


def is_stricter(limit: str, other: str) -> bool:
    """Return whether one max_disruption allows less than another."""
    return DISRUPTIONS.index(limit) < DISRUPTIONS.index(other)


def agent_limit(asked: Mapping[str, Any]) -> str:
    """Return the lowest remembered max_disruption. An unknown value allows nothing."""
    limits = [asked.get("host", {}).get("max_disruption"), *asked.get("limits", {}).values(), ANY_DISRUPTION]
    known = (limit if limit in DISRUPTIONS else DISRUPTIONS[0] for limit in limits if limit is not None)
    return min(known, key=DISRUPTIONS.index)


def newest_generation(asked: Mapping[str, Any], part: str) -> int | None:
    """Return the newest generation that was accepted for "host" or "devices"."""
    found = asked.get("newest", {}).get(part, asked.get(part, {}).get("generation"))
    return found if isinstance(found, int) else None


def remember_units(params: Mapping[str, Any], units: Collection[str], records: StateFiles) -> None:
    """Remember the options of a run that was accepted for these units only."""
    records.ask(**unit_options(params, units, records))


def unit_options(params: Mapping[str, Any], units: Collection[str], records: StateFiles) -> dict[str, Any]:
    """Return the parts of the record that change when a run is accepted for these units. The host's limit stays."""
    asked, limit = records.asked(), params["max_disruption"]
    host, limits = asked.get("host", {}), asked.get("limits", {})
    limits = {unit: value for unit, value in limits.items() if unit not in units or value == limit}
    if is_stricter(limit, agent_limit({"host": host})):
        limits.update(dict.fromkeys(units, limit))
    parts = {"limits": limits, **_newest(asked, "host", params.get("generation"), host.get("generation"))}
    if "units" in params:  # a section; shared_settings.py tells by `host` that there has been one
        labels = ("node_id", "site") if K8S_JOIN in units else ()
        parts["host"] = {**host, **{name: params[name] for name in labels}}
    return parts


def remember_section(params: Mapping[str, Any], units: Collection[str], resets: bool, records: StateFiles) -> None:
    """Remember the options of an accepted whole section, and forget every unit that it does not name."""
    asked, generation = records.asked(), params["generation"]
    if "units" in asked:
        records.ask(
            units={unit: settings for unit, settings in asked["units"].items() if unit in units},
            host={name: params[name] for name in KEPT_HOST},
            limits={},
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
    """Return the unit, wrapped to remember its settings (None for a removal) once they are accepted."""
    return _on_acceptance(unit, lambda: records.save_requested_unit(unit.name, settings)) if unit.recorded else unit


def remembering_holds(unit: Unit, params: Mapping[str, Any], resets: bool, records: StateFiles) -> Unit:
    """Return the holds' unit, wrapped to remember its options once they are accepted."""
    options, generation = {name: params[name] for name in KEPT_DEVICES}, params["generation"]
    newest = _newest(records.asked(), "devices", generation, generation, resets)
    return _on_acceptance(unit, lambda: records.ask(devices=options, **newest))


def _on_acceptance(unit: Unit, keep: Callable[[], None]) -> Unit:
    """Return the unit, wrapped to call `keep` once a probe or plan ends without a refusal."""

    def probe(host: Any, settings: Any, history: History) -> Any:
        try:
            return unit.probe(host, settings, history)
        except Refused:
            raise
        except BcdError:
            keep()
            raise

    def planned(plan: Callable[[], Plan]) -> Plan:
        try:
            found = plan()
        except (Refused, Question):
            raise
        except BcdError:
            keep()
            raise
        keep()
        return found

    return unit._replace(
        probe=probe,
        plan=lambda settings, observed, history: planned(lambda: unit.plan(settings, observed, history)),
        absent=lambda observed, history: planned(lambda: unit.absent(observed, history)),
    )

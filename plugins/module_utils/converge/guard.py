# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The rule for destructive steps: none follows from a refused input or an older generation.

The role, the modules, the helper, the agent and the CLI all reach these checks through section.py and holds.py.
accepted_input.py has the other half of the rule: a refused input is not remembered.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from ..engine.codes import Limit
from ..engine.host import Host
from ..engine.predicted_host import PredictedHost
from ..engine.secret import RunContext
from ..engine.state_files import StateFiles
from ..engine.unit_names import ORDER
from ..errors import Refused, StaleGeneration
from ..formats.text import join_first
from .accepted_input import is_refused, is_stricter, remember, with_limit
from .options import ANY_DISRUPTION, HoldsOptions, SectionOptions
from .order import Catalog, reconcile_units
from .policy import Policy
from .summary import UnitRequest


def is_valid(unit: str, settings: Any, catalog: Catalog) -> bool:
    """Return whether the unit exists and its settings pass its check. The host is not probed."""
    if isinstance(settings, Refused):
        return False
    try:
        catalog(unit).check(dict(settings))
    except Refused:
        return False
    return True


def admit_signed(limit: Limit, units: Mapping[str, Any], catalog: Catalog, records: StateFiles) -> bool:
    """Return whether a run takes anything valid from a new signed spec; `units` has None for a unit to remove.

    If so the agent will apply the spec, even if this run is killed, so a stricter limit is remembered first.
    """
    valid = [unit for unit, settings in units.items() if settings is None or is_valid(unit, settings, catalog)]
    if valid and is_stricter(limit, records.asked().agent_limit):
        remember(records, lambda asked: with_limit(asked, limit, valid))
    return bool(valid) or not units


def refused_units(requests: Sequence[UnitRequest], catalog: Catalog, host: Host, context: RunContext) -> list[str]:
    """Return the units of a section that would be refused, without changing the host.

    Removals come first in a pass, and some refusals depend on the host, so the whole pass is predicted.
    """
    predicted = PredictedHost(host)
    records = StateFiles(predicted)
    applied = records.applied()
    invalid = [request.unit for request in requests if not _is_valid_request(request, applied, catalog)]
    if invalid or all(request.leaves for request in requests):
        return invalid
    outcomes = reconcile_units(requests, catalog, predicted, records, ANY_DISRUPTION, context)
    return [request.unit for request in requests if not request.leaves and is_refused(outcomes[request.unit])]


def _is_valid_request(request: UnitRequest, applied: Collection[str], catalog: Catalog) -> bool:
    if request.leaves:
        return request.unit in ORDER or request.unit in applied
    return is_valid(request.unit, request.settings, catalog)


def withheld_note(withheld: Sequence[str], refused: Sequence[str]) -> str:
    """Return the note that explains why units that left the section are still on the host."""
    return (
        f"Not removing {', '.join(withheld)} while {', '.join(refused)} is refused: "
        "fix the section, or remove the unit with its own module."
    )


def is_older(options: SectionOptions | HoldsOptions, part: str, records: StateFiles) -> bool:
    """Return whether a run's generation is below the newest one accepted for `part` ("host" or "devices")."""
    if options.generation is None or options.origin.is_replay or resets_generation(options):
        return False
    newest = records.asked().newest.get(part)
    return newest is not None and options.generation < newest


def is_ordered_by_node(options: SectionOptions | HoldsOptions, policy: Policy) -> bool:
    """Return whether the run has new input from an unsigned spec, which generations.py orders."""
    has_generation = policy.is_complete or (policy.is_spec and bool(options.generation))
    return has_generation and not (policy.is_signed or policy.is_replay)


def may_have_control_plane(policy: Policy, records: StateFiles) -> bool:
    """Return whether spec_record.py has to judge the input. Other hosts do not import it."""
    return not policy.is_replay and (policy.is_spec or policy.lacks_spec or bool(records.asked().from_spec))


def older_warnings(options: SectionOptions | HoldsOptions, part: str, records: StateFiles) -> list[str]:
    """Return the warning for a run that applies an older generation of "host" or "devices"."""
    if not is_older(options, part, records):
        return []
    newest = records.asked().newest.get(part)
    warning = (
        f"Generation {options.generation} of the {part} section is older than generation {newest}, which this host "
        "has accepted. It applies because it removes nothing. If it is stale, apply the newest input again."
    )
    return [warning]


def resets_generation(options: SectionOptions | HoldsOptions) -> bool:
    """Return whether the run's generation becomes the newest in any case. trust/acceptance.py orders signed specs."""
    return options.allow_older_generation or options.signed_spec is not None


def refuse_older_section(
    options: SectionOptions,
    named: Mapping[str, Any],
    catalog: Catalog,
    records: StateFiles,
    kept: Collection[str],
    known: Collection[str],
) -> None:
    """Raise Refused if the section is older and would remove a unit or setting, or reset or repartition a GPU.

    Settings are compared, not steps: the agent would take a step later that has to wait now.
    """
    if not is_older(options, "host", records):
        return
    asked = records.asked()
    before = {**records.applied(), **(asked.units or {})}
    units = [unit for unit in ORDER if unit not in kept and (options.only is None or unit in options.only)]
    losses = []
    for unit in units:
        if unit not in named:
            if unit in (*before, *known):
                losses.append(f"remove {unit}")
        elif catalog(unit).takes_gpus and named[unit] != before.get(unit):
            losses.append(f"change {unit}")
        elif catalog(unit).takes_gpus and is_stricter(asked.agent_limit, options.max_disruption):
            losses.append(f"raise max_disruption for {unit}")
        elif isinstance(named[unit], Mapping):
            losses += [f"remove {path}" for path in dropped_settings(before.get(unit), named[unit], unit)]
    _refuse(options, "host", records, losses)


def refuse_older_holds(options: HoldsOptions, held: Collection[str], records: StateFiles) -> None:
    """Raise Refused if checked options of an older generation would release a hold or a passed-through GPU."""
    passed = records.asked().devices.passthrough or ()
    gone = set(held) - {assignment["allocation_id"] for assignment in options.assignments or ()}
    gone |= {entry["gpu"] for entry in passed} - {entry["gpu"] for entry in options.passthrough or ()}
    _refuse(options, "devices", records, [f"release {name}" for name in sorted(gone)])


def dropped_settings(before: Any, after: Any, path: str) -> Iterator[str]:
    """Yield the path of each key and list item that the settings `before` have and those `after` lack."""
    if isinstance(before, Mapping) and isinstance(after, Mapping):
        for key, value in before.items():
            if key in after:
                yield from dropped_settings(value, after[key], f"{path} {key}")
            else:
                yield f"{path} {key}"
    elif isinstance(before, list) and isinstance(after, list):
        kept = set(map(repr, after))
        yield from (f"{path} {item}" for item in before if repr(item) not in kept)


def _refuse(options: SectionOptions | HoldsOptions, part: str, records: StateFiles, losses: Sequence[str]) -> None:
    if losses:
        raise StaleGeneration(
            f"Generation {options.generation} is older than generation "
            f"{records.asked().newest.get(part)}, "
            f"which this host has accepted, and would {join_first(losses, 5)}: "
            "use the newest input, or set allow_older_generation for one run."
        )

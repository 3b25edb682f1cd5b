# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reconcile one unit, for its own module or a helper request."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...engine.host import Host
from ...engine.outcome import Outcome
from ...engine.state_files import StateFiles
from ...errors import Refused
from ...formats.text import join_first
from ...trust.config import config_warnings
from .accepted_input import is_accepted, is_left_to_rollout, is_refused, remember_units, unit_options
from .agreement import agreed_node, agreed_unit
from .gate import apply_gate
from .guard import admit_signed, dropped_settings
from .numbering import with_numbering
from .options import Origin, SingleUnitRequest
from .order import Catalog, reconcile_unit
from .ownership import KEPT, SECTION, TASK, owners_part, save_owners
from .result import as_removal
from .root_lists import with_allowed_sources
from .shared_settings import Sharing
from .summary import UnitRequest


def reconcile_single_unit(
    unit: str, catalog: Catalog, request: SingleUnitRequest, host: Host, records: StateFiles
) -> tuple[Outcome, list[str]]:
    """Return the unit's outcome, and warnings. Raises BcdError for an error that comes before the unit."""
    records.require_readable()
    signed = apply_gate(
        host,
        request.signed_spec,
        lambda intent: {unit: _signed_settings(unit, request, intent)},
        lambda units: admit_signed(request.max_disruption, units, catalog, records),
    )
    sharing = Sharing(catalog, host, records)
    if signed is not None:
        settings = sharing.for_task(unit, signed[unit], "signed")
    else:
        settings = sharing.for_task(unit, request.settings, _sharing_mode(request))
    unmerged = _unmerged_warnings(unit, request, catalog, records)
    owners = {} if settings is None else _new_owners(unit, request, catalog)
    records.options(
        lambda name: {**unit_options(request.max_disruption, [name], records), **owners_part(records, owners)}
    )
    unit_request = UnitRequest(unit, settings, leaves=settings is None)
    was_applied = unit_request.leaves and unit in records.applied()
    catalog = with_numbering(with_allowed_sources(catalog, host, records, Origin.OPERATOR, sharing.inherited), records)
    outcome = reconcile_unit(unit_request, catalog, host, records, request.max_disruption, request.given)
    is_held = is_left_to_rollout(unit_request, outcome, records)
    if not (host.predicted or is_held) and is_accepted(unit_request, outcome, records):
        remember_units(request.max_disruption, [unit], records)
        save_owners(records, owners)
    if is_refused(outcome):
        unmerged = []
    if unit_request.leaves:
        outcome = as_removal(outcome, was_applied, records, host.predicted)
    return outcome, [*config_warnings(host), *outcome.warnings, *unmerged, *sharing.finish({unit: outcome})]


def _unmerged_warnings(unit: str, request: SingleUnitRequest, catalog: Catalog, records: StateFiles) -> list[str]:
    """Warn if a task with `exclusive: false` drops settings, because its unit cannot merge them."""
    if request.exclusive is not False or request.signed_spec is not None or catalog(unit).sharing:
        return []
    dropped = [path.strip() for path in dropped_settings(records.accepted_units().get(unit), request.settings, "")]
    if not dropped:
        return []
    warning = (
        f"{unit}: This unit does not merge settings, even with exclusive: false, so the task drops "
        f"{join_first(dropped, 5)}. To keep them, put all its settings in one task."
    )
    return [warning]


def _sharing_mode(request: SingleUnitRequest) -> str:
    if request.exclusive is not False:
        return "replace"
    if request.remove:
        return "remove"
    return "add"


def _new_owners(unit: str, request: SingleUnitRequest, catalog: Catalog) -> dict[str, str]:
    """Return the unit with its owner, unless the task only contributes to it."""
    if request.signed_spec is not None:  # the task applies a part of the signed section
        return {unit: SECTION}
    if request.exclusive is not False:
        return {unit: TASK}
    if catalog(unit).sharing:
        return {}
    return {unit: KEPT}


def _signed_settings(unit: str, request: SingleUnitRequest, intent: Any) -> Mapping[str, Any] | None:
    """Return the unit's signed settings, or None to remove it. Raises Refused if the options differ."""

    if request.remove:
        raise Refused(
            f"{unit}: exclusive: false cannot remove part of a signed spec. Sign a spec without the settings."
        )
    agreed_node(intent.node_id, request.given.node_id)
    return agreed_unit(intent.host, unit, request.settings)

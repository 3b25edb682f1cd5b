# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reconcile one unit, for its own module or a helper request."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..engine.host import Host
from ..engine.outcome import Outcome
from ..engine.secret import RunContext
from ..engine.spec_defaults import with_spec_defaults
from ..engine.state_files import StateFiles
from ..errors import Refused
from ..trust.config import config_warnings
from .accepted_input import is_accepted, is_left_to_rollout, remember_units, unit_options
from .guard import admit_signed
from .merging import Merge
from .node_spec.agreement import agreed_node, agreed_unit
from .node_spec.gate import apply_gate
from .numbering import with_numbering
from .options import Origin, SingleUnitRequest
from .order import Catalog, reconcile_unit
from .result import as_removal
from .root_lists import with_allowed_sources
from .success import describe_unmet
from .summary import UnitRequest
from .writers import WRITERS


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
    merge = _task_merge(request, catalog, host, records)
    settings = _merged_settings(unit, request, signed, merge)
    records.options(lambda name: {**unit_options(request.max_disruption, [name], records), **merge.record_part([name])})
    unit_request = UnitRequest(unit, settings, leaves=settings is None)
    was_applied = unit_request.leaves and unit in records.applied()
    catalog = with_numbering(with_allowed_sources(catalog, host, records, Origin.OPERATOR, merge.inherited), records)
    outcome = reconcile_unit(unit_request, catalog, host, records, request.max_disruption, _context(request, records))
    is_held = is_left_to_rollout(unit_request, outcome, records)
    if not (host.predicted or is_held) and is_accepted(unit_request, outcome, records):
        remember_units(request.max_disruption, [unit], records)
    merge.finish({unit: outcome}, may_wait=not describe_unmet([outcome], records))
    if unit_request.leaves:
        outcome = as_removal(outcome, was_applied, records, host.predicted)
    return merge.with_advice(outcome), [*config_warnings(host), *outcome.warnings]


def _task_merge(request: SingleUnitRequest, catalog: Catalog, host: Host, records: StateFiles) -> Merge:
    if request.signed_spec is not None:  # the task applies a part of the signed section
        return Merge("spec", WRITERS, catalog, host, records)
    if request.exclusive:
        return Merge("task", set(WRITERS) - {"spec"}, catalog, host, records)
    return Merge("task" if request.exclusive is None else "shared", (), catalog, host, records)


def _merged_settings(unit: str, request: SingleUnitRequest, signed: Mapping[str, Any] | None, merge: Merge) -> Any:
    """Return the unit's settings after the task, or None to remove the unit. Raises Refused."""
    given = request.settings if signed is None else with_spec_defaults(signed)[unit]
    if given is None or request.remove:
        return merge.remove(unit, given)
    return merge.set(unit, given)


def _context(request: SingleUnitRequest, records: StateFiles) -> RunContext:
    """A task that omits the node's id and site keeps those of the host's section, like any setting."""
    given = request.given._replace(is_spec=request.signed_spec is not None)
    stored = {} if request.exclusive else records.accepted_input().get("host", {})
    node_id = given.node_id or stored.get("node_id") or ""
    return given._replace(node_id=node_id, site=given.site or stored.get("site") or "")


def _signed_settings(unit: str, request: SingleUnitRequest, intent: Any) -> Mapping[str, Any] | None:
    """Return the unit's signed settings, or None to remove it. Raises Refused if the options differ."""

    if request.remove:
        raise Refused(f"{unit}: Cannot remove a part of a signed spec. Sign a spec without the settings.")
    agreed_node(intent.node_id, request.given.node_id)
    return agreed_unit(intent.host, unit, request.settings)

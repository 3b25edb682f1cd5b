# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run a unit's own module, or such a request to the helper, as a section of one unit."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, cast

from ...converge.finished import UNIT, Pass
from ...converge.one_unit import render_one, to_section
from ...converge.options import SingleUnitRequest
from ...converge.order import Catalog
from ...converge.policy import unit_policy
from ...converge.result import failed_unit, with_warnings
from ...converge.session import needs_helper, open_host
from ...converge.success import describe_unmet
from ...engine.results import ConditionEntry
from ...engine.secret import DEFAULT_SECRET_REFERENCE, RunContext, Secret
from ...errors import BcdError
from .features import export_if_configured
from .in_the_way import with_work_in_the_way
from .section import converge_section


def unit_context(params: Mapping[str, Any]) -> RunContext:
    """Return the context of one unit's module, whose `token` is the secret that `join_token_ref` names."""
    token = params.get("token")
    secrets = {params.get("join_token_ref") or DEFAULT_SECRET_REFERENCE: Secret(token.strip())} if token else {}
    force_leave = bool(params.get("force_leave"))
    return RunContext(secrets, params.get("node_id") or "", params.get("site") or "", "token", force_leave)


def unit_result(unit: str, catalog: Catalog, request: SingleUnitRequest, check_mode: bool) -> dict[str, Any]:
    """Reconcile the unit, or predict it in check mode, and return its result. Never raises BcdError."""
    try:
        if needs_helper():
            from ..helper_client.client import unit_by_helper

            return unit_by_helper(unit, request, check_mode)
        policy = unit_policy(request)
        with open_host(check_mode, unit) as (host, records):
            section = to_section(unit, request)
            finished = converge_section(section, host, records, catalog, policy)
            if finished.error:
                raise finished.error
            [outcome] = with_work_in_the_way(finished.outcomes, host, section)
            unmet = describe_unmet([outcome], records) if policy.judges_waits and not check_mode else ""
    except BcdError as error:
        return failure_result(unit, error, request.settings is None, check_mode)
    result = render_one(outcome._replace(changed=outcome.changed or finished.has_protected_env), request)
    warnings = list(finished.warnings)
    if unmet:
        result.setdefault("msg", unmet)
    if "msg" in result and not outcome.is_busy:
        from ...system.builder import with_image_hint

        result["msg"] = with_image_hint(result["msg"], host)
    if not check_mode:
        warnings += export_if_configured(Pass(UNIT, [result]), host)
    for condition in finished.conditions:  # after the export, which would keep it as this unit's
        result["conditions"].append(cast(ConditionEntry, condition._asdict()))
        result["notes"].append(condition.message)
    return with_warnings(result, warnings)


def failure_result(unit: str, error: BcdError, absent: bool, check_mode: bool) -> dict[str, Any]:
    """Return the result for an error that comes before the unit."""
    return with_warnings(
        failed_unit(unit, error, absent), [] if check_mode else export_if_configured(Pass(UNIT, error=error))
    )

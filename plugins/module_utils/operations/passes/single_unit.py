# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A pass over one unit with the features around it, for the unit's own module or a helper request."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, cast

from ...converge.finished import UNIT, Pass
from ...converge.one_unit import reconcile_single_unit
from ...converge.options import SingleUnitRequest
from ...converge.order import Catalog
from ...converge.result import failed_unit, render_unit, with_warnings
from ...converge.session import condition_journal, needs_helper, open_host, refuse_unbooted_image
from ...converge.success import describe_unmet
from ...engine.results import ConditionEntry
from ...engine.secret import DEFAULT_SECRET_REFERENCE, RunContext, Secret
from ...engine.unit_names import ORDER
from ...errors import BcdError
from .boot_check import boot_conditions, postpone_reboot
from .features import export_if_configured, obeying_rollout, protect_holds, refresh_holds, with_slurm
from .in_the_way import with_work_in_the_way
from .intended import record_new_devices
from .sparing import sparing_driver
from .undone import undone_warnings, with_others_restored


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
        units = with_slurm(catalog)
        if request.spare_driver or (request.spare_driver is None and request.signed_spec is None):
            units = sparing_driver(units)
        # pylint: disable-next=used-before-assignment  # it misses the tuple that the first item binds
        with open_host(check_mode, unit) as (host, records), obeying_rollout(units, host, records) as gated:
            refuse_unbooted_image(host)
            outcome, warnings = reconcile_single_unit(unit, gated, request, host, records)
            others = set(ORDER) - {unit}
            [outcome] = with_others_restored([outcome], others, host, records)
            warnings += refresh_holds([outcome], host, records)
            warnings += record_new_devices([outcome], host)
            warnings += undone_warnings([outcome], others, host, records)
            if exposed := protect_holds(host, records):
                outcome = outcome._replace(changed=True)
                warnings += exposed
            if boot := boot_conditions(host):
                outcome = postpone_reboot(outcome)
                warnings.append(boot[0].message)
            if journal := condition_journal(host, records):
                warnings += journal.observe_units([outcome], is_whole=False, boot=boot)
            [outcome] = with_work_in_the_way([outcome], host)
            unmet = "" if check_mode or request.signed_spec is not None else describe_unmet([outcome], records)
    except BcdError as error:
        return failure_result(unit, error, request.settings is None, check_mode)
    result = render_unit(outcome)
    if unmet:
        result.setdefault("msg", unmet)
    if "msg" in result and not outcome.is_busy:
        from ...system.builder import with_image_hint

        result["msg"] = with_image_hint(result["msg"], host)
    if not check_mode:
        warnings += export_if_configured(Pass(UNIT, [result]), host)
    for condition in boot or ():  # after the export, which would keep it as this unit's
        result["conditions"].append(cast(ConditionEntry, condition._asdict()))
        result["notes"].append(condition.message)
    return with_warnings(result, warnings)


def failure_result(unit: str, error: BcdError, absent: bool, check_mode: bool) -> dict[str, Any]:
    """Return the result for an error that comes before the unit."""
    return with_warnings(
        failed_unit(unit, error, absent), [] if check_mode else export_if_configured(Pass(UNIT, error=error))
    )

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Apply the units that waited on a reboot from the last accepted input: the first part of a restore."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from ..converge import summary
from ..converge.accepted_input import is_stricter
from ..converge.node_spec.desired import accepted_config, unit_names
from ..converge.options import Origin
from ..converge.result import error_result, render_unit
from ..converge.session import open_host
from ..engine.codes import Limit
from ..engine.host import Host
from ..engine.results import UnitResult
from ..engine.state_files import StateFiles
from ..engine.unit_names import GPU_UNITS, NVIDIA_DRIVER, dependents_of
from ..errors import BcdError
from ..operations.passes.section import converge_section
from ..operations.slurm_gres.passes import follow_devices


def reapply_units(rebooted_for: list[str], limit: Limit) -> dict[str, Any]:
    """Return the `units` that waited, and the messages of those that are `not_ready`. A failure adds `msg`."""
    try:
        with open_host(check_mode=False, what="restore") as (host, records):
            results = reapply(rebooted_for, limit, host, records)
    except BcdError as error:
        return {**error_result(error), "units": [], "not_ready": []}
    failure = {"msg": summary.message_of(results)} if summary.fails(results, "failed") else {}
    not_ready = [
        wait["message"]
        for result in results
        for wait in result["pending"]
        if wait["reason"] == "NotReady" and result["unit"] in (NVIDIA_DRIVER, *GPU_UNITS)
    ]
    return {"changed": any(one["changed"] for one in results), "units": results, "not_ready": not_ready, **failure}


def reapply(rebooted_for: Collection[str], limit: Limit, host: Host, records: StateFiles) -> list[UnitResult]:
    """Return the result of each accepted unit that waited, and of gres.conf if the boot renumbered Slurm's GPUs."""
    results = _converge_accepted(rebooted_for, limit, host, records)
    return [*results, *(render_unit(it) for it in follow_devices(host, records, limit) if it.changed)]


def _converge_accepted(
    rebooted_for: Collection[str], limit: Limit, host: Host, records: StateFiles
) -> list[UnitResult]:
    """Converge the accepted units that waited, and their dependents. Raises BcdError if the input is refused.

    reboot.json stays as it is, so that a run that is killed or fails here is repeated by the next one.
    """
    options = accepted_config(host).host
    if options is None:
        return []
    only = [unit for unit in unit_names(options) if unit in rebooted_for or dependents_of(rebooted_for, [unit])]
    if not only:
        return []
    records.keeps_reboots = True
    lowest = limit if is_stricter(limit, options.max_disruption) else options.max_disruption
    finished = converge_section(
        options._replace(only=only, max_disruption=lowest, origin=Origin.ROLLOUT), host, records
    )
    if finished.error is not None:
        raise finished.error
    return [render_unit(outcome) for outcome in finished.outcomes if outcome.unit in only]

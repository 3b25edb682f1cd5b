# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan or apply a unit with its last applied settings, to find and restore what a disruption has undone."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any

from ..engine.codes import Disruption
from ..engine.host import Host
from ..engine.outcome import Outcome
from ..engine.plan import Unit
from ..engine.predicted_host import PredictedHost
from ..engine.secret import RunContext
from ..engine.state_files import StateFiles
from ..engine.unit_names import CONTAINER_TOOLKIT, GPU_SHARING, in_order
from ..nvidia import mps
from ..system.systemd.boot import starts_at_boot
from ..units import registry
from .numbering import with_numbering
from .options import ANY_DISRUPTION, Origin
from .order import Catalog, reconcile_unit
from .root_lists import RefuseRevoked
from .summary import UnitRequest


def plan_applied(units: Iterable[str], host: Host) -> dict[str, Outcome]:
    """Plan each of these units that is applied. Each sees the real host, so no unit's steps hide another's."""
    plans = {}
    for name in in_order(StateFiles(host).applied().keys() & set(units)):
        predicted = PredictedHost(host)
        plans[name] = reconcile_applied(name, predicted, StateFiles(predicted), ANY_DISRUPTION)
    return plans


def unconverged_units(units: Iterable[str], host: Host) -> list[str]:
    """Return those of the applied units that lack more than a reboot."""
    return [
        unit
        for unit, planned in plan_applied(units, host).items()
        if planned.steps or planned.failure or any(wait.reason != "RebootRequired" for wait in planned.pending)
    ]


def converge_advice(units: Sequence[str]) -> list[str]:
    """Return the warning of a run that has disrupted a GPU and does not restore these units, if there are any."""
    if not units:
        return []
    warning = (
        f"This change leaves other units unconverged. Converge {', '.join(units)} before the GPUs are used again: "
        "apply the whole section, or run each unit's task."
    )
    return [warning]


def reconcile_applied(
    name: str, host: Host, records: StateFiles, limit: Disruption, catalog: Catalog = registry.unit
) -> Outcome:
    """Reconcile an applied unit. The accepted input and the pending reboots stay as they are."""

    def load(_name: str) -> Unit:
        unit = catalog(name)._replace(recorded=False)
        if name == CONTAINER_TOOLKIT:
            unit = unit._replace(check=_check_toolkit)
        return unit.with_hook(RefuseRevoked(unit, host, records, Origin.ROLLOUT, fails=False))

    applied = records.applied()
    settings = _sharing_in_effect(host, records) if name == GPU_SHARING else applied[name]
    request = UnitRequest(name, settings, leaves=False)
    context = RunContext(units=frozenset(applied))
    return reconcile_unit(request, with_numbering(load, records), host, records, limit, context)


def _sharing_in_effect(host: Host, records: StateFiles) -> Any:
    """Return the applied settings, or those of MPS while its clients keep a change to time slicing waiting."""
    applied = records.applied()[GPU_SHARING]
    earlier = records.before_waiting().get(GPU_SHARING)
    if earlier and applied.get("mode") != "mps" and starts_at_boot(host, mps.SERVICE):
        return earlier
    return applied


def _check_toolkit(given: dict[str, Any]) -> Any:
    """Return the toolkit's settings without those that a restore must not begin.

    A cdiOnly that waits would take the GPUs from containers that are only paused. A version that no source has, or
    that the site's tasks have replaced, would keep the CDI spec from following the driver.
    """
    settings = {name: value for name, value in given.items() if name != "version"}
    return registry.unit(CONTAINER_TOOLKIT).check(settings).keeping_policy()

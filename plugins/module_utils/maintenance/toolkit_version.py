# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check container-toolkit's `version` before a rollout, and roll back to packages that no setting had pinned."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..converge.options import Origin
from ..converge.order import EMPTY_CONTEXT, reconcile_unit
from ..converge.root_lists import RefuseRevoked
from ..converge.summary import UnitRequest
from ..engine.host import Host
from ..engine.plan import History, Plan, PlanBuilder
from ..engine.reconcile import Goal, converge
from ..engine.state_files import StateFiles
from ..engine.unit_names import CONTAINER_TOOLKIT as UNIT
from ..errors import StepFailed
from ..system.distribution import distribution
from ..system.maintenance.rollout_record import Record
from ..system.packages.index import refresh
from ..system.packages.locks import locks_of, packages_with_locks
from ..system.packages.sources import plan_source
from ..units import registry
from ..units.container_toolkit.locks import PACKAGES
from ..units.container_toolkit.plan import SOURCE, State, plan
from ..units.container_toolkit.settings import Settings
from ..units.container_toolkit.version import installed_version
from .temporary_source import raise_failure, temporary_source


def require_toolkit(settings: Mapping[str, Any], host: Host, records: StateFiles) -> None:
    """Raise StepFailed unless the sources of these wire settings let the host install the toolkit's version."""
    unit = registry.unit(UNIT)._replace(plan=_plan_check, guard=None, recorded=False)
    with temporary_source(host, records, SOURCE):
        outcome = converge(Goal(unit, settings), host, records.in_memory())
    raise_failure(outcome)
    if outcome.pending:  # the repository cannot be read
        raise StepFailed(outcome.pending[0].message)


def _plan_check(settings: Settings, observed: State, history: History) -> Plan:
    """Plan only the source, the refresh of the index, and the steps that say why the packages cannot change."""
    builder = PlanBuilder()
    if observed.packages is None:
        return builder.plan()
    source = plan_source(builder, observed.source, history)
    if not (source.planned or source.stuck or refresh(builder, observed.packages, history)):
        builder.add(*(step for step in plan(settings, observed, history).steps if step.kind == "fail"))
    return builder.plan()


def read_toolkit(host: Host) -> dict[str, Any] | None:
    """Return the version of the toolkit's packages and whether bcd locks them, or None if that is not known."""
    if not (host.which("nvidia-ctk") and distribution(host).is_known):
        return None
    try:
        packages = packages_with_locks(host, PACKAGES, UNIT)
    except StepFailed:  # most rollouts change no package, and the others report it
        return None
    version = installed_version(packages)
    return {"version": version, "is_locked": bool(locks_of(UNIT, packages, History()))} if version else None


def restore_toolkit(record: Record, host: Host, records: StateFiles) -> list[str]:
    """Bring back the earlier packages with their locks and CDI spec. Return a warning if that is impossible.

    Raises StepFailed if a retry may help.
    """
    earlier = record.toolkit
    applied = records.applied().get(UNIT, {})
    is_first_version = "version" in applied and "version" not in record.accepted["units"].get(UNIT, {})
    if earlier is None or not is_first_version:
        return []

    unit = registry.unit(UNIT)
    settings = unit.check(applied).keeping_policy()._replace(version=earlier["version"], hold=earlier["is_locked"])
    unit = unit._replace(check=lambda _given: settings, recorded=False)
    unit = unit.with_hook(RefuseRevoked(unit, host, records, Origin.ROLLOUT, fails=False))
    request = UnitRequest(UNIT, applied, leaves=False)
    outcome = reconcile_unit(request, lambda _name: unit, host, records, "none", EMPTY_CONTEXT)
    if host.predicted or read_toolkit(host) == earlier:  # any other problem may end with the rest of the rollback
        return []

    problem = f"The container toolkit did not return to {earlier['version']}."
    if outcome.failure is None:
        raise StepFailed(" ".join((problem, *(wait.message for wait in outcome.pending))))
    if outcome.failure.retryable:
        raise StepFailed(f"{problem} {outcome.failure.message}")
    return [f"{problem} {outcome.failure.message} Its packages stay locked until you set hold: false."]

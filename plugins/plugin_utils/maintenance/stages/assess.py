# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find a host's work, with the queries that it takes beyond the probe. Nothing here changes a host."""

from __future__ import annotations

from typing import Any

from ....module_utils.engine.results import SectionResult, UnitResult
from ....module_utils.engine.unit_names import CONTAINER_TOOLKIT, MIG_LAYOUT, NVIDIA_DRIVER
from ....module_utils.system.maintenance import rollout_record as phases
from ....module_utils.tenants.model import Kind
from ....module_utils.tenants.table import GUESTS, LOCAL_WORK
from ...roles.maintenance_settings import DrainOptions
from ..decide.work.change import find_change
from ..decide.work.patch import find_patch, is_before_cutoff, patch_request
from ..decide.work.reboot import find_reboot
from ..decide.work.reset import find_reset
from ..model.facts import Facts
from ..model.options import Options, Section
from ..model.outcome import ROLL_BACK, WORK, Operation
from ..model.results import Result, selected_units
from ..model.work import NO_READING, Change, Packages, Reading, Work
from ..remote.host import RemoteHost
from ..remote.stops import Stop


def assess_change(host: RemoteHost, facts: Facts, options: Options, operation: Operation) -> Work:
    """Plan the host's section, and return the rollout's work."""
    section = options.section
    if operation == ROLL_BACK or not (facts.is_probed and section.is_given):
        return find_change(facts, options)
    plan = host.plan() if section.only is None else host.plan(only=section.only)
    plan = _with_layout_waits(host, plan, section)
    is_refused = any(unit.get("reason") == "Refused" for unit in selected_units(plan, section.only))
    applied = host.read_applied().get("applied") if is_refused else None
    return find_change(facts, options, plan, applied)


def _with_layout_waits(host: RemoteHost, plan: SectionResult, section: Section) -> SectionResult:
    """Return the plan with the waits that its MIG layout has on the loaded driver. A new one hides the GPUs."""
    steps = {unit["unit"]: unit["steps"] for unit in selected_units(plan, section.only)}
    is_layout_unknown = any("known_after" in step for step in steps.get(MIG_LAYOUT, ()))
    if not (is_layout_unknown and steps.get(NVIDIA_DRIVER)):
        return plan
    present = host.plan(only=[name for name in steps if name != NVIDIA_DRIVER])
    blocked = {unit["unit"]: unit for unit in present.get("units") or () if _is_blocked_layout(unit)}
    return {**plan, "units": [blocked.get(unit["unit"], unit) for unit in plan["units"]]}


def _is_blocked_layout(unit: UnitResult) -> bool:
    waits = any(wait["reason"] == "Busy" or wait.get("by_site") for wait in unit["pending"])
    return unit["unit"] == MIG_LAYOUT and (waits or unit.get("reason") == "Refused")


def check_packages(host: RemoteHost, change: Change, section: Section, *, downloads: bool) -> Packages:
    """Ask the host whether its sources have the change's packages. Only with `downloads` is the index refreshed."""
    toolkit = section.settings.get(CONTAINER_TOOLKIT) or {}
    if downloads and CONTAINER_TOOLKIT in change.changing and toolkit.get("version"):
        packages = host.check_toolkit(toolkit)
        if packages.problem:
            return packages
    driver = section.settings.get(NVIDIA_DRIVER)
    if not change.changes_driver or driver is None:
        return Packages()
    return host.check_driver(driver, section.source, downloads=downloads)


def rollback_check(facts: Facts, change: Change, options: Options) -> dict[str, Any]:
    """Return the options with which the host checks the driver of a rollback. A signed spec names its version."""
    is_needed = (
        options.change.rollback and change.changes_driver and facts.stored.rollout.phase not in phases.MID_CHANGE
    )
    if is_needed and not options.section.signed_rollback:
        return {"check_source": True, "new_driver": change.packages.driver_version}
    return {"check_source": is_needed}


def assess_reboot(host: RemoteHost, facts: Facts, options: Options, _operation: Operation) -> Work:
    """Return the reboot playbook's work."""
    return find_reboot(facts, options, repeats_reboot=_repeats_reboot(host, facts, options))


def assess_patch(host: RemoteHost, facts: Facts, options: Options, _operation: Operation) -> Work:
    """Read the host's updates, and return the patch playbook's work."""
    repeats_reboot = _repeats_reboot(host, facts, options)
    return find_patch(facts, options, repeats_reboot=repeats_reboot, reading=_read_updates(host, facts, options))


def _repeats_reboot(host: RemoteHost, facts: Facts, options: Options) -> bool:
    """Return whether the run has `again`, and a plan shows that the last reboot was not enough."""
    if not options.boot.again or not facts.boot.rebooted_for or facts.boot.reasons:
        return False
    plan = plan_units(host, list(facts.boot.rebooted_for), facts, has_section=options.section.is_given)
    return bool(plan.get("reboot_required"))


def _read_updates(host: RemoteHost, facts: Facts, options: Options) -> Reading:
    """Refresh the index of a host that the playbook patch may take. An unfinished patch is due in any case."""
    request = patch_request(facts, options)
    is_in_maintenance = facts.other_run or not (facts.maintenance.is_verifiable or options.is_dry)
    if is_in_maintenance or not (request.scope.updates_system and is_before_cutoff(facts, request)):
        return NO_READING
    try:
        if options.is_dry:
            return Reading(host.read_updates(request.scope, refreshes=True, is_preview=True))
        # All hosts of a run download at once, except that a timer's host may be queued for days.
        return Reading(host.current_updates(request.scope, downloads=not options.pool.unattended))
    except Stop as stop:
        return Reading(refusal=stop.blocker)


def plan_units(host: RemoteHost, awaited: list[str], facts: Facts, *, has_section: bool) -> Result:
    """Plan the section in the variables, or else the last applied one, with the `awaited` units that are removed."""
    removed = [unit for unit in awaited if unit not in facts.stored.applied]
    if has_section:
        return host.plan(known=removed)
    result = host.read_applied()
    if "applied" not in result:
        return result
    return host.plan(known=removed, units=result["applied"])


def assess_reset(_host: RemoteHost, facts: Facts, options: Options, operation: Operation) -> Work:
    """Return the reset playbook's work."""
    return find_reset(facts, options, only_finishes=operation != WORK)


def has_workloads(host: RemoteHost, facts: Facts, drain: DrainOptions) -> bool:
    """Return whether maintenance could end a workload. A drain only waits for Slurm's jobs, so they do not count."""
    workloads = [tenant for tenant in facts.users.tenants if tenant.kind in (*LOCAL_WORK, *GUESTS, Kind.POD)]
    if facts.slurm_node and facts.slurm_node.jobs:
        if not drain.slurm:
            return True
        workloads = [tenant for tenant in workloads if tenant.kind not in LOCAL_WORK or tenant.is_permanent]
    if workloads:
        return True
    if facts.node is None:
        return False
    pods = host.module("kube_node", check=True, state="cordoned").get("pods")  # also those without a GPU
    return pods is None or bool(pods)

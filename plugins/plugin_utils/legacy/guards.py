# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The checks of a drained host, for the filter rollout_obstacle."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from ...module_utils.converge.summary import waits_for
from ...module_utils.engine.results import SectionResult, UnitResult
from ...module_utils.engine.unit_names import CONTAINER_TOOLKIT, K8S_JOIN, NVIDIA_DRIVER
from ...module_utils.system.maintenance.rollout_record import FAILED, MID_CHANGE, ROLLING_BACK
from ...module_utils.tenants.model import Kind, Tenant, describe
from ...module_utils.tenants.pods import arriving_pods
from ...module_utils.tenants.table import Action, Verdict, blockers, with_verdict, without_waived
from ...module_utils.tenants.waivers import Waivers
from ..sentences import sentences
from .assessment import selected
from .host_state import facts_of, next_kernel_reason
from .options import Options
from .tenants import cordon_waiver, owner_reason, read_error, tenants_of
from .waves import NO_ANSWER

Result = Mapping[str, Any]


def probe_error(probe: Result) -> str:
    """Return why the probe has no facts, or ""."""
    return "" if facts_of(probe) else sentences(f"Cannot probe the host: {probe.get('msg') or NO_ANSWER}")


def obstacle(probe: Any, options: Options, reboots: bool, before: Any = None, plan: SectionResult | None = None) -> str:
    """Return why a drained host may not be changed, or with `reboots` rebooted, or "" if it may.

    `before` is the probe from the start of the run, and `plan` is the host's plan from before the drain.
    """
    facts = facts_of(probe)
    if not facts:
        return probe_error(probe)
    tenants = tenants_of(facts)
    earlier = facts_of(before).get("rollout") or {}
    was_changed = earlier.get("phase") in MID_CHANGE and bool(earlier.get("drained"))
    waivers = options.waivers | cordon_waiver(facts, options.kubernetes != "ignore")
    if _may_list_nothing(facts, reboots, was_changed):
        waivers |= Waivers.LISTING
    if reason := owner_reason(blockers(tenants, Action.ROLLOUT, waivers=waivers)) or _slurm_reason(facts, options):
        return reason
    if work := with_verdict(tenants, Action.ROLLOUT, Verdict.DRAIN, waivers=waivers):
        advice = "Run again when it is free"
        if all(tenant.kind is not Kind.SLURM_JOB for tenant in work):
            advice += ", or go ahead with -e bcd_rollout_ignore_processes=true"
        return f"The host is still in use: {describe(work)}. {advice}."
    if others := without_waived(_unit_blockers(facts, selected(plan or {}, options)), Action.ROLLOUT, waivers):
        return f"The host is still in use: {describe(others)}."
    if reboots:
        return next_kernel_reason(facts, options.for_reboot())
    return ""


def _slurm_reason(facts: Result, options: Options) -> str:
    if not options.slurm:
        return ""
    if error := read_error(facts, "slurm_node"):
        return f"Cannot query the host's Slurm node: {error}"
    if jobs := (facts.get("slurm_node") or {}).get("jobs"):
        return f"The Slurm node has jobs again: {', '.join(jobs[:10])}. Check who resumed it."
    return ""


def _unit_blockers(facts: Result, units: list[UnitResult]) -> Iterator[Tenant]:
    """Yield who would still keep a unit waiting that waited before the drain, which would fail the host."""
    tenants = tenants_of(facts)
    waiting = {unit["unit"] for unit in units if waits_for(unit, "Busy")}
    if waiting & {CONTAINER_TOOLKIT, K8S_JOIN}:
        yield from (*blockers(tenants, Action.RESTART_DOCKER), *blockers(tenants, Action.RESTART_KUBELET))
    if NVIDIA_DRIVER in waiting:
        yield from arriving_pods(tenants, lambda: bool((facts.get("node") or {}).get("cordoned_by")))


def _may_list_nothing(facts: Result, reboots: bool, was_changed: bool) -> bool:
    """Return whether the rollout's own driver change may keep nvidia-smi from listing processes."""
    driver = facts.get("driver") or {}
    phase = (facts.get("rollout") or {}).get("phase")
    awaits_reboot = reboots and phase in MID_CHANGE and driver.get("loaded") != driver.get("library")
    return was_changed or awaits_reboot or phase in (FAILED, ROLLING_BACK)

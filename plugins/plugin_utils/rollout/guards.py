# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The checks right before a disruptive operation.

Each check takes a probe of the drained host, and returns why the operation must not run, or "".
"""

from __future__ import annotations

from collections.abc import Iterator

from ...module_utils.app.run.summary import waits_for
from ...module_utils.engine.results import SectionResult, UnitResult
from ...module_utils.engine.unit_names import CONTAINER_TOOLKIT, K8S_JOIN, NVIDIA_DRIVER
from ...module_utils.system.rollout_record import FAILED, MID_CHANGE, ROLLING_BACK
from ...module_utils.tenants.model import Kind, Tenant, describe
from ...module_utils.tenants.pods import arriving_pods
from ...module_utils.tenants.table import Action, Verdict, blockers, with_verdict, without_waived
from ...module_utils.tenants.waivers import Waivers
from ..sentences import sentences
from .assessment import selected
from .facts import Facts
from .host_state import next_kernel_reason
from .options import Options
from .tenants import cordon_waiver, owner_reason


def back_in_service(facts: Facts, is_cordoned: bool, is_drained: bool) -> str:
    """Return why new work may have reached a host whose Node was cordoned, or whose Slurm node was drained."""
    node, slurm = facts.node, facts.slurm_node
    if is_cordoned and not node:
        return sentences(f"Cannot query the host's Node: {facts.error('node') or 'It no longer exists'}")
    if is_cordoned and node and node.cordoned_by != "us":
        return f"Someone uncordoned Node {node.name} after its drain, so it may have new pods. Check who did."
    if is_drained and not slurm:
        return sentences(f"Cannot query the host's Slurm node: {facts.error('slurm_node') or 'It is gone'}")
    if is_drained and slurm and (slurm.jobs or not slurm.drained_by):
        return f"Someone resumed Slurm node {slurm.name} after its drain, so it may have new jobs. Check who did."
    return ""


def obstacle(
    facts: Facts, options: Options, reboots: bool, before: Facts | None = None, plan: SectionResult | None = None
) -> str:
    """Return why a drained host may not be changed, or with `reboots` rebooted, or "" if it may.

    `before` is the probe from the start of the run, and `plan` is the host's plan from before the drain.
    """
    if not facts.is_probed:
        return facts.probe_error
    tenants = facts.tenants
    jobs = facts.slurm_node.jobs if options.slurm and facts.slurm_node else None
    slurm_error = facts.error("slurm_node") if options.slurm else ""
    was_changed = before is not None and before.rollout.phase in MID_CHANGE and before.rollout.drained
    waivers = options.waivers | cordon_waiver(facts, options.kubernetes != "ignore")
    if _may_list_nothing(facts, reboots, was_changed):
        waivers |= Waivers.LISTING
    work = with_verdict(tenants, Action.ROLLOUT, Verdict.DRAIN, waivers=waivers)
    others = without_waived(_unit_blockers(facts, selected(plan or {}, options)), Action.ROLLOUT, waivers)
    advice = "Run again when it is free"
    if all(tenant.kind is not Kind.SLURM_JOB for tenant in work):
        advice += ", or go ahead with -e bcd_rollout_ignore_processes=true"
    return (
        owner_reason(blockers(tenants, Action.ROLLOUT, waivers=waivers))
        or (f"Cannot query the host's Slurm node: {slurm_error}" if slurm_error else "")
        or (f"The Slurm node has jobs again: {', '.join(jobs[:10])}. Check who resumed it." if jobs else "")
        or (f"The host is still in use: {describe(work)}. {advice}." if work else "")
        or (f"The host is still in use: {describe(others)}." if others else "")
        or (next_kernel_reason(facts, options.for_reboot()) if reboots else "")
    )


def _unit_blockers(facts: Facts, units: list[UnitResult]) -> Iterator[Tenant]:
    """Yield who would still keep a unit waiting that waited before the drain, which would fail the host."""
    tenants = facts.tenants
    waiting = {unit["unit"] for unit in units if waits_for(unit, "Busy")}
    if waiting & {CONTAINER_TOOLKIT, K8S_JOIN}:
        yield from (*blockers(tenants, Action.RESTART_DOCKER), *blockers(tenants, Action.RESTART_KUBELET))
    if NVIDIA_DRIVER in waiting:
        yield from arriving_pods(tenants, lambda: bool(facts.node and facts.node.cordoned_by))


def _may_list_nothing(facts: Facts, reboots: bool, was_changed: bool) -> bool:
    """Return whether the rollout's own driver change may keep nvidia-smi from listing processes."""
    driver, phase = facts.driver, facts.rollout.phase
    awaits_reboot = reboots and phase in MID_CHANGE and driver.loaded != driver.library
    return was_changed or awaits_reboot or phase in (FAILED, ROLLING_BACK)

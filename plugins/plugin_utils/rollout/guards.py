# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The checks right before a disruptive operation, and the symptoms by which a changed host counts as failed.

Each check takes a probe of the drained host, and returns why the operation must not run, or "".
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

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
from .host_state import facts_of, next_kernel_reason
from .options import Options
from .tenants import cordon_waiver, owner_reason, read_error, tenants_of
from .waves import NO_ANSWER

Result = Mapping[str, Any]


def probe_error(probe: Result) -> str:
    """Return why the probe has no facts, or ""."""
    return "" if facts_of(probe) else sentences(f"Cannot probe the host: {probe.get('msg') or NO_ANSWER}")


def back_in_service(facts: Result, is_cordoned: bool, is_drained: bool) -> str:
    """Return why new work may have reached a host whose Node was cordoned, or whose Slurm node was drained."""
    node, slurm = facts.get("node"), facts.get("slurm_node")
    if is_cordoned and not node:
        return sentences(f"Cannot query the host's Node: {read_error(facts, 'node') or 'It no longer exists'}")
    if is_cordoned and node and node["cordoned_by"] != "us":
        return f"Someone uncordoned Node {node['name']} after its drain, so it may have new pods. Check who did."
    if is_drained and not slurm:
        return sentences(f"Cannot query the host's Slurm node: {read_error(facts, 'slurm_node') or 'It is gone'}")
    if is_drained and slurm and (slurm["jobs"] or not slurm["drained_by"]):
        return f"Someone resumed Slurm node {slurm['name']} after its drain, so it may have new jobs. Check who did."
    return ""


def symptoms(facts: Result) -> dict[str, str]:
    """Return what is wrong with a host that was probed with `health`, by a name that lasts from probe to probe."""
    unread = {name: read_error(facts, name) for name in ("findings", "unusable", "gpus") if facts.get(name) is None}
    return {
        **{f"unreadable {name}": f"The GPUs cannot be checked: {error}" for name, error in unread.items()},
        **{f"{it['pci']} {it['code']}": it["message"] for it in facts.get("findings") or ()},
        **(facts.get("unusable") or {}),
    }


def failed_since(probe: Result, before: Result) -> str:
    """Return what has gone wrong with a host since `before`, the result of `condition` at its return to service."""
    if error := probe_error(probe):
        return error
    facts = facts_of(probe)
    now = condition(facts)
    return sentences(
        *(text for name, text in symptoms(facts).items() if name not in before["known"]),
        *(f"{name} is no longer ready" for name in before["ready"] if name not in now["ready"]),
    )


def condition(facts: Result) -> dict[str, list[str]]:
    """Return the names of a host's symptoms, and of its parts that are ready."""
    nodes = (("Node", facts.get("node")), ("Slurm node", facts.get("slurm_node")))
    gpus = [f"GPU {gpu['pci']}" for gpu in facts.get("gpus") or () if gpu["index"] is not None]
    return {
        "known": list(symptoms(facts)),
        "ready": [*(f"{kind} {node['name']}" for kind, node in nodes if node and node["ready"]), *gpus],
    }


def obstacle(probe: Any, options: Options, reboots: bool, before: Any = None, plan: SectionResult | None = None) -> str:
    """Return why a drained host may not be changed, or with `reboots` rebooted, or "" if it may.

    `before` is the probe from the start of the run, and `plan` is the host's plan from before the drain.
    """
    facts = facts_of(probe)
    if not facts:
        return probe_error(probe)
    tenants = tenants_of(facts)
    jobs = (facts.get("slurm_node") or {}).get("jobs") if options.slurm else None
    slurm_error = read_error(facts, "slurm_node") if options.slurm else ""
    earlier = facts_of(before).get("rollout") or {}
    was_changed = earlier.get("phase") in MID_CHANGE and bool(earlier.get("drained"))
    waivers = options.waivers | cordon_waiver(facts, options.kubernetes != "ignore")
    if _may_list_nothing(facts, reboots, was_changed):
        waivers |= Waivers.LISTING
    work = with_verdict(tenants, Action.ROLLOUT, Verdict.DRAIN, waivers=waivers)
    others = without_waived(_unit_blockers(facts, selected(plan or {}, options)), Action.ROLLOUT, waivers)
    can_ignore = all(tenant.kind is not Kind.SLURM_JOB for tenant in work)
    advice = "Run again when it is free" + (", or go ahead with -e bcd_rollout_ignore_processes=true" * can_ignore)
    return (
        owner_reason(blockers(tenants, Action.ROLLOUT, waivers=waivers))
        or (f"Cannot query the host's Slurm node: {slurm_error}" if slurm_error else "")
        or (f"The Slurm node has jobs again: {', '.join(jobs[:10])}. Check who resumed it." if jobs else "")
        or (f"The host is still in use: {describe(work)}. {advice}." if work else "")
        or (f"The host is still in use: {describe(others)}." if others else "")
        or (next_kernel_reason(facts, options.for_reboot()) if reboots else "")
    )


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
    driver, phase = facts.get("driver") or {}, (facts.get("rollout") or {}).get("phase")
    awaits_reboot = reboots and phase in MID_CHANGE and driver.get("loaded") != driver.get("library")
    return was_changed or awaits_reboot or phase in (FAILED, ROLLING_BACK)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The preview of one host's rollout."""

from __future__ import annotations

from ....module_utils.converge.summary import steps_left
from ....module_utils.engine.results import UnitResult
from ....module_utils.engine.unit_names import HUGEPAGES, KERNEL_MODULES, NVIDIA_DRIVER, in_order
from ....module_utils.tenants.model import Kind, describe
from ...sentences import sentences
from ..decide.decision import Decision
from ..decide.occupancy import Occupancy
from ..decide.work.patch import may_build_early
from ..model.results import Result, problem_of
from ..model.work import Change, Work
from ..sequences.rollout import TOO_EARLY
from ..stages.change import describe_change
from .lines import EARLY_BUILD, IN_SERVICE, NOT_READY, HostPreview, Line
from .units import MAY_REBOOT, MAY_REBOOT_AGAIN, pending_line, reboot_conditions, restore_line
from .workloads import job_line, label_warning, workload_lines

HOW_TO_REMOVE = "Only bcd_rollout_remove_units removes an omitted unit."
ROUNDS = (
    "A changed node stays drained until that edit and the next run. For one edit and two runs, drain the whole pool "
    "with bcd_rollout_max_unavailable=100%. For one run within the budget, raise bcd_rollout_ready_timeout, and make "
    "each edit while it waits."
)


def preview_change(occupancy: Occupancy, decision: Decision, rollback_note: str, forecast: Result) -> HostPreview:
    """Return the preview. `forecast` is the host's answer about its Slurm node's Gres, if it was asked."""
    facts = occupancy.facts
    section = occupancy.options.section
    work = decision.work
    change = work.change
    if work.unfinished_work.needs_rollback:
        lines = [(MAY_REBOOT, "for a rollback."), *workload_lines(occupancy, reboots=True)]
    else:
        lines = _change_lines(occupancy, work)
    lines.append(("Warning", rollback_note))
    lines += _gres_lines(forecast)

    planned = {unit["unit"]: unit for unit in change.plan.get("units") or ()}
    unlisted = [unit for unit in planned if unit not in section.units and not section.selects(unit)]
    kept = [unit for unit in unlisted if planned[unit].get("absent", True)]  # others keep another writer's settings
    unlisted += change.plan.get("unlisted", ())
    waiting = [unit for unit in change.plan.get("superseded", ()) if unit in unlisted]
    if work.needs_drain and decision.is_ready:
        restored = change.left_out(facts.stored.applied)
        lines.append(restore_line(restored, HOW_TO_REMOVE if kept else ""))
        lines.append(pending_line(facts.boot, named=change.changing))
        kept = [unit for unit in kept if unit not in restored]
    return HostPreview(lines, label_warning(facts), _describe_kept(kept, waiting), notes=_notes(decision))


def _notes(decision: Decision) -> dict[str, str]:
    """Return why a host without work is not converged: a unit cannot plan its steps yet, and no drain would help."""
    if decision.work.is_due or decision.blocker:
        return {}
    waits = [wait for unit in decision.work.change.units for wait in unit["pending"] if wait["reason"] == "NotReady"]
    return {NOT_READY: sentences(*(wait["message"] for wait in waits))} if waits else {}


def _change_lines(occupancy: Occupancy, work: Work) -> list[Line]:
    reboots = _reboot_lines(occupancy, work.change)
    label = "Drain and change" if work.needs_drain else "Change in service"
    lines = [(label, describe_change(work.change, occupancy.facts)), *reboots]
    if work.needs_drain:
        if work.change.packages.builds_early and may_build_early(occupancy.facts, occupancy.options):
            lines.append((IN_SERVICE, EARLY_BUILD))
        lines.append(job_line(occupancy))
        lines += workload_lines(occupancy, reboots=bool(reboots))
        lines.append(("Warning", _container_warning(occupancy)))
    elif reboots:
        lines += workload_lines(occupancy, pauses=False, reboots=True)
    return lines


def _reboot_lines(occupancy: Occupancy, change: Change) -> list[Line]:
    """Return why the rollout will reboot the host and why it may, or [] if it will not."""
    # The driver's own wait may be for clients that the rollout pauses.
    certain = {unit: f"for {unit}" for unit in in_order(change.needs.reboots - {NVIDIA_DRIVER})}
    if change.changes_driver and (cause := occupancy.why_driver_reboots()):
        certain[NVIDIA_DRIVER] = f"for {NVIDIA_DRIVER}, because {cause}"
    doubtful = reboot_conditions(
        unit["unit"] for unit in change.units if _is_open(unit) and unit["unit"] not in certain
    )
    if not (certain or doubtful):
        return []
    return [
        ("Reboot", sentences("; ".join(certain.values()))),
        (MAY_REBOOT, doubtful),
        (MAY_REBOOT_AGAIN, "for a rollback." if occupancy.options.change.rollback else ""),
    ]


def _is_open(unit: UnitResult) -> bool:
    """Return whether the plan cannot show if the unit will ask for a reboot."""
    steps = steps_left(unit)
    if unit["pending"] or any("known_after" in step or step["disruption"] == "gpu" for step in steps):
        return True
    return bool(steps) and unit["unit"] in (KERNEL_MODULES, HUGEPAGES)


def _container_warning(occupancy: Occupancy) -> str:
    """Name the containers that the change may cost their GPUs, or return ""."""
    advice = "Restart them after the rollout."
    ignored = describe(tenant for tenant in occupancy.remaining if tenant.kind is Kind.GPU_CONTAINER)
    if occupancy.options.workloads.ignore_processes and ignored:
        return sentences(f"The rollout does not wait for containers, which may lose their GPUs: {ignored}", advice)
    clients = occupancy.pause.clients
    if clients and all(client.pauses or client.job for client in clients if client.containers or client.obstacle):
        return ""
    harm = occupancy.facts.users.reload_harm
    return sentences(f"Some containers outlast the drain, and {harm}", advice) if harm else ""


def _gres_lines(forecast: Result) -> list[Line]:
    if problem := problem_of(forecast):
        text = f"The node's Gres is known only after its change. {problem}"
    elif forecast.get("gres") is None:
        return []
    else:
        text = f"The node will need Gres={forecast['gres'] or '(null)'} in slurm.conf."
    return [("New Gres", text), ("slurm.conf", sentences(TOO_EARLY, ROUNDS))]


def _describe_kept(units: list[str], waiting: list[str]) -> str:
    """Name the applied units that a rollout leaves on a host, or return ""."""
    parts = []
    if units:
        parts.append(f"Not removing {', '.join(units)}, which the section lacks. {HOW_TO_REMOVE}")
    if waiting:
        parts.append(f"The agent leaves the waiting change of {', '.join(waiting)} until a run names the unit.")
    return " ".join(parts)

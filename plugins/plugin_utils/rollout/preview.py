# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The lines of a host's plan that its operator approves: its reboot, its pause, and what will not come back."""

from __future__ import annotations

from collections.abc import Iterable

from ...module_utils.app.run.summary import steps_left, waits_for
from ...module_utils.engine.results import SectionResult, UnitResult
from ...module_utils.engine.unit_names import (
    GPU_SETTINGS,
    HUGEPAGES,
    KERNEL_MODULES,
    MIG_LAYOUT,
    NVIDIA_DRIVER,
    VFIO,
)
from ...module_utils.formats.text import join_first
from ...module_utils.system.paused import HOLD
from ...module_utils.tenants.model import describe
from ...module_utils.tenants.table import Action, blockers
from ..sentences import sentences
from .clients import pause_advice, without_paused
from .facts import Facts
from .guards import applies_layout
from .needs import selected
from .options import Options
from .tenants import is_stopped_by_units, local_jobs, outlasting
from .workloads import MAX_NAMES, describe_ended, describe_lost, describe_proxies, describe_restarted, ended_by_pause

Lines = tuple[tuple[str, str], ...]  # each with its label

REBOOT, MAY_REBOOT, MAY_REBOOT_AGAIN = "Reboot", "May reboot", "May reboot again"
# The units that may find out only during their change that they need a reboot.
CONDITIONS = {
    KERNEL_MODULES: "a module cannot be unloaded",
    HUGEPAGES: "too little memory is free",
    VFIO: "a GPU cannot leave its driver",
    NVIDIA_DRIVER: "the driver cannot be unloaded",
    GPU_SETTINGS: "the ECC mode changes",
    MIG_LAYOUT: "a GPU cannot be reset for its MIG mode",
}


def _conditions(units: Iterable[str]) -> str:
    return "; ".join(f"for {unit}, if {CONDITIONS[unit]}" for unit in units if unit in CONDITIONS)


def rollout_reboot_lines(facts: Facts, plan: SectionResult, options: Options, changes_driver: bool) -> Lines:
    """Return why a rollout will reboot the host, and why it may."""
    units = selected(plan, options)
    # The driver's own wait may be for clients that the rollout pauses.
    certain = {it["unit"]: "" for it in units if waits_for(it, "RebootRequired") and it["unit"] != NVIDIA_DRIVER}
    if changes_driver and (cause := _why_driver_reboots(facts, options)):
        certain[NVIDIA_DRIVER] = f", because {cause}"
    doubtful = [unit["unit"] for unit in units if _is_open(unit) and unit["unit"] not in certain]
    texts = {
        REBOOT: "; ".join(f"for {unit}{cause}" for unit, cause in certain.items()),
        MAY_REBOOT: _conditions(doubtful),
    }
    if options.rollback and any(texts.values()):
        texts[MAY_REBOOT_AGAIN] = "for a rollback"
    return tuple((label, f"{text}.") for label, text in texts.items() if text)


def _why_driver_reboots(facts: Facts, options: Options) -> str:
    if not facts.driver.loaded:
        return ""
    if facts.tuning_files:
        return f"{facts.tuning_files[0]} tunes the GPUs at boot"
    if facts.mig_returns and not applies_layout(options):
        return "only a boot recreates the MIG devices"
    tenants = [tenant for tenant in facts.tenants if not is_stopped_by_units(tenant)]
    users = outlasting(blockers(tenants, Action.UNLOAD_DRIVER), facts, options)
    names = sorted({user.program or user.name for user in users})  # without PIDs, so that hosts share the line
    return f"the driver stays in use by {join_first(names, MAX_NAMES)}" if names else ""


def _is_open(unit: UnitResult) -> bool:
    """Return whether the plan cannot show if the unit will ask for a reboot."""
    steps = steps_left(unit)
    if unit["pending"] or any("known_after" in step or step["disruption"] == "gpu" for step in steps):
        return True
    return bool(steps) and unit["unit"] in (KERNEL_MODULES, HUGEPAGES)


def second_reboot_lines(following: Iterable[str]) -> Lines:
    """Return why the units that are applied after a reboot may need another."""
    text = _conditions(following)
    return ((MAY_REBOOT_AGAIN, f"{text}."),) if text else ()


def job_lines(facts: Facts, options: Options) -> Lines:
    """Return the jobs outside a scheduler that the host has to wait for."""
    is_scheduled = options.slurm and facts.slurm_node and facts.slurm_node.jobs
    jobs = local_jobs(without_paused(facts.tenants, facts))
    text = describe(jobs)
    if not text or is_scheduled or options.ignore_processes:
        return ()
    limit = f"If that outlasts {options.drain_timeout} seconds, the host is skipped."
    return (("Wait", sentences(text, limit, pause_advice(jobs, facts, options))),)


def workload_lines(facts: Facts, options: Options, pauses: bool, reboots: bool, waits: bool = True) -> Lines:
    """Return what the run pauses, and what a reboot would do to the other containers."""
    paused = [f"{it.kind} {it.name}" for it in facts.clients if pauses and it.pauses and it.kind != HOLD]
    texts = {"Pause": f"{join_first(paused, MAX_NAMES)}." if paused else ""}
    texts["May reload"] = describe_proxies(facts, pauses)
    if pauses:
        texts["Will not come back"] = sentences(describe_ended(ended_by_pause(facts)))
    if reboots:
        texts["Start again after a reboot"] = describe_restarted(facts, options)
        waits = waits and not options.ignore_processes
        texts["Will not come back after a reboot"] = describe_lost(facts, options, pauses, waits)
    return tuple((label, text) for label, text in texts.items() if text)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the work of the reset playbook."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from .....module_utils.formats.pci_address import normalize_pci_address
from .....module_utils.nvidia.gpu import describe_unmatched, matches
from .....module_utils.system.maintenance.state import RESET, Maintenance, Need
from .....module_utils.tenants.model import Kind, Tenant
from .....module_utils.tenants.table import CLIENTS, Action, blockers, likely_to_fail
from .....module_utils.tenants.waivers import Waivers
from ....sentences import sentences
from ...model.facts import Facts, Finding, GpuFact, NvidiaFacts
from ...model.options import Options
from ...model.pause_plan import PausePlan
from ...model.work import Reset, UnfinishedWork, Work, WorkKind
from ..availability import read_availability
from ..occupancy import Occupancy, is_stopped_by_units, local_jobs
from .pause import plan_pause, sparing_others


def find_reset(facts: Facts, options: Options, *, only_finishes: bool = False) -> Work:
    """Return the reset playbook's work on a host. With `only_finishes`, no further GPU is reset."""
    state = facts.maintenance
    gpus, error = _select_gpus(facts, options) if facts.is_probed else ([], "")
    if only_finishes:
        gpus = []
    is_begun = state.begun_by == RESET or bool(state.begun_by and facts.stored.has_open_reset)
    reset = Reset(gpus, error, is_begun)
    drain_settings = [f"bcd_reset_gpus={','.join(gpus)}"] if options.reset.gpus else []
    is_given_up = state.is_given_up and not options.boot.again
    can_resume = not is_given_up and _can_resume(state, reboots=bool(findings_for_reboot(facts, options)))
    unfinished_work = _unfinished_work(state, reset, drain_settings, can_resume=can_resume)

    # An unfinished reset is only verified on a host that is still drained. Another needs a place in the budget.
    is_drained = bool(read_availability(facts, options.drain, WorkKind.RESET).unavailable)
    is_unfinished = is_begun and not (is_drained and unfinished_work.needs_verification)
    is_due = bool(gpus or error or is_unfinished or is_given_up)

    occupancy = Occupancy(facts, options, plan_pause(facts, options))
    kinds = WorkKind.RESET
    if _needs_reboot(occupancy, gpus):
        kinds |= WorkKind.RESET_BY_REBOOT
    return Work(
        kinds, is_due, unfinished_work, _narrow_pause(occupancy, [*gpus, *state.gpus]), drain_settings, reset=reset
    )


def _select_gpus(facts: Facts, options: Options) -> tuple[list[str], str]:
    """Return the PCI addresses of the named GPUs, or else of the unhealthy ones, and an error or ""."""
    if not options.reset.gpus:
        sick = [finding.pci for finding in facts.nvidia.findings or () if finding.verdict == "reset"]
        sick += [finding.pci for finding in findings_for_reboot(facts, options)]
        error = facts.error("findings")
        return sorted(set(map(pci_address, sick))), error and f"Cannot check the GPUs' health: {error}"
    if facts.nvidia.gpus is None:
        return [], f"Cannot list the GPUs: {facts.error('gpus')}"
    gpus = [gpu.to_gpu() for gpu in facts.nvidia.gpus]
    unmatched = [select for select in options.reset.gpus if not any(matches(select, gpu) for gpu in gpus)]
    named = [pci_address(gpu.pci) for gpu in gpus if any(matches(select, gpu) for select in options.reset.gpus)]
    return named, sentences(*(describe_unmatched(options.variable("gpus"), select, gpus) for select in unmatched))


def _unfinished_work(
    state: Maintenance, reset: Reset, drain_settings: Sequence[str], *, can_resume: bool
) -> UnfinishedWork:
    owns_drain = state.owns_drain(RESET, drain_settings)
    if not can_resume:
        return UnfinishedWork(needs_other_run=True, owns_drain=owns_drain)
    return UnfinishedWork(
        needs_release=owns_drain and bool(state.waiting), needs_verification=reset.is_begun, owns_drain=owns_drain
    )


def _can_resume(state: Maintenance, *, reboots: bool) -> bool:
    """Return whether the reset playbook may act on a host with unfinished maintenance."""
    if state.recovery_action is Need.REBOOT and state.needs_recovery:  # a reset is of no use before that
        return reboots and state.is_verifiable
    return state.is_verifiable or state.recovery_action is Need.RESET


def _narrow_pause(occupancy: Occupancy, gpus: Sequence[str]) -> PausePlan:
    """Return a pause of only the users of these GPUs, unless the host is rebooted instead."""
    if _needs_reboot(occupancy, gpus):
        return occupancy.pause
    return sparing_others(occupancy.pause, reset_users(occupancy, occupancy.tenants, gpus))


def may_reboot_for_reset(options: Options) -> bool:
    return options.reset.allow_reboot and not options.is_local


def findings_for_reboot(facts: Facts, options: Options) -> list[Finding]:
    """Return the findings that only a reboot ends, if the run takes them. An attended one leaves them to `reboot`."""
    if not (options.pool.unattended and may_reboot_for_reset(options)) or options.reset.gpus:
        return []
    return [finding for finding in facts.nvidia.findings or () if finding.verdict == "reboot"]


def _needs_reboot(occupancy: Occupancy, gpus: Sequence[str]) -> bool:
    """Return whether the host is rebooted instead: for a finding, or because a client keeps the GPUs open."""
    if gpus and findings_for_reboot(occupancy.facts, occupancy.options):
        return True
    clients = idle_clients(reset_users(occupancy, occupancy.remaining, gpus))
    return may_reboot_for_reset(occupancy.options) and bool(occupancy.outlasting_schedulers(clients))


def reset_users(occupancy: Occupancy, among: Iterable[Tenant], gpus: Sequence[str]) -> list[Tenant]:
    """Return those of the tenants that are in the way of resetting and testing these GPUs."""
    tenants = [tenant for tenant in among if not is_stopped_by_units(tenant)]
    ids = gpu_ids(occupancy.facts.nvidia, gpus)
    waivers = occupancy.waivers | occupancy.cordon_waiver
    users = blockers(tenants, Action.RESET, ids, waivers) + likely_to_fail(tenants, Action.RESET, ids)
    served = [gpu.uuid for gpu in occupancy.facts.nvidia.gpus or () if gpu.has_mps]
    if occupancy.options.verification.verify_gpus and set(served).intersection(ids):
        users += blockers(tenants, Action.TEST, served, waivers | Waivers.LISTING)  # one daemon serves them all
    return list(users)


def idle_clients(users: Sequence[Tenant]) -> list[Tenant]:
    """Return the users that have a GPU open without computing on it."""
    working = {job.pid for job in local_jobs(users)}
    return [user for user in users if user.kind in (*CLIENTS, Kind.SERVICE) and user.pid not in working]


def gpu_ids(nvidia: NvidiaFacts, addresses: Sequence[str]) -> list[str]:
    """Return the PCI addresses, and the UUIDs of their GPUs."""
    known: tuple[GpuFact | Finding, ...] = (*(nvidia.gpus or ()), *(nvidia.findings or ()))
    return [*addresses, *(gpu.uuid for gpu in known if gpu.uuid and pci_address(gpu.pci) in addresses)]


def pci_address(text: str) -> str:
    return normalize_pci_address(text) or text

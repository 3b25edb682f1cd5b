# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A rollout's checks of the tenants. Each returns why the host must not be changed, or "".

`lasting_use` decides before the drain. `obstacle` applies the same rules right before each disruptive operation, and so
finds only newcomers and the work that did not end in time.
"""

from __future__ import annotations

from collections.abc import Sequence

from ...module_utils.engine.results import SectionResult
from ...module_utils.engine.unit_names import CONTAINER_TOOLKIT, GPU_SHARING, MIG_LAYOUT, NVIDIA_DRIVER
from ...module_utils.nvidia.mig.layout_syntax import wants_mig
from ...module_utils.system.abilities import DEVICES, UNITS
from ...module_utils.system.maintenance_state import REBOOT
from ...module_utils.system.rollout_record import FAILED, MID_CHANGE, ROLLING_BACK
from ...module_utils.tenants.model import RESTART_DOCKER_ADVICE, Kind, Tenant, describe
from ...module_utils.tenants.pods import arriving_pods
from ...module_utils.tenants.table import SCHEDULED_WORK, Action, Verdict, blockers, with_verdict, without_waived
from ...module_utils.tenants.waivers import Waivers
from ..sentences import sentences
from .clients import pause_advice, without_paused
from .facts import Facts
from .holds import lost_holds_reason, with_hold_advice
from .host_state import next_boot_reason
from .needs import Needs, read_needs
from .options import Options
from .tenants import (
    advice_for,
    cordon_waiver,
    drain_may_move,
    is_stopped_by_units,
    outlasting,
    owner_reason,
)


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


def lasting_use(facts: Facts, options: Options, needs: Needs) -> str:
    """Return why no drain will free the host, or "". Drain tasks may move a guest, and so may an eviction."""
    if reason := lost_holds_reason(facts, needs):
        return reason
    return with_hold_advice(lambda assumed: _lasting_use(assumed, options, needs), facts, options)


def _lasting_use(facts: Facts, options: Options, needs: Needs) -> str:
    cordons = options.kubernetes != "ignore" and not needs.takes_devices
    waivers = options.waivers | cordon_waiver(facts, cordons)
    tenants = without_paused(facts.tenants, facts)
    restarts_docker = CONTAINER_TOOLKIT in needs.waiting
    may_stop_them = options.drain_tasks or facts.node or facts.slurm_node
    if restarts_docker and not may_stop_them and (containers := blockers(tenants, Action.RESTART_DOCKER)):
        advice = pause_advice(containers, facts, options) if options.restart_workloads else ""
        return sentences(f"Docker must restart, but {describe(containers)}", advice, RESTART_DOCKER_ADVICE)
    if not options.drain_tasks and (reserved := needs.slurm_reservations(facts.tenants)):
        return f"The change needs a GPU that no drain frees: {describe(reserved)}."
    owners = blockers(tenants, Action.ROLLOUT, waivers=waivers)
    if reason := owner_reason(tenant for tenant in owners if not drain_may_move(tenant, options)):
        return reason

    work = outlasting(with_verdict(tenants, Action.ROLLOUT, Verdict.DRAIN, waivers=waivers), facts, options)
    others = outlasting(needs.blockers(tenants, options), facts, options)
    returning = {tenant.container for tenant in facts.tenants if tenant not in tenants or tenant in (*work, *others)}
    if names := [name for name in needs.to_recreate if name in returning]:
        return (
            f"In MIG mode, these containers would get no GPU: {', '.join(names)}. Remove them, and after the rollout "
            "create them with a MIG device, such as 0:0."
        )
    return _describe_use("The host is in use", work, others, facts, options)


def applies_layout(options: Options) -> bool:
    """Return whether the run's own passes recreate the MIG devices."""
    return MIG_LAYOUT in options.units and (options.only is None or MIG_LAYOUT in options.only)


def lost_layout_reason(facts: Facts, options: Options) -> str:
    """Return why a reboot or a new driver would leave the host without its MIG devices, or ""."""
    if facts.mig_returns is not False or applies_layout(options) or DEVICES in options.ignore_lost:
        return ""
    accepted = ",".join((*options.ignore_lost, DEVICES))
    return (
        f"The host would lose its MIG devices, because no known service recreates them. Apply {MIG_LAYOUT} with the "
        "present layout, which the adopt playbook shows, or go ahead with "
        f"-e {options.variable('ignore_lost')}={accepted}."
    )


def lost_mps_reason(facts: Facts, options: Options) -> str:
    """Return why the layout conflicts with an MPS daemon that the rollout would keep, or ""."""
    if not (_keeps_sharing(facts, options) and applies_layout(options)):
        return ""
    served = [gpu for gpu in facts.gpus or () if gpu.has_mps]
    if not served or any(wants_mig(options.settings, gpu.to_gpu()) is False for gpu in facts.gpus or ()):
        return ""
    if not all(gpu.mig_mode == "disabled" and wants_mig(options.settings, gpu.to_gpu()) for gpu in served):
        return ""
    return (
        f"The layout enables MIG on every GPU, which leaves none for the host's MPS daemon. Remove {GPU_SHARING} "
        "first, or set bcd_rollout_remove_units=true, which removes every unit that the section lacks."
    )


def hides_conflicts(facts: Facts, options: Options, needs: Needs) -> bool:
    """Return whether a mismatch hides if the change takes devices from a tenant, and a reboot would show it."""
    if not facts.driver.has_mismatch or facts.maintenance.begun_by not in ("", REBOOT) or facts.next_boot.problems:
        return False
    kinds = {tenant.kind for tenant in facts.tenants}
    if Kind.HOLD in kinds and needs.not_ready & {MIG_LAYOUT, GPU_SHARING}:
        return True
    has_containers = Kind.GPU_CONTAINER in kinds and not options.ignore_processes
    may_need_whole_gpus = has_containers or _keeps_sharing(facts, options)
    return may_need_whole_gpus and MIG_LAYOUT in needs.not_ready.difference(facts.applied)


def _keeps_sharing(facts: Facts, options: Options) -> bool:
    is_left_out = options.only is not None and GPU_SHARING not in options.only
    return is_left_out and GPU_SHARING in facts.applied and UNITS not in options.ignore_lost


def local_reboot_reason(facts: Facts, options: Options, needs: Needs, changes_driver: bool) -> str:
    """Return why the change needs a reboot, for a host that Ansible cannot reboot, or ""."""
    refusal = "Ansible cannot reboot through a local connection, so run the rollout from another machine"
    if needs.reboots - {NVIDIA_DRIVER} or (changes_driver and facts.mig_returns and not applies_layout(options)):
        return f"The change needs a reboot. {refusal}."
    if changes_driver and facts.driver.loaded and facts.tuning_files:
        return f"The new driver needs a reboot, because {facts.tuning_files[0]} tunes the GPUs at boot. {refusal}."
    tenants = [tenant for tenant in facts.tenants if not is_stopped_by_units(tenant)]
    users = outlasting(blockers(tenants, Action.UNLOAD_DRIVER), facts, options)
    if not users:
        return ""
    return sentences(f"The new driver needs a reboot: {describe(users)}", refusal, pause_advice(users, facts, options))


def obstacle(
    facts: Facts, options: Options, reboots: bool, before: Facts | None = None, plan: SectionResult | None = None
) -> str:
    """Return why a drained host may not be changed, or with `reboots` rebooted, or "" if it may.

    `before` is the probe from the start of its turn, and `plan` is its plan from before the drain.
    """
    if not facts.is_probed:
        return facts.probe_error
    needs = read_needs(plan or {}, options, facts.applied)
    tenants = without_paused(facts.tenants, facts)
    waivers = options.waivers | cordon_waiver(facts, options.kubernetes != "ignore")
    if _may_list_nothing(facts, reboots) or (before and is_half_changed(before)):
        waivers |= Waivers.LISTING
    if reason := owner_reason(blockers(tenants, Action.ROLLOUT, waivers=waivers)):
        return reason
    if options.slurm and facts.error("slurm_node"):
        return f"Cannot query the host's Slurm node: {facts.error('slurm_node')}"
    if options.slurm and facts.slurm_node and facts.slurm_node.jobs:
        return f"The Slurm node has jobs again: {', '.join(facts.slurm_node.jobs[:10])}. Check who resumed it."

    work = with_verdict(tenants, Action.ROLLOUT, Verdict.DRAIN, waivers=waivers)
    others = needs.blockers(without_waived(tenants, Action.ROLLOUT, waivers & Waivers.LISTING), options)
    if needs.restarts_runtimes:
        others += (*blockers(tenants, Action.RESTART_DOCKER), *blockers(tenants, Action.RESTART_KUBELET))
    if NVIDIA_DRIVER in needs.waiting:
        arriving = arriving_pods(tenants, lambda: bool(facts.node and facts.node.cordoned_by))
        others += without_waived(arriving, Action.ROLLOUT, waivers)
    if reboots and not work:
        return next_boot_reason(facts, options.for_reboot())
    return _describe_use("The host is still in use", work, others, facts, options)


def _may_list_nothing(facts: Facts, reboots: bool) -> bool:
    """Return whether a change of driver may keep nvidia-smi from listing processes."""
    driver, phase = facts.driver, facts.rollout.phase
    awaits_reboot = reboots and phase in MID_CHANGE and driver.loaded != driver.library
    return facts.driver.has_mismatch or awaits_reboot or phase in (FAILED, ROLLING_BACK)


def _describe_use(lead: str, work: Sequence[Tenant], others: Sequence[Tenant], facts: Facts, options: Options) -> str:
    """`others` block a unit, which even under ignore_processes ignores only containers."""
    users = [*work, *others]
    if not users:
        return ""
    has_jobs = any(tenant.kind in SCHEDULED_WORK - {Kind.POD} for tenant in work)
    can_ignore = not has_jobs and all(tenant.kind is Kind.GPU_CONTAINER for tenant in others)
    return f"{lead}: {describe(users)}. {advice_for(users, facts, options, 'ignore_processes' if can_ignore else '')}"


def is_half_changed(facts: Facts) -> bool:
    """Return whether a rollout has begun to disrupt the host, and has not verified it."""
    return facts.rollout.phase in MID_CHANGE and facts.rollout.drained

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Checks of the tenants that a change or a rollback would disturb.

Before the drain, only a tenant that will outlast it counts. Afterwards, every one that is left does.
"""

from __future__ import annotations

from collections.abc import Sequence

from .....module_utils.engine.unit_names import (
    CONTAINER_TOOLKIT,
    GPU_SHARING,
    K8S_JOIN,
    MIG_LAYOUT,
    NVIDIA_DRIVER,
    VFIO,
)
from .....module_utils.nvidia.mig.layout_syntax import wants_mig
from .....module_utils.system.maintenance import rollout_record as phases
from .....module_utils.system.maintenance.abilities import DEVICES, UNITS
from .....module_utils.system.maintenance.paused import GIVES_WAY, HOLD
from .....module_utils.system.maintenance.state import REBOOTING
from .....module_utils.tenants.model import RESTART_DOCKER_ADVICE, Kind, Tenant, describe
from .....module_utils.tenants.pods import arriving_pods
from .....module_utils.tenants.table import Action, Verdict, blockers, with_verdict, without_waived
from .....module_utils.tenants.waivers import Waivers, requested_waivers
from ....sentences import join_lines, sentences
from ...model.blocker import Reason, join_reasons
from ...model.facts import Node
from ...model.work import Needs, WorkKind
from ..regressions import advise_accepting
from ..remedies import HOW_TO_RELEASE, advise_pause, describe_owners, describe_users
from ..situation import Moment, Situation
from .boot import describe_mismatch


def mismatch_prevents_device_check(situation: Situation) -> Reason | None:
    """A mismatch of the driver hides whether the change takes devices from a tenant, and a reboot would show it."""
    facts = situation.facts
    if facts.maintenance.begun_by not in ("", *REBOOTING) or facts.boot.next.problems:
        return None
    not_ready = situation.work.change.needs.not_ready
    kinds = {tenant.kind for tenant in situation.tenants}
    may_break_holds = Kind.HOLD in kinds and not_ready & {MIG_LAYOUT, GPU_SHARING}
    has_containers = Kind.GPU_CONTAINER in kinds and not situation.options.workloads.ignore_processes
    may_need_whole_gpus = has_containers or _keeps_sharing(situation)
    is_first_layout = MIG_LAYOUT in not_ready and MIG_LAYOUT not in facts.stored.applied
    return describe_mismatch(facts) if may_break_holds or (may_need_whole_gpus and is_first_layout) else None


def mismatch_would_remain(situation: Situation) -> Reason | None:
    """The driver does not match its library, and the change would leave it so."""
    return None if WorkKind.DRIVER_RESTART in situation.work.kinds else describe_mismatch(situation.facts)


def layout_leaves_no_gpu_for_mps(situation: Situation) -> Reason | None:
    """The layout leaves no GPU for an MPS daemon that the rollout would keep."""
    section = situation.options.section
    if not (_keeps_sharing(situation) and section.applies(MIG_LAYOUT)):
        return None
    gpus = situation.facts.nvidia.gpus or ()
    served = [gpu for gpu in gpus if gpu.has_mps]
    if not served or any(wants_mig(section.settings, gpu.to_gpu()) is False for gpu in gpus):
        return None
    if not all(gpu.mig_mode == "disabled" and wants_mig(section.settings, gpu.to_gpu()) for gpu in served):
        return None
    return Reason(
        "The layout enables MIG on every GPU, which leaves none for the host's MPS daemon.",
        f"Set {GPU_SHARING}: absent in the host's units, or set bcd_rollout_remove_units=true, which removes every "
        "unit that you omit.",
    )


def _keeps_sharing(situation: Situation) -> bool:
    is_left_out = GPU_SHARING in situation.facts.stored.applied and not situation.options.section.selects(GPU_SHARING)
    return is_left_out and UNITS not in situation.options.verification.ignore_lost


def hold_would_lose_devices(situation: Situation) -> Reason | None:
    """A hold would lose its devices for good."""
    facts = situation.facts
    expired = [client.name for client in facts.users.clients if (client.kind, client.setting) == (HOLD, GIVES_WAY)]
    staying = [hold for hold in situation.plain_holds if hold.name not in expired]
    lost = [hold for hold in staying if situation.work.change.needs.takes_from(hold)]
    if facts.maintenance.has_partial_change:  # a unit may only wait to recreate them; the host refuses anything else
        lost = [hold for hold in lost if f"{HOLD} {hold.name}" not in facts.users.paused]
    if not lost:
        return None
    fix = join_lines("Stop their users and release these holds.", HOW_TO_RELEASE)
    return Reason(f"The change takes held devices away: {describe(lost)}.", fix)


def docker_restart_would_stop_containers(situation: Situation) -> Reason | None:
    """Docker must restart, and nothing will stop its containers first."""
    may_stop_them = situation.options.drain.drain_tasks or situation.facts.node or situation.facts.slurm_node
    if CONTAINER_TOOLKIT not in situation.work.change.needs.waiting or may_stop_them:
        return None
    containers = blockers(situation.remaining, Action.RESTART_DOCKER)
    if not containers:
        return None
    advice = advise_pause(containers, situation) if situation.pause.covers_workloads else Reason()
    cause = f"Docker must restart, but {describe(containers)}"
    return join_reasons(Reason(cause), advice, Reason(fix=sentences(RESTART_DOCKER_ADVICE)))


def unit_needs_gpu_reserved_for_slurm(situation: Situation) -> Reason | None:
    """A unit needs one of Slurm's GPUs for good."""
    reservations = [tenant for tenant in situation.tenants if tenant.kind is Kind.SLURM]
    taken = [
        tenant
        for action, gpus in situation.work.change.needs.actions
        for tenant in blockers(reservations, action, gpus)
    ]
    if not taken or situation.options.drain.drain_tasks:
        return None
    return Reason(f"The change needs a GPU that no drain frees: {describe(taken)}.")


def hold_or_vm_would_survive_drain(situation: Situation) -> Reason | None:
    """A hold or a virtual machine will outlast the drain."""
    owners = blockers(situation.remaining, Action.ROLLOUT, waivers=_waivers(situation))
    return describe_owners(owner for owner in owners if not situation.may_be_moved(owner))


def _returning_tenants(situation: Situation) -> list[Tenant]:
    """Return the tenants that are paused for the change, or outlast its drain."""
    remaining = situation.remaining
    paused = [tenant for tenant in situation.tenants if tenant not in remaining]
    return [*paused, *situation.outlasting([*_workloads(situation), *_in_the_way_of_units(situation)])]


def container_would_lose_gpu_to_vfio(situation: Situation) -> Reason | None:
    """A container that returns after the change would lose a GPU that it requests, or have none left."""
    needs = situation.work.change.needs
    containers = [tenant for tenant in _returning_tenants(situation) if tenant.kind is Kind.GPU_CONTAINER]
    without_gpu = {tenant.container for tenant in containers if needs.moves_to_vfio(tenant)}
    broken = {tenant.container for tenant in containers} & needs.containers_broken_by(VFIO)
    names = sorted((without_gpu | broken) - {""})
    if not names or DEVICES in situation.options.verification.ignore_lost:
        return None
    return Reason(
        f"These containers would not get the GPUs that they request after the move to vfio-pci: {', '.join(names)}.",
        "Remove them, or create them with the UUIDs of other GPUs.\n"
        f"If they take any GPU that is left, {advise_accepting(situation.options, [DEVICES])}.",
    )


def container_would_lose_gpu_to_mig(situation: Situation) -> Reason | None:
    """A container that returns after the change would get no GPU in MIG mode."""
    returning = {tenant.container for tenant in _returning_tenants(situation)}
    names = sorted(situation.work.change.needs.containers_broken_by(MIG_LAYOUT) & returning)
    if not names:
        return None
    return Reason(
        f"In MIG mode, these containers would get no GPU: {', '.join(names)}.",
        "Remove them, and after the rollout create them with a MIG device, such as 0:0.",
    )


def gpu_process_would_survive_drain(situation: Situation) -> Reason | None:
    """A program with a GPU will outlast the drain."""
    return _describe(
        "The host is in use",
        situation.outlasting(_workloads(situation)),
        situation.outlasting(_in_the_way_of_units(situation)),
        situation,
    )


def gpu_processes_cannot_be_listed(situation: Situation) -> Reason | None:
    """nvidia-smi cannot list the processes of a GPU, although its driver is whole."""
    facts = situation.facts
    unlisted = [tenant for tenant in situation.tenants if tenant.kind is Kind.UNLISTED]
    is_expected = facts.nvidia.driver.has_mismatch or facts.stored.rollout.has_partial_disruptive_change
    if not unlisted or is_expected or situation.options.workloads.ignore_processes:
        return None
    return Reason(
        f"The host may be in use: {describe(unlisted)}.",
        "Go ahead with the extra variable bcd_rollout_ignore_processes=true.",
    )


def hold_or_vm_remains_after_drain(situation: Situation) -> Reason | None:
    """The drained host still has a hold or a virtual machine."""
    return describe_owners(blockers(situation.remaining, Action.ROLLOUT, waivers=_waivers(situation)))


def gpu_in_use_after_drain(situation: Situation) -> Reason | None:
    """The drained host still has a program in the way."""
    tenants = situation.remaining
    waiting = _needs(situation).waiting
    others = _in_the_way_of_units(situation)
    if waiting & {CONTAINER_TOOLKIT, K8S_JOIN}:
        others += blockers(tenants, Action.RESTART_DOCKER)
        others += blockers(tenants, Action.RESTART_KUBELET)
    if NVIDIA_DRIVER in waiting:
        node = situation.facts.node or Node()
        arriving = arriving_pods(tenants, lambda: bool(node.cordoned_by))
        others += without_waived(arriving, Action.ROLLOUT, _waivers(situation))
    return _describe("The host is still in use", _workloads(situation), others, situation)


def _workloads(situation: Situation) -> Sequence[Tenant]:
    """Return the tenants that any disruptive change waits for."""
    return with_verdict(situation.remaining, Action.ROLLOUT, Verdict.DRAIN, waivers=_waivers(situation))


def _in_the_way_of_units(situation: Situation) -> list[Tenant]:
    """Return the tenants that this change's units wait for."""
    tenants = without_waived(situation.remaining, Action.ROLLOUT, _waivers(situation) & Waivers.LISTING)
    return _needs(situation).programs_in_the_way(tenants, _chosen_waivers(situation))


def _describe(lead: str, workloads: Sequence[Tenant], others: Sequence[Tenant], situation: Situation) -> Reason | None:
    """Name the users. `others` block a unit, which even under ignore_processes ignores only containers."""
    has_jobs = any(tenant.kind is Kind.SLURM_JOB for tenant in workloads)
    can_ignore = not has_jobs and all(tenant.kind is Kind.GPU_CONTAINER for tenant in others)
    return describe_users(lead, [*workloads, *others], situation, "ignore_processes" if can_ignore else "")


def _needs(situation: Situation) -> Needs:
    """Return the units' needs that count now. Those of a unit that never ran must not prevent a rollback."""
    if WorkKind.ROLLBACK in situation.work.kinds or situation.moment in Moment.RECHECK | Moment.MID_CHANGE:
        return Needs()
    return situation.work.change.needs


def _waivers(situation: Situation) -> Waivers:
    """Return the tenants that do not count now."""
    waivers = _chosen_waivers(situation)
    is_drained = situation.moment in Moment.AFTER_DRAIN
    if is_drained or not _needs(situation).takes_devices:
        waivers |= situation.cordon_waiver
    if is_drained and _may_list_nothing(situation):
        waivers |= Waivers.LISTING
    return waivers


def _chosen_waivers(situation: Situation) -> Waivers:
    """Return the operator's waivers, and one for idle containers unless the work may take their GPUs."""
    if situation.moment is Moment.MID_CHANGE:
        takes_gpus = True
    elif WorkKind.ROLLBACK in situation.work.kinds:  # which has no plan
        driver = situation.facts.nvidia.driver
        takes_gpus = situation.facts.stored.rollout.driver != {"version": driver.loaded, "flavour": driver.flavour}
    else:
        takes_gpus = situation.work.change.takes_gpus
    return situation.waivers | requested_waivers(ignore_containers=not takes_gpus)


def _may_list_nothing(situation: Situation) -> bool:
    """Return whether a change of driver may keep nvidia-smi from listing processes."""
    driver = situation.facts.nvidia.driver
    phase = situation.facts.stored.rollout.phase
    if driver.has_mismatch or phase in (phases.FAILED, phases.ROLLING_BACK):
        return True
    if situation.start.stored.rollout.has_partial_disruptive_change:
        return True
    return situation.moment is Moment.MID_CHANGE and phase in phases.MID_CHANGE and driver.loaded != driver.library

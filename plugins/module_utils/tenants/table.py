# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The rules of which tenants block which actions. A test compares them with docs/reference/tenants.md.

A caller names the action, the devices that it affects and its waivers. It may leave out a service that it stops itself.
The rules are written over groups of kinds, so a new kind usually joins one group.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from enum import Enum
from typing import NamedTuple

from .model import HOLDS, KUBELET, Kind, Tenant, is_desktop
from .waivers import Waivers


class Action(Enum):
    """Everything that gives a GPU to an owner, or can interrupt one."""

    BIND = "bind a plain hold"
    BIND_FOR_PODS = "bind a Kubernetes hold"
    OFFER = "offer a device to the kubelet"
    FINISH_RELEASE = "finish a Kubernetes release"
    GIVE_TO_SLURM = "give a GPU to Slurm"
    MOVE_TO_VFIO = "move a GPU to vfio-pci"
    TAKE_FROM_VFIO = "take a GPU from vfio-pci"
    START_VM = "start a virtual machine"
    REPARTITION = "change a MIG layout"
    RESTORE_LAYOUT = "recreate a MIG layout that was lost"
    RESET = "reset a GPU"
    RESET_WITH_MIG = "reset a GPU that has MIG devices"
    TEST = "test a GPU"
    INSTALL_DRIVER = "replace the driver's packages"
    ROLL_OUT_DRIVER = "replace the driver's packages in a rollout"
    UNLOAD_DRIVER = "unload the driver"
    RELOAD_MODULE = "unload one of the driver's modules with kernel-modules"
    STOP_FABRIC_MANAGER = "stop Fabric Manager for a driver change"
    RESTART_FABRIC_MANAGER = "update or restart Fabric Manager"
    CHANGE_MPS = "start, restart or stop MPS"
    RESTORE_MPS = "start MPS again with the same GPUs and replicas"
    RESTART_CONTAINERD = "restart containerd"
    RESTART_DOCKER = "restart Docker"
    RESTART_KUBELET = "restart the kubelet"
    LEAVE = "leave the cluster"
    ROLLOUT = "disrupt a host in a rollout, a patch or a reboot"


class Verdict(Enum):
    """What a tenant of the action's devices means for the action."""

    BLOCK = "X"
    PAUSE = "c"  # it blocks, unless the tenant is paused
    DRAIN = "d"  # the action drains the host first, and then waits for the tenant to go
    NOTE = "n"  # the action goes ahead, and names the tenant
    ALLOW = "."


Kinds = frozenset[Kind]


class Rule(NamedTuple):
    """The tenants that matter to an action. It goes ahead under all others."""

    blocked_by: Kinds = frozenset()
    unless_paused: Kinds = frozenset()
    drains: Kinds = frozenset()
    notes: Kinds = frozenset()
    if_unreadable: Kinds = frozenset()  # these block only while their source cannot be read
    fails_under: Kinds = frozenset()  # a module tries regardless, but a playbook drains no host for that
    accepts: Waivers = Waivers.NONE
    ends_clients: bool = False  # so a client that renders counts as a process

    def verdict(self, kind: Kind) -> Verdict:
        """Return what a readable tenant of this kind means without a waiver."""
        if kind in self.blocked_by:
            return Verdict.BLOCK
        if kind in self.unless_paused:
            return Verdict.PAUSE
        if kind in self.drains:
            return Verdict.DRAIN
        if kind in self.notes:
            return Verdict.NOTE
        return Verdict.ALLOW


ALL_HOLDS = frozenset(HOLDS)
SLURM_GPUS = frozenset({Kind.SLURM, Kind.SITE_SLURM})
SCHEDULED_WORK = frozenset({Kind.SLURM_JOB, Kind.POD})
LOCAL_WORK = frozenset({Kind.GPU_CONTAINER, Kind.PROCESS})
WORK = SCHEDULED_WORK | LOCAL_WORK
POSSIBLE_WORK = WORK | {Kind.UNLISTED}
GUESTS = frozenset({Kind.GUEST})
VM_GPUS = GUESTS | {Kind.VFIO}
CLIENTS = frozenset({Kind.CLIENT_POD, Kind.CLIENT})
ALL_PODS = frozenset({Kind.POD, Kind.CLIENT_POD})
OUTLAST_ROLLOUT = VM_GPUS | {Kind.SLURM, Kind.PLUGIN}

WAIVED_KINDS = {
    Waivers.CONTAINERS: (Kind.GPU_CONTAINER,),
    Waivers.PROCESSES: (Kind.POD, Kind.PROCESS, Kind.UNLISTED),
    Waivers.SLURM: (Kind.SLURM_JOB,),
    Waivers.CORDON: (Kind.KUBERNETES_HOLD,),
    Waivers.LISTING: (Kind.UNLISTED,),
}

RULES = {
    # Another vendor's plugin cannot be told to withhold a GPU. A site's Slurm may be the one that the hold is for.
    Action.BIND: Rule(
        blocked_by=ALL_HOLDS | VM_GPUS | SCHEDULED_WORK | {Kind.SLURM, Kind.PLUGIN},
        notes=LOCAL_WORK | {Kind.SITE_SLURM},
    ),
    # The device plugin withholds a device until the pods of another plugin have ended.
    Action.BIND_FOR_PODS: Rule(
        blocked_by=ALL_HOLDS | VM_GPUS | SLURM_GPUS | (SCHEDULED_WORK - {Kind.POD}),
        notes=LOCAL_WORK,
    ),
    # Only a Kubernetes hold is offered, and that keeps the other reservations away.
    Action.OFFER: Rule(blocked_by=frozenset({Kind.POD})),
    Action.FINISH_RELEASE: Rule(blocked_by=ALL_PODS),
    # The caller leaves out the processes of Slurm's own jobs, which the drain ends.
    Action.GIVE_TO_SLURM: Rule(
        blocked_by=ALL_HOLDS | VM_GPUS | (SCHEDULED_WORK - {Kind.SLURM_JOB}) | {Kind.PLUGIN, Kind.PROCESS},
        drains=frozenset({Kind.SLURM_JOB}),
        notes=frozenset({Kind.GPU_CONTAINER}),
    ),
    # The kernel waits forever for a GPU that anything has open. The unit stops the services that it knows.
    Action.MOVE_TO_VFIO: Rule(
        blocked_by=ALL_HOLDS | SLURM_GPUS | GUESTS | POSSIBLE_WORK | CLIENTS | {Kind.SERVICE},
        accepts=Waivers.CONTAINERS | Waivers.LISTING,
    ),
    Action.TAKE_FROM_VFIO: Rule(blocked_by=GUESTS),
    # Guests may share a GPU through vGPUs, and VFIO itself refuses a second guest on a whole one.
    Action.START_VM: Rule(blocked_by=ALL_HOLDS | SLURM_GPUS | WORK),
    Action.REPARTITION: Rule(
        blocked_by=ALL_HOLDS | GUESTS | POSSIBLE_WORK | CLIENTS | {Kind.SITE_SLURM},
        accepts=Waivers.CONTAINERS,
    ),
    Action.RESTORE_LAYOUT: Rule(
        blocked_by=GUESTS | POSSIBLE_WORK | CLIENTS | {Kind.SITE_SLURM},
        unless_paused=ALL_HOLDS,
        accepts=Waivers.CONTAINERS,
    ),
    # A GPU that needs a reset, or a driver that does not match its library, fails to list processes. Their open
    # device nodes still show them.
    Action.RESET: Rule(
        blocked_by=VM_GPUS | WORK | CLIENTS,
        unless_paused=ALL_HOLDS,
        fails_under=frozenset({Kind.SERVICE}),
        accepts=Waivers.CONTAINERS | Waivers.CORDON,
    ),
    # Whatever would keep the layout from being recreated must stop the reset too.
    Action.RESET_WITH_MIG: Rule(
        blocked_by=VM_GPUS | WORK | CLIENTS | {Kind.SITE_SLURM},
        unless_paused=ALL_HOLDS,
        accepts=Waivers.CONTAINERS,
    ),
    Action.TEST: Rule(
        blocked_by=VM_GPUS | SCHEDULED_WORK | {Kind.PROCESS, Kind.UNLISTED},
        unless_paused=ALL_HOLDS,
        accepts=Waivers.CORDON | Waivers.LISTING,
    ),
    # Processes that cannot be read may be those of a pod or a job. A job that starts would fail on the new libraries.
    Action.INSTALL_DRIVER: Rule(
        blocked_by=SCHEDULED_WORK | {Kind.SITE_SLURM},
        unless_paused=ALL_HOLDS,
        if_unreadable=frozenset({Kind.PROCESS}),
        accepts=Waivers.PROCESSES,
    ),
    # A rollout promises more than a converge, and its retry or rollback may not have foreseen a container.
    Action.ROLL_OUT_DRIVER: Rule(
        blocked_by=SCHEDULED_WORK | {Kind.SITE_SLURM, Kind.GPU_CONTAINER},
        unless_paused=ALL_HOLDS,
        if_unreadable=frozenset({Kind.PROCESS}),
        accepts=Waivers.CONTAINERS | Waivers.PROCESSES,
    ),
    # No waiver: a rollout reboots instead, which starts the containers afresh.
    Action.UNLOAD_DRIVER: Rule(blocked_by=WORK | CLIENTS | {Kind.SERVICE}, unless_paused=ALL_HOLDS),
    # The kernel knows the processes. A container that has not opened its nodes yet would keep outdated ones.
    Action.RELOAD_MODULE: Rule(
        blocked_by=SCHEDULED_WORK | {Kind.GPU_CONTAINER},
        unless_paused=ALL_HOLDS,
        accepts=Waivers.CONTAINERS,
    ),
    Action.STOP_FABRIC_MANAGER: Rule(
        blocked_by=GUESTS | WORK | {Kind.SITE_SLURM},
        unless_paused=ALL_HOLDS,
        accepts=Waivers.CONTAINERS | Waivers.PROCESSES,
    ),
    Action.RESTART_FABRIC_MANAGER: Rule(
        blocked_by=GUESTS | POSSIBLE_WORK | CLIENTS | {Kind.SITE_SLURM},
        unless_paused=ALL_HOLDS,
        accepts=Waivers.CONTAINERS,
    ),
    Action.CHANGE_MPS: Rule(blocked_by=ALL_HOLDS | POSSIBLE_WORK | {Kind.SLURM}, accepts=Waivers.CONTAINERS),
    Action.RESTORE_MPS: Rule(
        blocked_by=POSSIBLE_WORK | {Kind.SLURM},
        unless_paused=ALL_HOLDS,
        accepts=Waivers.CONTAINERS,
    ),
    # Containers outlive containerd. The services that systemd restarts with it are judged by their own rules.
    Action.RESTART_CONTAINERD: Rule(),
    Action.RESTART_DOCKER: Rule(blocked_by=frozenset({Kind.CONTAINER})),
    Action.RESTART_KUBELET: Rule(blocked_by=frozenset({Kind.INIT_POD})),
    Action.LEAVE: Rule(blocked_by=ALL_HOLDS | ALL_PODS, accepts=Waivers.KUBELET_RECORDS),
    Action.ROLLOUT: Rule(
        blocked_by=ALL_HOLDS | GUESTS,
        drains=POSSIBLE_WORK,
        accepts=Waivers.CONTAINERS | Waivers.PROCESSES | Waivers.SLURM | Waivers.CORDON | Waivers.LISTING,
        ends_clients=True,
    ),
}
BINDS = (Action.BIND, Action.BIND_FOR_PODS)
# Under Waivers.SLURM, a Slurm that the site has configured is queried only for these, which give a GPU away.
HANDOVERS = (*BINDS, Action.START_VM)


def kinds_for(action: Action) -> Kinds:
    """Return the kinds of tenants that matter to the action."""
    rule = RULES[action]
    return rule.blocked_by | rule.unless_paused | rule.drains | rule.notes | rule.if_unreadable


def without_waived(tenants: Iterable[Tenant], action: Action, waivers: Waivers) -> tuple[Tenant, ...]:
    """Return the tenants that remain under those of the waivers that the action accepts."""
    accepted = waivers & RULES[action].accepts
    return tuple(tenant for tenant in tenants if not _is_waived(_as_judged(tenant, action), accepted))


def _is_waived(tenant: Tenant, waivers: Waivers) -> bool:
    if tenant.unreadable and tenant.program == KUBELET and Waivers.KUBELET_RECORDS in waivers:
        return True
    return any(tenant.kind in kinds and waiver in waivers for waiver, kinds in WAIVED_KINDS.items())


def _as_judged(tenant: Tenant, action: Action) -> Tenant:
    if tenant.renders and RULES[action].ends_clients:
        return tenant._replace(kind=Kind.PROCESS)
    return tenant


def _verdict_of(tenant: Tenant, action: Action) -> Verdict:
    rule = RULES[action]
    if tenant.unreadable and tenant.kind in rule.if_unreadable:
        return Verdict.BLOCK
    verdict = rule.verdict(_as_judged(tenant, action).kind)
    if verdict is Verdict.PAUSE:
        return Verdict.ALLOW if tenant.is_paused else Verdict.BLOCK
    return verdict


def with_verdict(
    tenants: Iterable[Tenant],
    action: Action,
    verdict: Verdict,
    devices: Iterable[str] | None = None,
    waivers: Waivers = Waivers.NONE,
) -> tuple[Tenant, ...]:
    """Return the tenants of the devices, or without devices of the whole host, that have this verdict."""
    wanted = None if devices is None else tuple(devices)
    return tuple(
        tenant
        for tenant in without_waived(tenants, action, waivers)
        if _verdict_of(tenant, action) is verdict and (wanted is None or tenant.has_any(wanted))
    )


def likely_to_fail(tenants: Iterable[Tenant], action: Action, devices: Collection[str]) -> tuple[Tenant, ...]:
    """Return the tenants that do not block the action, but under which the driver refuses it."""
    return tuple(tenant for tenant in tenants if tenant.kind in RULES[action].fails_under and tenant.has_any(devices))


def blockers(
    tenants: Iterable[Tenant], action: Action, devices: Iterable[str] | None = None, waivers: Waivers = Waivers.NONE
) -> tuple[Tenant, ...]:
    """Return the tenants that keep the action from the devices, or without devices from the whole host."""
    return with_verdict(tenants, action, Verdict.BLOCK, devices, waivers)


def is_drainable(users: Iterable[Tenant], tenants: Iterable[Tenant], *, keeps_holds: bool = False) -> bool:
    """Return whether a rollout would admit a host with these `tenants`, and would drain or pause the `users`.

    A rollout keeps a plain hold. With `keeps_holds`, the change takes no hold's devices.
    """
    lasting = OUTLAST_ROLLOUT if keeps_holds else OUTLAST_ROLLOUT | ALL_HOLDS
    if any(user.unreadable or user.kind in lasting or is_desktop(user.program) for user in users):
        return False
    kept = HOLDS if keeps_holds else (Kind.HOLD,)
    return all(owner.kind in kept for owner in blockers(tenants, Action.ROLLOUT))


def awaits_release(users: Collection[Tenant], tenants: Iterable[Tenant]) -> bool:
    """Return whether the `users` are only Kubernetes releases among the `tenants`, and their pods."""
    released = [device for tenant in tenants if tenant.kind is Kind.RELEASE for device in tenant.devices or ()]
    others = [user for user in users if user.kind is not Kind.RELEASE]
    if len(others) == len(users) or any(user.unreadable for user in users):
        return False
    return all((user.kind is Kind.POD or user.pod) and user.has_any(released) for user in others)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The one table of which tenants block which actions. docs/workloads.md shows it, and a test compares the two."""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum

from .model import Kind, Tenant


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
    TEST = "test a GPU"
    INSTALL_DRIVER = "replace the driver's packages"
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
    ROLLOUT = "disrupt a host in a rollout"
    REBOOT = "reboot with the reboot playbook"


class Verdict(Enum):
    """What a tenant of the action's devices means for the action."""

    BLOCK = "X"
    CORDON = "c"  # it blocks, unless the tenant is paused
    DRAIN = "d"  # the action drains the host first, and then waits for the tenant to go
    NOTE = "n"  # the action goes ahead, and names the tenant
    ALLOW = "."


# The columns are the kinds in their order:
#     hold, Kubernetes hold, release, Slurm, vfio, plugin, site Slurm
#     |              Slurm job, guest, pod, init pod, container, GPU container, process, unlisted
#     |              |                client pod, client, service
ROWS = (
    # Another vendor's plugin cannot be told to withhold a GPU. A site's Slurm may be the one that the hold is for.
    ("X X X X X X n  X X X . . n n .  . . .", Action.BIND),
    # The device plugin withholds a device until the pods of another plugin have ended.
    ("X X X X X . X  X X . . . n n .  . . .", Action.BIND_FOR_PODS),
    # Only a Kubernetes hold is offered, and that keeps the other reservations away.
    (". . . . . . .  . . X . . . . .  . . .", Action.OFFER),
    (". . . . . . .  . . X . . . . .  X . .", Action.FINISH_RELEASE),
    ("X X X . X X .  d X X . . n n .  . . .", Action.GIVE_TO_SLURM),
    # The kernel waits forever for a GPU that anything has open. The unit stops the services that it knows.
    ("X X X X . . X  X X X . . X X X  X X X", Action.MOVE_TO_VFIO),
    (". . . . . . .  . X . . . . . .  . . .", Action.TAKE_FROM_VFIO),
    # Guests may share a GPU through vGPUs, and VFIO itself refuses a second guest on a whole one.
    ("X X X X . . X  X . X . . X X .  . . .", Action.START_VM),
    ("X X X . . . X  X X X . . X X X  X X .", Action.REPARTITION),
    ("X c c . . . X  X X X . . X X X  X X .", Action.RESTORE_LAYOUT),
    # A GPU that needs a reset, or a driver that does not match its library, fails to list processes. Their open
    # device nodes still show them.
    ("X c c . X . .  X X X . . X X .  X X .", Action.RESET),
    ("X c c . X . .  X X X . . . X X  . . .", Action.TEST),
    ("X c c . . . .  X . X . . . . .  . . .", Action.INSTALL_DRIVER),
    ("X c c . . . .  X . X . . X X .  X X X", Action.UNLOAD_DRIVER),
    # The kernel knows the processes. A container that has not opened its nodes yet would keep outdated ones.
    ("X c c . . . .  X . X . . X . .  . . .", Action.RELOAD_MODULE),
    ("X c c . . . .  X X X . . X X .  . . .", Action.STOP_FABRIC_MANAGER),
    ("X c c . . . .  X X X . . X X X  X X .", Action.RESTART_FABRIC_MANAGER),
    ("X X X X . . .  X . X . . X X X  . . .", Action.CHANGE_MPS),
    ("X c c X . . .  X . X . . X X X  . . .", Action.RESTORE_MPS),
    # Containers outlive containerd. The services that systemd restarts with it are judged by their own rows.
    (". . . . . . .  . . . . . . . .  . . .", Action.RESTART_CONTAINERD),
    (". . . . . . .  . . . . X . . .  . . .", Action.RESTART_DOCKER),
    (". . . . . . .  . . . X . . . .  . . .", Action.RESTART_KUBELET),
    ("X X X . . . .  . . X . . . . .  X . .", Action.LEAVE),
    ("X X X . . . .  d X d . . d d d  . . .", Action.ROLLOUT),
    # A reboot is how an operator ends the processes that keep an old driver loaded.
    ("X X X . . . .  d X n . . n n .  . . .", Action.REBOOT),
)
TABLE = {action: dict(zip(Kind, map(Verdict, row.split()))) for row, action in ROWS}


def kinds_for(action: Action) -> frozenset[Kind]:
    """Return the kinds of tenants that matter to the action."""
    return frozenset(kind for kind, verdict in TABLE[action].items() if verdict is not Verdict.ALLOW)


def _verdict_of(tenant: Tenant, action: Action) -> Verdict:
    verdict = TABLE[action][tenant.kind]
    if verdict is Verdict.CORDON:
        return Verdict.ALLOW if tenant.is_paused else Verdict.BLOCK
    return verdict


def with_verdict(
    tenants: Iterable[Tenant], action: Action, verdict: Verdict, devices: Iterable[str] | None = None
) -> tuple[Tenant, ...]:
    """Return the tenants of the devices, or without devices of the whole host, that have this verdict."""
    wanted = None if devices is None else tuple(devices)
    return tuple(
        tenant
        for tenant in tenants
        if _verdict_of(tenant, action) is verdict and (wanted is None or tenant.has_any(wanted))
    )


def blockers(tenants: Iterable[Tenant], action: Action, devices: Iterable[str] | None = None) -> tuple[Tenant, ...]:
    """Return the tenants that keep the action from the devices, or without devices from the whole host."""
    return with_verdict(tenants, action, Verdict.BLOCK, devices)

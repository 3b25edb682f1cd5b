# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The services and the module that keep idle GPUs open, and so block a reset or a change of driver."""

from __future__ import annotations

from typing import NamedTuple

from ..engine.host import Host
from ..engine.plan import History, PlanBuilder, follow_up, follow_ups
from ..engine.step import Effect, run
from ..system.kernel.modules import refcnt
from ..system.systemd import steps as systemd
from ..system.systemd.probe import is_active
from . import persistence
from .clients import Role, is_service_program, services_of
from .gpu_users import device_holders
from .smi.client import SMI, TIMEOUT

DRM = "nvidia_drm"
EXPORTER = "dcgm-exporter"


# The services that a reset stops, with their programs
STOPPABLE_SERVICES = {
    f"{name}.service": client.programs[0] for name, client in services_of(Role.DAEMON, Role.MONITOR).items()
}
LOAD_DRM = follow_up("load", DRM)
PERSIST = "persist"  # the verb of the follow-up that turns a GPU's persistence mode on again
GONE = (6, 15)  # nvidia-smi's exit statuses for a GPU that is now on vfio-pci, or lost


class ResetBlockers(NamedTuple):
    """The holders that can block a GPU reset. They are read only if a mode change may need a reset.

    `drm` is the reference count of nvidia_drm, or None if it is not loaded. `services` and `programs` are NVIDIA's
    daemons that have GPUs open. A GPU that any other process has open is busy and is never reset. `persistent` has the
    addresses of the GPUs whose persistence mode nvidia-persistenced may not turn on again.
    """

    drm: int | None = None
    services: tuple[str, ...] = ()
    programs: tuple[str, ...] = ()
    persistent: tuple[str, ...] = ()


def read_reset_blockers(host: Host) -> ResetBlockers:
    """Return the services and the module that keep the GPUs open."""
    holders = device_holders(host)
    programs = {
        holder.program for node in holders.values() for holder in node if is_service_program(holder.program)
    } - {SMI}
    candidates = list(STOPPABLE_SERVICES)
    if programs.isdisjoint((EXPORTER, "nv-hostengine")):  # the exporter reaches the GPUs through one of these
        candidates = [name for name in candidates if STOPPABLE_SERVICES[name] != EXPORTER]
    services = tuple(name for name in candidates if is_active(host, name))
    return ResetBlockers(
        drm=refcnt(host, DRM),
        services=services,
        programs=tuple(sorted(programs)),
        persistent=persistence.lost_at_restart(host) if persistence.SERVICE in services else (),
    )


def stop_reset_blockers(builder: PlanBuilder, blockers: ResetBlockers) -> tuple[str, ...]:
    """Stop the services and unload the module that block a reset. Return the follow-ups that restore them."""
    scheduled: list[str] = []
    for name in blockers.services:
        persistent = blockers.persistent if name == persistence.SERVICE else ()
        schedules = (follow_up("start", name), *(follow_up(PERSIST, address) for address in persistent))
        with builder.group(name):
            builder.add(systemd.control("stop", name, disruption="gpu", schedules=schedules))
        scheduled += schedules
    if blockers.drm == 0:
        with builder.group(DRM):
            gone = Effect("gone", f"/sys/module/{DRM}")
            action = f"Unload the unused kernel module {DRM}, which blocks a GPU reset"
            builder.add(run(("rmmod", "--", DRM), action, disruption="gpu", effects=(gone,), schedules=(LOAD_DRM,)))
        scheduled.append(LOAD_DRM)
    return tuple(scheduled)


def stopped_programs(blockers: ResetBlockers) -> set[str]:
    """Return the programs that `stop_reset_blockers` ends. That of IMEX has its service's name."""
    return {STOPPABLE_SERVICES.get(name, name.removesuffix(".service")) for name in blockers.services}


def restore_reset_blockers(builder: PlanBuilder, scheduled: tuple[str, ...], history: History) -> None:
    """Restart the services and reload the module that this pass, or an interrupted one, stopped."""
    pending = {*scheduled, *history.follow_ups}
    if LOAD_DRM in pending:
        with builder.group(DRM):
            loaded = Effect("file", f"/sys/module/{DRM}/refcnt", "0\n")
            builder.add(
                run(("modprobe", "--", DRM), f"Reload kernel module {DRM}", effects=(loaded,), completes=(LOAD_DRM,))
            )
    for name in follow_ups(pending, "start"):
        with builder.group(name):
            builder.add(systemd.control("start", name, f"Start {name} again", completes=(follow_up("start", name),)))
    for address in follow_ups(pending, PERSIST):
        argv = (*persistence.ENABLE, "-i", address)
        action = f"Enable persistence mode on GPU {address} again"
        with builder.group(f"{persistence.GROUP} of {address}"):
            builder.add(run(argv, action, ok=(0, *GONE), timeout=TIMEOUT, completes=(follow_up(PERSIST, address),)))

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The virtual machines of a host: QEMU's, and any other process that has one open on /dev/kvm."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from ...engine.host import Host
from ...nvidia.gpu_users import device_holders
from ...system.maintenance.declarations import PROCESS, Declarations, to_pattern
from ...system.maintenance.paused import INTERRUPTED, NO_AUTOSTART, SERVER, Guest, Work
from ...tenants.libvirt import DOMAINS
from ...tenants.origins import LAUNCHERS
from ...tenants.qemu import is_qemu, running_domains
from .containers import declared_containers, running_containers
from .model import Process, read_table

KVM_MACHINE = "anon_inode:kvm-vm"  # the link of its file descriptor


def read_guest_names(host: Host) -> dict[int, str]:
    """Return the name of each virtual machine by PID. Other programs than QEMU lend theirs. Raises BcdError."""
    holders = device_holders(host, KVM_MACHINE).get(KVM_MACHINE, ())
    others = {holder.pid: holder.program for holder in holders if not is_qemu(holder.program)}
    return {**others, **{domain.pid: domain.names[0] for domain in running_domains(host)}}


def find_guests(host: Host) -> list[Guest]:
    """Return the virtual machines outside schedulers, containers and the services that launch jobs."""
    names = read_guest_names(host)
    pids = {it.pid for it in read_table(host) if _is_own_guest(it) and not it.is_scheduled} if names else ()
    return [
        Guest(name, pid, lacks_autostart=host.exists(f"{DOMAINS}/{name}.xml") and not _has_autostart(host, name))
        for pid, name in names.items()
        if pid in pids
    ]


def work_of_guests(
    host: Host, names: Mapping[int, str], processes: Sequence[Process], declarations: Declarations
) -> Iterator[Work]:
    """Yield the guests that `find_guests` leaves out, as jobs, and those of the others that no boot starts."""
    guests = [process for process in processes if process.pid in names and not process.is_scheduled]
    running = running_containers(host) if guests else []
    declared = declared_containers(host, running, processes, declarations) if running else {}
    containers = {container.id[:12]: container for container in running}
    for process in guests:
        name = f"virtual machine {names[process.pid]}"
        container = containers.get(process.container)
        if _is_own_guest(process):
            if not (process.service or process.login or _has_autostart(host, names[process.pid])):
                yield Work(name, [process.pid], outlasts_pause=True, why=NO_AUTOSTART)
        elif (declared[container.id] if container else declarations.of_program(process.program)) != SERVER:
            server = container.name if container else PROCESS + to_pattern(process.program)
            yield Work(name, [process.pid], why=INTERRUPTED, job=name, server=server)


def _is_own_guest(process: Process) -> bool:
    return not (process.container or LAUNCHERS.match(process.service))


def _has_autostart(host: Host, guest: str) -> bool:
    return host.exists(f"{DOMAINS}/autostart/{guest}.xml")

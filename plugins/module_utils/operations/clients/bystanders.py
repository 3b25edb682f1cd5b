# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The containers that a reboot would end, with or without a GPU, and their start after it."""

from __future__ import annotations

from collections.abc import Sequence

from ...engine.host import Host
from ...holds.maintenance import unheld_devices
from ...system import podman
from ...system.docker import PACKAGE, SNAP, Container
from ...system.maintenance.declarations import Declarations, has_invalid_label
from ...system.maintenance.paused import BYSTANDER, CONTAINER, SERVER, Entry, Pause, Running
from ...system.systemd.boot import starts_at_boot
from . import containers
from .jobs import ENDLESS, find_command_job, find_job, find_unknown_program
from .model import CONMON, Process, has_gpu, read_processes
from .readiness import listens
from .services import run_by_services
from .trees import ContainerTree

BOOT_SERVICES = {PACKAGE: "docker.service", podman.PODMAN: podman.BOOT_SERVICE}


def find_running(host: Host, declarations: Declarations) -> list[Running]:
    """Return the running containers, except those of pods. Raises BcdError."""
    if not (host.which(PACKAGE.client) or host.which(podman.PODMAN.client) or host.exists(SNAP.client)):
        return []
    processes = read_processes(host)
    attached = run_by_services(host, processes)
    of_root = containers.running_containers(host)
    declared = containers.declared_containers(host, of_root, processes, declarations)
    found = []
    for container in sorted(of_root, key=lambda it: (bool(it.joins), it.name)):  # the order to start them
        members = containers.members_of(container, processes)
        if any(process.pod for process in members):
            continue
        running = Running(
            container.name,
            container.id,
            scheduler=container.scheduler,
            has_invalid_label=has_invalid_label(container),
            declared=declared[container.id],
        )
        if container.scheduler or container.name in attached:
            owner = container.scheduler or "its service"
            found.append(running._replace(starts_at_boot=True, obstacle=f"only {owner} may start it"))
            continue
        obstacle = _obstacle(host, container, members, declared[container.id])
        job = find_job(host, container, members, declared[container.id])
        if running.declared != SERVER:
            running = running._replace(starts_over=_repeated_program(host, container, members))
        found.append(running._replace(starts_at_boot=_returns_at_boot(host, container), obstacle=obstacle, job=job))
    known = {container.id[:12] for container in of_root}
    rootless = {it.container: it.manager for it in processes if it.container and it.manager and it.program != CONMON}
    for short_id, user in rootless.items():
        if short_id not in known:
            found.append(Running(f"{short_id} of user {user}", "", obstacle="only that user's services can start it"))
    return found


def _obstacle(host: Host, container: Container, members: Sequence[Process], declared: str) -> str:
    if container.is_removed_on_exit:
        return "it was started with --rm"
    if container.is_one_off:
        return "it is from docker compose run"
    if unheld_devices(host, container.devices):
        return "its hold was released"
    if container.is_frozen and not _returns_at_boot(host, container):
        return "it is frozen"
    if container.restart_policy not in ENDLESS and (job := find_command_job(host, container, members, declared)):
        return f"it runs the job {job}"
    return ""


def _repeated_program(host: Host, container: Container, members: Sequence[Process]) -> str:
    """Name the program of a container that has no GPU and shows no sign of a server, or return ""."""
    if container.restart_policy in ENDLESS or has_gpu(members) or listens(host, [it.pid for it in members]):
        return ""
    program = find_unknown_program(ContainerTree(host, container, members))
    return f"{program} in container {container.name}" if program else ""


def _returns_at_boot(host: Host, container: Container) -> bool:
    policies = ("always",) if container.installation == podman.PODMAN else ("always", "unless-stopped")
    if container.restart_policy not in policies:
        return False
    return container.installation == SNAP or starts_at_boot(host, BOOT_SERVICES[container.installation])


def new_entries(host: Host, running: Sequence[Running], paused: Sequence[Entry]) -> list[Entry]:
    """Return an entry for each container that is not paused. Even a restart policy may fail at boot."""
    paused_ids = {entry.id for entry in paused}
    others = (it for it in running if not (it.obstacle or it.id in paused_ids))
    return [Entry(BYSTANDER, container.name, container.id, _epoch(host)) for container in others]


def affected(host: Host, pause: Pause) -> list[Entry]:
    """Return the bystanders under which the host or Docker has restarted, and those in a paused one's project.

    One that has exited without an error or was stopped by hand has finished its work.
    """
    paused = pause.of_kind(CONTAINER)
    entries = [entry for entry in pause.of_kind(BYSTANDER) if all(entry.id != it.id for it in paused)]
    if not entries:
        return []
    projects = {container.project for container in containers.find_all(host, paused).values()} - {""}
    siblings = {entry: it for entry, it in containers.find_all(host, entries).items() if it.project in projects}
    needed = {entry for entry, it in siblings.items() if it.is_running or (it.has_crashed and not it.is_kept)}
    return [entry for entry in entries if entry.setting != _epoch(host) or entry in needed or entry.has_failed]


def not_running(host: Host, entries: Sequence[Entry]) -> list[Entry]:
    """Return the bystanders that are down."""
    running = {entry for entry, container in containers.find_all(host, entries).items() if container.is_running}
    return [entry for entry in entries if entry not in running]


def _epoch(host: Host) -> str:
    daemons = ((host.read(installation.pid_file) or "").strip() for installation in (PACKAGE, SNAP))
    return " ".join((host.boot_id(), *daemons))

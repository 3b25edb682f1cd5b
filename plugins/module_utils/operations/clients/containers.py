# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find, pause and restore the containers that use GPUs.

`docker update` can take the GPUs from a running container, so the restart policy is changed while it is stopped.
Older versions of Podman cannot change it, so a container that a boot starts is stopped again.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from ...engine.host import Host
from ...engine.step import run
from ...errors import BcdError, StepFailed
from ...holds.maintenance import unheld_devices
from ...nvidia.smi.client import listed_gpus
from ...system import podman
from ...system.docker import SNAP, Container, is_healthy, read_containers
from ...system.maintenance.declarations import Declarations
from ...system.maintenance.paused import CONTAINER, JOB, Client, Entry, advise_drain
from ...system.processes import read_age, read_cgroup
from ...system.systemd.boot import starts_at_boot
from ...system.systemd.steps import control
from .jobs import find_job, may_be_server
from .model import (
    CONMON,
    MONITORS,
    Process,
    Selection,
    WorkloadStatus,
    client_of,
    has_gpu,
    only_monitor,
)
from .rootless import find_on_holds
from .services import owning_services, run_by_services
from .trees import ContainerTree

TIMEOUT = 900.0  # seconds; the container's own stop timeout applies
SNAP_TOOLKIT = "snap.docker.nvidia-container-toolkit.service"  # a oneshot, which otherwise runs only at boot
STAYS_STOPPED = ("no", "unless-stopped")  # under the other policies, a boot starts a container that was stopped


def running_containers(host: Host) -> list[Container]:
    """Return root's containers of Docker and Podman that run. Raises BcdError."""
    return [*(it for it in read_containers(host) if it.is_running), *podman.running_containers(host)]


def members_of(container: Container, processes: Sequence[Process]) -> list[Process]:
    """Return the container's processes, without Podman's monitor."""
    return [process for process in processes if process.container == container.id[:12] and process.program != CONMON]


def declared_containers(
    host: Host, running: Sequence[Container], processes: Sequence[Process], declarations: Declarations
) -> dict[str, str]:
    """Return SERVER, JOB or "" for the ID of each container."""
    services = owning_services(host, processes)
    return {it.id: declarations.of_container(it, services.get(it.name, "")) for it in running}


def find_containers(host: Host, processes: Sequence[Process], selection: Selection) -> list[Client]:
    """Return the running containers that have a GPU or are named, and after them the sidecars of the paused ones."""
    running = sorted((*running_containers(host), *find_on_holds(host, processes)), key=lambda it: it.name)
    attached = run_by_services(host, processes)
    declared = declared_containers(host, running, processes, selection.declarations)
    clients: dict[str, Client] = {}
    sidecars: dict[str, Client] = {}
    for container in running:
        members = members_of(container, processes)
        is_named = _is_among(container, selection.containers)
        if any(process.pod for process in members) or not (is_named or has_gpu(members)):
            continue
        client = _client(host, container, members, declared[container.id], container.name in attached)
        # These would keep the network of the stopped container, and could not start at boot without it.
        neighbors = (it for it in running if it.installation == container.installation)
        joining = [it for it in neighbors if _is_among(container, [it.joins])]
        joined = [_client(host, it, members_of(it, processes), declared[it.id]) for it in joining]
        clients[client.id] = _decide_pause(client, container, members, joined, selection)
        if clients[client.id].pauses:
            sidecars.update((it.id, it._replace(pauses=True)) for it in filter(_can_restart, joined))
    return [*(client for client in clients.values() if client.id not in sidecars), *sidecars.values()]


def _decide_pause(
    client: Client, container: Container, members: Sequence[Process], sidecars: Sequence[Client], selection: Selection
) -> Client:
    """Return the container's client, marked with whether it pauses, or with the sidecar's job that prevents that."""
    if client.obstacle:
        return client._replace(pauses=False)
    is_monitor = client.declared != JOB and only_monitor(members, MONITORS | {"nv-hostengine"})
    if is_monitor or _is_among(container, selection.containers):
        return client._replace(pauses=True)
    for sidecar in sidecars:
        if sidecar.job:
            return client._replace(job=f"{sidecar.job} of its sidecar {sidecar.name}", may_be_server=False)
    if container.is_frozen or not all(map(_can_restart, (client, *sidecars))):
        return client
    return client._replace(pauses=selection.covers(container.name), is_workload=True)


def with_attached(
    host: Host, processes: Sequence[Process], clients: Sequence[Client], declarations: Declarations
) -> list[Client]:
    """Add the other containers that services run. They would stop with their service, and may have jobs."""
    names = set(run_by_services(host, processes)) - {client.name for client in clients}
    others = [container for container in running_containers(host) if container.name in names]
    declared = declared_containers(host, others, processes, declarations)
    attached = [_client(host, it, members_of(it, processes), declared[it.id], has_service=True) for it in others]
    return [*clients, *attached]


def _can_restart(client: Client) -> bool:
    return not (client.obstacle or client.job)


def _is_among(container: Container, names: Sequence[str]) -> bool:
    return not {container.name, container.id, container.id[:12]}.isdisjoint(names)


def _client(
    host: Host, container: Container, members: Sequence[Process], declared: str, has_service: bool = False
) -> Client:
    job = find_job(host, container, members, declared, has_service)
    is_guess = bool(job) and not (declared or container.is_one_off)
    return client_of(CONTAINER, container.name, members)._replace(
        id=container.id,
        owner=container.installation.owner,
        setting=container.restart_policy,
        is_up=not container.is_restarting,
        obstacle=_obstacle(host, container),
        job=job,
        declared=declared,
        may_be_server=is_guess and may_be_server(ContainerTree(host, container, members)),
    )


def _obstacle(host: Host, container: Container) -> str:
    if container.scheduler:
        return advise_drain(container.scheduler)
    if container.is_removed_on_exit:
        obstacle = f"Container {container.name} was started with --rm, so a pause would delete it."
        return f"{obstacle} Stop it yourself, or recreate it without --rm."
    if unheld := unheld_devices(host, container.devices):
        obstacle = f"Container {container.name} could not start again, because no hold has {', '.join(unheld)}."
        return f"{obstacle} Assign its hold again, or stop it yourself."
    return ""


def _find(host: Host, entry: Entry) -> Container | None:
    if entry.owner:
        return next(iter(podman.inspect(host, [entry.id], podman.of_user(host, entry.owner))), None)
    in_docker = [container for container in read_containers(host) if container.id == entry.id]
    return next(iter(in_docker or podman.inspect(host, [entry.id])), None)


def _find_successor(host: Host, entry: Entry) -> Container | None:
    """Return the container, or else the one that Compose or a service has created in its place."""
    if entry.id and (container := _find(host, entry)):
        return container
    if entry.owner:
        return next(iter(podman.inspect(host, [entry.name], podman.of_user(host, entry.owner))), None)
    named = [container for container in read_containers(host) if container.name == entry.name]
    if host.exists(podman.ALIVE) and not any(container.is_running for container in named):
        named = [it for it in podman.inspect(host, [entry.name]) if it.name == entry.name] or named
    return next(iter(named), None)


def _is_of_podman(container: Container) -> bool:
    return container.installation.client == podman.PODMAN.client


def _docker(host: Host, container: Container, verb: str, *options: str) -> None:
    command = (*container.installation.command, verb, *options, container.id)
    host.apply(run(command, f"{verb.title()} container {container.name}", timeout=TIMEOUT))


def pause(host: Host, entry: Entry) -> None:
    """Stop the container, also for the next boots. Raises StepFailed."""
    container = _find(host, entry)
    if container and container.is_running:
        _docker(host, container, "stop")
    if container and container.restart_policy not in STAYS_STOPPED and not _is_of_podman(container):
        _docker(host, container, "update", "--restart=no")


def allow_start(host: Host, entry: Entry) -> None:
    """Give the container its restart policy back. Raises StepFailed."""
    container = _find(host, entry)
    if container and container.restart_policy == "no" and entry.setting not in STAYS_STOPPED:
        if container.is_running:  # someone has started it
            _docker(host, container, "stop")
        _docker(host, container, "update", f"--restart={entry.setting}")


def start(host: Host, entry: Entry) -> None:
    """Start the container. Raises StepFailed."""
    container = _find_successor(host, entry)
    if container is None:
        return
    try:
        _docker(host, container, "start")
    except StepFailed:
        # Without a working driver, that service would take the nvidia runtime out of the snap's configuration.
        if container.installation != SNAP or not starts_at_boot(host, SNAP_TOOLKIT) or not listed_gpus(host):
            raise
        host.apply(control("restart", SNAP_TOOLKIT, "Update the CDI spec of Docker's snap"))
        _docker(host, container, "start")


def is_running(host: Host, entry: Entry) -> bool:
    """Return whether the container runs."""
    container = _find_successor(host, entry)
    return bool(container and container.is_running)


def require_running(host: Host, entry: Entry) -> None:
    """Raise StepFailed if the container is down. Its loss is reported once."""
    container = _find_successor(host, entry)
    if container is None and not entry.has_failed:
        raise StepFailed(f"Container {entry.name} was removed during its pause, as by docker prune. Create it again.")
    if container and (container.is_restarting or not container.is_running):
        logs = f"{container.installation.client} logs {entry.name}"
        raise StepFailed(f"Container {entry.name} did not stay up after its pause. Check {logs}.")


def read_status(host: Host, entry: Entry) -> WorkloadStatus:
    """Return how the container is doing, or the one that has its name now. Raises BcdError."""
    container = _find_successor(host, entry)
    if container is None:
        return WorkloadStatus()
    logs = f"{container.installation.client} logs {container.name}"
    if container.is_restarting or not (container.is_running and _has_process(host, container)):
        has_crashed = container.is_running or container.has_crashed
        return WorkloadStatus(container.is_restarting, has_crashed, logs=logs, has_failed=_is_given_up(container))
    return WorkloadStatus(
        is_running=True,
        run=str(container.pid),
        age=read_age(host, container.pid),
        restarts=container.restarts,
        is_healthy=is_healthy(host, container),
        health_delay=container.health_delay,
        logs=logs,
    )


def _is_given_up(container: Container) -> bool:
    """Return whether the restart policy has given up. Without one, a service may be about to start the container."""
    if container.is_running or not container.has_crashed or container.restart_policy == "no":
        return False
    retries = container.restart_policy.partition(":")[2]
    return container.has_start_error or (bool(retries) and container.restarts >= int(retries))


def _has_process(host: Host, container: Container) -> bool:
    """Until Docker has started, its files are those from before the boot."""
    return _is_of_podman(container) or container.id in read_cgroup(host, container.pid).text


def find_all(host: Host, entries: Sequence[Entry]) -> dict[Entry, Container]:
    """Return the containers that exist and can be read."""
    found = {}
    for entry in entries:
        with suppress(BcdError):  # its start reports that
            if container := _find_successor(host, entry):
                found[entry] = container
    return found

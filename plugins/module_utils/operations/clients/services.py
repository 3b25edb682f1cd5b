# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find, pause and restore the systemd services that use GPUs.

A drop-in keeps a paused service from starting at boot, whatever wants it, and leaves its enablement alone. Its
condition names the drop-in itself, so neither step needs a daemon-reload, which can take the GPUs from containers.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from ...engine.host import Host
from ...engine.step import remove, write
from ...errors import StepFailed
from ...nvidia.clients import Role, services_of
from ...system.kubernetes.layouts import LAYOUTS
from ...system.maintenance.declarations import Declarations
from ...system.maintenance.paused import JOB, SERVER, SERVICE, Client, Entry
from ...system.processes import read_command
from ...system.systemd.boot import starts_at_boot
from ...system.systemd.model import (
    ACTIVE_STATES,
    ADMIN_UNIT_DIR,
    GENERATED_DIR,
    SYSTEMD_RUN_DIR,
    UNIT_DIRS,
    dependents_query,
    property_query,
)
from ...system.systemd.probe import TRANSIENT_DIR, is_active, unit_state
from ...system.systemd.steps import control
from ...tenants.origins import LAUNCHERS
from . import compose
from .jobs import describe_main, find_service_job, may_be_server
from .model import CONMON, Process, Selection, client_of, computes, has_gpu, only_monitor
from .trees import Tree

SUFFIX = ".service"
TIMEOUT = 900.0  # seconds; a model server may report that it is ready only once it has loaded its weights
RUNNING_STATES = (*ACTIVE_STATES, "activating")  # a oneshot is activating until it ends
AUTOMATIC = re.compile(r"dbus-:|app-.*@|[0-9a-f]{64}")  # those of D-Bus, of desktops and of Podman's health checks
STARTERS = "UnitFileState,WantedBy,RequiredBy,BoundBy,TriggeredBy,BusName"
KNOWN = tuple(services_of(Role.MONITOR, Role.AGENT))
DISPLAY_MANAGER = re.compile(r"(gdm3?|lightdm|sddm|display-manager)\.service")
ESSENTIAL = ("crio.", "libvirtd.", "bcd-")  # like the next two, the run or its verification needs these
NAMED = r"\0(?:--name[=\0]|start\0(?:-[^\0]*\0)*)([^\0]+)"
RUNNERS = {"docker": NAMED, "podman": NAMED, CONMON: r"\0-n\0([^\0]+)"}  # where each has the container's name
KUBELETS = frozenset(service for layout in LAYOUTS for service in layout.services)
DAEMONS = frozenset(name + SUFFIX for name in services_of(Role.DAEMON, Role.FABRIC))


def find_services(
    host: Host, processes: Sequence[Process], selection: Selection, containers: Sequence[Client]
) -> list[Client]:
    """Return the services that use a GPU, and the named ones that run. Each includes the containers that it runs."""
    if not host.exists(SYSTEMD_RUN_DIR):
        return []
    named = [_unit_name(host, name) for name in selection.services]
    groups = _by_service(processes)
    clients = {}
    for name in dict.fromkeys([*named, *sorted(groups)]):
        if _is_needed(name):
            continue
        own = groups.get(name, [])
        attached = [container for container in containers if container.name in _attached_names(host, own)]
        pids = {pid for container in attached for pid in container.pids}
        members = [*own, *(process for process in processes if process.pid in pids)]
        if name not in named and not has_gpu(members):
            continue
        if client := _read_client(host, name, members, attached, selection, is_named=name in named):
            clients[name] = client
    return _with_dependents(host, clients, groups, selection, containers)


def _read_client(
    host: Host,
    name: str,
    members: Sequence[Process],
    attached: Sequence[Client],
    selection: Selection,
    *,
    is_named: bool,
) -> Client | None:
    """Return a service's client, with its job and whether it pauses, or None if the service does not run."""
    state = unit_state(host, name)
    if state not in RUNNING_STATES:
        return None
    in_containers = {pid for container in attached for pid in container.pids}
    outside = [process for process in members if process.pid not in in_containers]
    is_selected = is_named or _has_named_containers(attached, members, selection)
    declared = _declared(name, attached, outside, selection.declarations)
    client = client_of(SERVICE, name, members)._replace(
        pauses=is_selected or (declared != JOB and _is_monitor(name, members)),
        is_up=state in ACTIVE_STATES,
        declared=declared,
    )
    client = _with_job(host, client, attached, outside)
    if client.pauses or client.job or not _can_restart(host, name):
        return client
    return client._replace(pauses=selection.covers(name), is_workload=True)


def _declared(name: str, attached: Sequence[Client], outside: Sequence[Process], declarations: Declarations) -> str:
    """Return what a service is declared to be, itself or through the containers that it runs."""
    of_containers = {container.declared for container in attached}
    if JOB in of_containers:
        return JOB
    only_runs_server = SERVER in of_containers and not has_gpu(outside)
    return declarations.of_service(name) or (SERVER if only_runs_server else "")


def _with_job(host: Host, client: Client, attached: Sequence[Client], outside: Sequence[Process]) -> Client:
    """Add the program that a pause of the service would lose. `outside` are its processes in no container."""
    tree = Tree(host, outside)
    busy = [container for container in attached if container.job]
    job = busy[0].job if busy else find_service_job(host, outside, client.declared)
    if not _can_restart(host, client.name):
        return client._replace(job=job)
    if not client.is_up:  # a oneshot is activating until it ends
        return client._replace(job=job or describe_main(tree))
    if client.uses_cuda and not (job or client.declared or starts_at_boot(host, client.name)):
        job = describe_main(tree)
    is_guess = bool(job) and client.declared != JOB and all(container.may_be_server for container in busy)
    return client._replace(job=job, may_be_server=is_guess and may_be_server(tree))


def _has_named_containers(attached: Sequence[Client], members: Sequence[Process], selection: Selection) -> bool:
    """Return whether the site has named each of a service's GPU containers that is no monitor."""
    groups = {it.name: [process for process in members if process.pid in it.pids] for it in attached}
    names = {name for name, group in groups.items() if has_gpu(group) and not only_monitor(group)}
    return bool(names) and names.issubset(selection.containers)


def _is_monitor(name: str, members: Sequence[Process]) -> bool:
    if name.removesuffix(SUFFIX) in KNOWN and not computes(members):
        return True
    return only_monitor([process for process in members if process.program not in (*RUNNERS, "docker-compose")])


def _is_needed(name: str) -> bool:
    return bool(LAUNCHERS.match(name)) or name.startswith(ESSENTIAL) or name in KUBELETS or name in DAEMONS


def is_transient(host: Host, name: str) -> bool:
    """Return whether a service comes from systemd-run."""
    return host.exists(f"{TRANSIENT_DIR}/{name}")


def is_started_by_hand(host: Host, name: str) -> bool:
    """Return whether a running service comes from systemd-run, or could be enabled and nothing else starts it."""
    if _is_needed(name) or AUTOMATIC.match(name):
        return False
    if is_transient(host, name):
        return True
    can_be_enabled = any("\nWantedBy=" in (host.read(f"{folder}/{name}") or "") for folder in UNIT_DIRS)
    is_generated = host.exists(f"{GENERATED_DIR}/{name}")  # as from a Quadlet
    if not (can_be_enabled or is_generated) or starts_at_boot(host, name):
        return False
    return host.ask(property_query(name, STARTERS)).out.split() in (["disabled"], ["generated"])


def is_one_off(host: Host, name: str) -> bool:
    """Return whether someone, or a timer of the site's own, has started a service that no boot or socket starts."""
    if _is_needed(name) or starts_at_boot(host, name) or starts_at_boot(host, name.removesuffix(SUFFIX) + ".socket"):
        return False
    files = (f"{ADMIN_UNIT_DIR}/{it}" for it in (name, re.sub(r"@.*\.", "@.", name)))
    return any(host.exists(path) and not host.link(path) for path in files) or is_started_by_hand(host, name)


def _can_restart(host: Host, name: str) -> bool:
    """A display manager would start, but not its sessions."""
    is_excluded = _is_needed(name) or DISPLAY_MANAGER.fullmatch(name) or is_transient(host, name)
    return name.endswith(SUFFIX) and not is_excluded


def _unit_name(host: Host, name: str) -> str:
    """Add the suffix, and resolve an alias such as display-manager."""
    name = name.removesuffix(SUFFIX) + SUFFIX
    target = host.link(f"{ADMIN_UNIT_DIR}/{name}") or ""
    if target.endswith(SUFFIX) and "@" not in name:
        return target.rpartition("/")[2]
    return name


def _by_service(processes: Sequence[Process]) -> dict[str, list[Process]]:
    """The sessions of a display manager have cgroups of their own, but end with it."""
    groups: dict[str, list[Process]] = {}
    for process in processes:
        if process.service and not process.pod:
            groups.setdefault(process.service, []).append(process)
    for name in filter(DISPLAY_MANAGER.fullmatch, groups):
        children = groups[name]
        while children:
            parents = {process.pid for process in children}
            children = [process for process in processes if process.parent in parents and not process.service]
            groups[name] += children
    return groups


def run_by_services(host: Host, processes: Sequence[Process]) -> list[str]:
    """Return the names of the containers that a service starts again."""
    return _attached_names(host, [it for it in processes if it.service and not LAUNCHERS.match(it.service)])


def owning_services(host: Host, processes: Sequence[Process]) -> dict[str, str]:
    """Return the service that runs each container, by the container's name. It may outlast the container."""
    owners = {}
    for process in processes:
        if process.service and not LAUNCHERS.match(process.service):
            names = [*_attached_names(host, [process]), *compose.project_of(host, process.pid)]
            owners.update(dict.fromkeys(names, process.service))
    return owners


def _attached_names(host: Host, members: Sequence[Process]) -> list[str]:
    """Return the containers that these processes run, as `docker run --name` and `docker start --attach` do."""
    names = []
    for process in members:
        if pattern := RUNNERS.get(process.program):
            names += re.findall(pattern, read_command(host, process.pid))[:1]
        if process.program.startswith(("docker", "python")):
            names += compose.ending_with(host, process.pid)
    return names


def _with_dependents(
    host: Host,
    clients: dict[str, Client],
    groups: Mapping[str, list[Process]],
    selection: Selection,
    containers: Sequence[Client],
) -> list[Client]:
    """Return the clients with the dependents of each paused service, or with the obstacle to its pause.

    systemd stops a service's dependents with it, but does not start them again.
    """
    selected = [name for name, client in clients.items() if client.pauses]
    job_containers = {container.name for container in containers if container.declared == JOB}

    def is_declared_job(unit: str) -> bool:
        runs_job = not job_containers.isdisjoint(_attached_names(host, groups.get(unit, ())))
        return runs_job or selection.declarations.of_service(unit) == JOB

    for name in selected:
        states = RUNNING_STATES if clients[name].is_workload else ACTIVE_STATES
        dependents = [unit for unit in _dependents(host, name, states) if unit not in selected]
        jobs = set(filter(is_declared_job, dependents))
        if selection.workloads:
            jobs.update(it for it in dependents if _has_job(host, it, clients.get(it), groups.get(it, ()), selection))
        unselected = _unselected_dependents(host, name, dependents, groups, selection)
        if obstacle := _obstacle(host, name, sorted(jobs), unselected):
            clients[name] = clients[name]._replace(pauses=False, is_workload=False, obstacle=obstacle)
            continue
        for unit in dependents:
            clients[unit] = client_of(SERVICE, unit, groups.get(unit, ()))._replace(pauses=True)
    return list(clients.values())


def _unselected_dependents(
    host: Host, name: str, dependents: Sequence[str], groups: Mapping[str, list[Process]], selection: Selection
) -> list[str]:
    """Return the dependents that may stop only if the site names them. A service's own parts without a GPU may stop."""
    prefix = f"{name.removesuffix(SUFFIX)}-"  # as in datadog-agent-trace
    others = [unit for unit in dependents if not unit.startswith(prefix) or has_gpu(groups.get(unit, ()))]
    if selection.workloads:
        return [unit for unit in others if not _can_restart(host, unit)]
    return others


def _obstacle(host: Host, name: str, jobs: Sequence[str], unselected: Sequence[str]) -> str:
    """Return why a service with these dependents cannot pause, or ""."""
    if is_transient(host, name):
        return f"{name} is transient, so it could not be started again. Stop it yourself."
    if jobs:
        return f"Pausing {name} would stop {', '.join(jobs)} too. Let that end, or declare it a server."
    if unselected:
        return f"Pausing {name} would stop {', '.join(unselected)} too. Add that to the services to pause."
    return ""


def _has_job(host: Host, name: str, client: Client | None, members: Sequence[Process], selection: Selection) -> bool:
    """Return whether a dependent must not stop. Only one with a GPU is a client."""
    if client:
        return not (client.is_workload or client.pauses)
    return not is_active(host, name) or bool(find_service_job(host, members, selection.declarations.of_service(name)))


def _dependents(host: Host, name: str, states: Sequence[str]) -> list[str]:
    found = [name]
    queue = [name]
    while queue:
        for unit in host.ask(dependents_query(queue.pop())).out.split():
            if unit not in found and unit_state(host, unit) in states:
                found.append(unit)
                queue.append(unit)
    return found[1:]


def _drop_in(entry: Entry) -> str:
    return f"{ADMIN_UNIT_DIR}/{entry.name}.d/bcd-paused.conf"


def pause(host: Host, entry: Entry) -> None:
    """Stop the service, also for the next boots. Raises StepFailed."""
    path = _drop_in(entry)
    text = f"# bcd has paused this service for maintenance.\n[Unit]\nConditionPathExists=!{path}\n"
    host.apply(write(path, text, f"Keep {entry.name} from starting"))
    if _is_installed(host, entry):
        host.apply(control("stop", entry.name)._replace(timeout=TIMEOUT))


def allow_start(host: Host, entry: Entry) -> None:
    """Let the service start again. Raises StepFailed."""
    if host.exists(_drop_in(entry)):
        host.apply(remove(_drop_in(entry), f"Let {entry.name} start again"))


def start(host: Host, entry: Entry) -> None:
    """Start the service, unless the site has removed or masked it since. Raises StepFailed."""
    if _is_installed(host, entry):
        host.apply(control("start", entry.name)._replace(timeout=TIMEOUT))


def is_running(host: Host, entry: Entry) -> bool:
    """Return whether the service runs."""
    return is_active(host, entry.name)


def require_running(host: Host, entry: Entry) -> None:
    """Raise StepFailed if the service is down."""
    if not is_active(host, entry.name) and _is_installed(host, entry):
        raise StepFailed(f"{entry.name} did not stay up after its pause. Check journalctl -u {entry.name}.")


def _is_installed(host: Host, entry: Entry) -> bool:
    return host.ask(property_query(entry.name, "LoadState")).out.strip() not in ("not-found", "masked")

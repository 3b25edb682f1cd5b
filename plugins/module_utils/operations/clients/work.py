# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The work that a restart would lose: what users have started by hand, jobs, and virtual machines."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence

from ...engine.host import Host
from ...system.maintenance.paused import (
    BY_HAND,
    INTERRUPTED,
    JOB,
    NO_AUTOSTART,
    NOT_ENABLED,
    OF_USER,
    SERVER,
    Guest,
    Work,
)
from ...tenants.container_names import ContainerNames
from ...tenants.libvirt import DOMAINS
from ...tenants.origins import LAUNCHERS
from ...tenants.qemu import running_domains
from .containers import declared_containers, members_of, running_containers
from .declarations import Declarations
from .jobs import running_cells, started_by_hand, training_runs
from .model import Process, read_processes
from .services import AUTOMATIC, is_started_by_hand
from .trees import ContainerTree, LoginTree, Tree

USER_UNIT_DIRS = ("/usr/lib/systemd/user", "/etc/systemd/user")
SESSIONS = "/run/systemd/sessions"


def find_work(host: Host, declarations: Declarations) -> list[Work]:
    """Return that work, outside the schedulers, which a drain empties. Raises BcdError."""
    processes = [process for process in read_processes(host) if not _is_scheduled(process)]
    found = []
    running = running_containers(host)
    declared = declared_containers(host, running, processes, declarations)
    for container in running:
        tree = ContainerTree(host, container, members_of(container, processes))
        place = f"container {container.name}"
        programs = _work_in(place, tree, declared[container.id])
        found += _as_declared_job(place, programs) if declared[container.id] == JOB else programs
    for name, members in _logins_and_services(host, processes).items():
        if members[0].login:
            found += _work_in_login(name, LoginTree(host, members))
        else:
            programs = _work_in_service(name, Tree(host, members), declarations)
            found += _as_declared_job(f"service {name}", programs) if declarations.singles_out_job(name) else programs
    servers = {container.id[:12] for container in running if declared[container.id] == SERVER}
    found += _work_of_guests(host, [process for process in processes if process.container not in servers])
    found += _users_services(host, processes, declarations)
    known = {container.id[:12] for container in running}
    for place, members in _other_places(host, processes, known).items():
        found += _own_jobs(place, Tree(host, members))
    return found


def _is_scheduled(process: Process) -> bool:
    return bool(process.pod or process.is_of_slurm)


def _work_of_guests(host: Host, processes: Sequence[Process]) -> list[Work]:
    """Return the guests that `find_guests` leaves out, as jobs, and those of the others that no boot starts."""
    names = {domain.pid: domain.names[0] for domain in running_domains(host)}
    found = []
    for process in processes:
        if process.pid not in names:
            continue
        name = f"virtual machine {names[process.pid]}"
        if not _is_own_guest(process):
            found.append(Work(name, [process.pid], why=INTERRUPTED, job=name, may_be_server=bool(process.container)))
        elif not (process.service or process.login or _has_autostart(host, names[process.pid])):
            found.append(Work(name, [process.pid], outlasts_pause=True, why=NO_AUTOSTART))
    return found


def _is_own_guest(process: Process) -> bool:
    return not (process.container or LAUNCHERS.match(process.service))


def find_guests(host: Host) -> list[Guest]:
    """Return the virtual machines outside schedulers, containers and the services that launch jobs."""
    domains = running_domains(host)
    processes = read_processes(host) if domains else []
    pids = {it.pid for it in processes if _is_own_guest(it) and not _is_scheduled(it)}
    names = {domain.pid: domain.names[0] for domain in domains if domain.pid in pids}
    return [
        Guest(name, pid, lacks_autostart=host.exists(f"{DOMAINS}/{name}.xml") and not _has_autostart(host, name))
        for pid, name in names.items()
    ]


def _has_autostart(host: Host, guest: str) -> bool:
    return host.exists(f"{DOMAINS}/autostart/{guest}.xml")


def _as_declared_job(place: str, programs: Sequence[Work]) -> list[Work]:
    return [program._replace(job=place, may_be_server=False, is_declared=True) for program in programs]


def _work_in_login(name: str, tree: Tree) -> list[Work]:
    session = name.partition("/session-")[2]
    if session and "\nCLASS=greeter" in (tree.host.read(f"{SESSIONS}/{session}") or ""):
        return []
    user = ContainerNames(tree.host).account(name.partition(".")[0])
    return [work._replace(is_in_login=True) for work in _work_in(f"a login of user {user}", tree)]


def _users_services(host: Host, processes: Sequence[Process], declarations: Declarations) -> list[Work]:
    """Return the declared jobs, the services that no package has, and the jobs in the others, such as a desktop's.

    Only a home folder shows which are enabled, and its server may hang.
    """
    groups: dict[tuple[str, str], list[Process]] = {}
    for process in processes:
        if process.user_service and not process.login:
            groups.setdefault((process.user, process.user_service), []).append(process)
    found = []
    for (uid, name), members in groups.items():
        file = re.sub(r"@.*\.", "@.", name)
        is_job = declarations.singles_out_job(name)
        is_packaged = any(host.exists(f"{folder}/{it}") for folder in USER_UNIT_DIRS for it in (name, file))
        tree = Tree(host, [process for process in members if not process.container])
        if AUTOMATIC.match(name) or (is_packaged and not is_job):
            found += _own_jobs(f"service {name}", tree)
            continue
        place = f"service {name} of user {ContainerNames(host).account(uid)}"
        programs = [Work(place, [process.pid for process in members], why=OF_USER), *_work_in(place, tree)]
        found += _as_declared_job(place, programs) if is_job else programs
    return found


def _work_in_service(name: str, tree: Tree, declarations: Declarations) -> list[Work]:
    place = f"service {name}"
    if LAUNCHERS.match(name):
        return _own_jobs(place, tree)
    found = _work_in(place, tree, declarations.of_service(name))
    if is_started_by_hand(tree.host, name):
        why = NOT_ENABLED if declarations.of_named_servers().of_service(name) == SERVER else BY_HAND
        found.append(Work(place, [process.pid for process in tree.members], outlasts_pause=True, why=why))
    return found


def _work_in(place: str, tree: Tree, declared: str = "") -> list[Work]:
    jobs = _job_processes(tree, SERVER if declared == SERVER else "")  # the caller marks a declared job
    own = {process for process in (tree.members if declared == JOB else jobs) if not tree.is_by_hand(process)}
    by_hand = _programs(place, tree, set(started_by_hand(tree)), BY_HAND, jobs)
    started = _programs(place, tree, own, INTERRUPTED, jobs)
    return [*by_hand, *(program._replace(may_be_server=not declared) for program in started)]


def _own_jobs(place: str, tree: Tree) -> list[Work]:
    """Return the jobs in a place that cannot be declared a server."""
    jobs = _job_processes(tree)
    return _programs(place, tree, jobs, INTERRUPTED, jobs)


def _job_processes(tree: Tree, declared: str = "") -> set[Process]:
    """Return the training runs and the running notebook cells, with their children."""
    jobs = {*training_runs(tree, declared), *running_cells(tree)}
    return {process for process in tree.members if jobs and not jobs.isdisjoint(tree.line(process))}


def _programs(place: str, tree: Tree, working: Collection[Process], why: str, jobs: Collection[Process]) -> list[Work]:
    """Group the working processes by their oldest ancestor. A group with one of `jobs` is a job."""
    programs: dict[Process, list[Process]] = {}
    for process in sorted(working):
        oldest = [parent for parent in tree.line(process) if parent in working][-1]
        programs.setdefault(oldest, []).append(process)
    found = []
    for program, members in programs.items():
        name = f"{tree.describe(program)} in {place}"
        job = next((f"{tree.describe(member)} in {place}" for member in members if member in jobs), "")
        found.append(Work(name, [member.pid for member in members], why=why, job=job))
    return found


def _other_places(host: Host, processes: Sequence[Process], known: Collection[str]) -> dict[str, list[Process]]:
    """Group the processes of other containers than the `known` ones, such as a user's, and those of scopes."""
    groups: dict[str, list[Process]] = {}
    for process in processes:
        if process.container:
            if process.container not in known:
                groups.setdefault(f"container {process.container}", []).append(process)
        elif not (process.service or process.login or process.user_service):
            groups.setdefault("the host", []).append(process)
    return groups


def _logins_and_services(host: Host, processes: Sequence[Process]) -> dict[str, list[Process]]:
    """Leave out the users' services, and the one in which bcd runs."""
    groups: dict[str, list[Process]] = {}
    for process in processes:
        is_in_service = process.service and not process.user_service
        if (process.login or is_in_service) and not process.container:
            groups.setdefault(process.login or process.service, []).append(process)
    own_pid = host.link("/proc/self")
    return {name: members for name, members in groups.items() if all(str(it.pid) != own_pid for it in members)}

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The work that a restart would lose: what users have started by hand, training runs, and virtual machines."""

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
from .jobs import started_by_hand, training_runs
from .model import Process, read_processes
from .services import AUTOMATIC, is_started_by_hand
from .trees import ContainerTree, LoginTree, Tree

UNDRAINED_LAUNCHERS = re.compile(r"(crond?|atd)\.")
USER_UNIT_DIRS = ("/usr/lib/systemd/user", "/etc/systemd/user")
SESSIONS = "/run/systemd/sessions"


def find_work(host: Host, declarations: Declarations) -> list[Work]:
    """Return that work, outside the schedulers, which a drain empties. Raises BcdError."""
    processes = [process for process in read_processes(host) if not process.pod]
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
    alone = {process.pid for process in processes if not (process.service or process.login)}
    for guest in find_guests(host):
        if guest.pid in alone and not _has_autostart(host, guest.name):
            found.append(Work(f"virtual machine {guest.name}", [guest.pid], outlasts_pause=True, why=NO_AUTOSTART))
    return found + _users_services(host, processes, declarations)


def find_guests(host: Host) -> list[Guest]:
    """Return the virtual machines that are no part of a pod, a container or a service that launches jobs."""
    domains = running_domains(host)
    processes = read_processes(host) if domains else []
    pids = {it.pid for it in processes if not (it.pod or it.container or LAUNCHERS.match(it.service))}
    names = {domain.pid: domain.names[0] for domain in domains if domain.pid in pids}
    return [
        Guest(name, pid, lacks_autostart=host.exists(f"{DOMAINS}/{name}.xml") and not _has_autostart(host, name))
        for pid, name in names.items()
    ]


def _has_autostart(host: Host, guest: str) -> bool:
    return host.exists(f"{DOMAINS}/autostart/{guest}.xml")


def _as_declared_job(place: str, programs: Sequence[Work]) -> list[Work]:
    return [program._replace(declared_job=place) for program in programs]


def _work_in_login(name: str, tree: Tree) -> list[Work]:
    session = name.partition("/session-")[2]
    if session and "\nCLASS=greeter" in (tree.host.read(f"{SESSIONS}/{session}") or ""):
        return []
    user = ContainerNames(tree.host).account(name.partition(".")[0])
    return [work._replace(is_in_login=True) for work in _work_in(f"a login of user {user}", tree)]


def _users_services(host: Host, processes: Sequence[Process], declarations: Declarations) -> list[Work]:
    """Return the declared jobs, and those that no package has.

    Only a home folder shows which are enabled, and its server may hang.
    """
    groups: dict[tuple[str, str], list[Process]] = {}
    for process in processes:
        if process.user_service and not (process.login or AUTOMATIC.match(process.user_service)):
            groups.setdefault((process.user, process.user_service), []).append(process)
    found = []
    for (uid, name), members in groups.items():
        file = re.sub(r"@.*\.", "@.", name)
        is_job = declarations.singles_out_job(name)
        if is_job or not any(host.exists(f"{folder}/{it}") for folder in USER_UNIT_DIRS for it in (name, file)):
            place = f"service {name} of user {ContainerNames(host).account(uid)}"
            programs = [Work(place, [process.pid for process in members], why=OF_USER)]
            programs += _work_in(place, Tree(host, [process for process in members if not process.container]))
            found += _as_declared_job(place, programs) if is_job else programs
    return found


def _work_in_service(name: str, tree: Tree, declarations: Declarations) -> list[Work]:
    place = f"service {name}"
    if LAUNCHERS.match(name):
        return _programs(place, tree, training_runs(tree), INTERRUPTED) if UNDRAINED_LAUNCHERS.match(name) else []
    found = _work_in(place, tree, declarations.of_service(name))
    if is_started_by_hand(tree.host, name):
        why = NOT_ENABLED if declarations.of_named_servers().of_service(name) == SERVER else BY_HAND
        found.append(Work(place, [process.pid for process in tree.members], outlasts_pause=True, why=why))
    return found


def _work_in(place: str, tree: Tree, declared: str = "") -> list[Work]:
    own_training = {process for process in training_runs(tree, declared) if not tree.is_by_hand(process)}
    by_hand = _programs(place, tree, set(started_by_hand(tree)), BY_HAND)
    return [*by_hand, *_programs(place, tree, own_training, INTERRUPTED)]


def _programs(place: str, tree: Tree, working: Collection[Process], why: str) -> list[Work]:
    programs: dict[Process, list[int]] = {}
    for process in sorted(working):
        oldest = [parent for parent in tree.line(process) if parent in working][-1]
        programs.setdefault(oldest, []).append(process.pid)
    return [Work(f"{tree.describe(program)} in {place}", pids, why=why) for program, pids in programs.items()]


def _logins_and_services(host: Host, processes: Sequence[Process]) -> dict[str, list[Process]]:
    """Leave out the one in which bcd runs."""
    groups: dict[str, list[Process]] = {}
    for process in processes:
        if (process.login or process.service) and not process.container:
            groups.setdefault(process.login or process.service, []).append(process)
    own_pid = host.link("/proc/self")
    return {name: members for name, members in groups.items() if all(str(it.pid) != own_pid for it in members)}

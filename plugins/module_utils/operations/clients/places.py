# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Sort the processes outside the schedulers into containers, logins and services, and tell which no boot restarts."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from ...engine.host import Host
from ...system.docker import Container
from ...system.maintenance.declarations import Declarations
from ...system.maintenance.paused import BY_HAND, JOB, NOT_ENABLED, OF_USER, SERVER
from ...system.processes import read_identity
from ...system.systemd.boot import starts_at_boot
from ...tenants.container_names import ContainerNames
from ...tenants.origins import LAUNCHERS
from .commands import LAUNCHER, MODEL_SERVER
from .containers import members_of, running_containers
from .jobs import ENDLESS
from .model import LINGERING, Process
from .mounters import cron_jobs_at_boot
from .readiness import listens
from .services import AUTOMATIC, is_one_off, is_started_by_hand, is_transient, owning_services
from .trees import ENTRYPOINT_TICKS, ContainerTree, LoginTree, Tree

USER_UNIT_DIRS = ("/usr/lib/systemd/user", "/etc/systemd/user")
SESSIONS = "/run/systemd/sessions"
# The launchers that run people's commands, and those of batch systems
COMMAND_SERVICES = re.compile(r"(sshd?|crond?|atd|(serial-)?getty)[@.]")
BATCH_SERVICES = re.compile(r"(pbs|lsfd|condor)[@.]")
CRON = ("cron", "crond", "atd")
EXECUTORS = ("pbs_mom", "sbatchd", "condor_starter", "sge_shepherd")  # of PBS and Torque, LSF, HTCondor and Grid Engine
SYSTEM_SCOPES = re.compile(r"init\.scope|machine-")
FIRST_PERSON = 1000  # the lowest UID, as in login.defs
NOBODY = 65534


class Place(NamedTuple):
    """A container, a login or a service."""

    title: str  # "container notebook"
    tree: Tree
    one_offs: Sequence[Process] = ()  # no boot starts these again, nor what someone has started by hand
    servers: Sequence[Process] = ()  # these are no jobs, whatever they look like
    declared: str = ""  # SERVER or JOB
    server: str = ""  # the name that would declare its own command a server
    lists_users: bool = True  # what was started by hand is reported even if it is no job
    is_enabled: bool = False  # a service that a boot starts, or a pod that its controller replaces
    is_recurring: bool = False  # cron or a timer starts its programs
    is_batch: bool = False  # all its programs are jobs
    why_lost: str = ""  # the place itself may not come back

    def counts_while_idle(self, training: Process) -> bool:
        """Return whether a process that looks like training is a job even if it does not work."""
        if not self.is_enabled or self.tree.is_by_hand(training):
            return True
        return bool(training.pod and LAUNCHER.search(self.tree.command(training)))


def find_places(host: Host, processes: Sequence[Process], declarations: Declarations) -> Iterator[Place]:
    """Yield the places of the processes. Raises BcdError."""
    everything = Tree(host, [process for process in processes if not process.is_scheduled])
    in_batch = _batch_processes(everything)
    others = [process for process in everything.members if process not in in_batch]
    if in_batch:
        yield Place("a batch job", Tree(host, list(in_batch)), lists_users=False, is_batch=True)
    owners = owning_services(host, others)
    running = running_containers(host)
    for container in running:
        tree = ContainerTree(host, container, members_of(container, others))
        yield _container(container, tree, owners.get(container.name, ""), declarations)
    known = {container.id[:12] for container in running}
    for (kind, name, uid), members in _group(others).items():
        if kind == "login":
            yield from _login(name, LoginTree(host, members), everything)
        elif kind == "service":
            yield _service(name, Tree(host, members), declarations, everything)
        elif kind == "user":
            yield _users_service(name, uid, Tree(host, members), declarations, everything)
        elif kind == "container" and name not in known:
            yield _other_container(name, Tree(host, members))
        elif kind == "other":
            yield Place("the host", Tree(host, members), _in_scopes(members), lists_users=False)


def _group(processes: Sequence[Process]) -> Mapping[tuple[str, str, str], list[Process]]:
    """Group the processes by the kind of their place, its name, and the UID of a user's service."""
    groups: dict[tuple[str, str, str], list[Process]] = {}
    for process in processes:
        if process.user_service and not process.login:  # also with a container, which the service then stands for
            groups.setdefault(("user", process.user_service, process.manager), []).append(process)
        if process.container:
            key = "container", process.container
        elif process.login:
            key = "login", process.login
        elif process.user_service:
            continue
        else:
            key = ("service", process.service) if process.service else ("other", "")
        groups.setdefault((*key, ""), []).append(process)
    return groups


def _batch_processes(everything: Tree) -> set[Process]:
    """Return what a batch system has started for people. Its prologues run as root."""
    executors = [process for process in everything.members if process.program in EXECUTORS]
    below = everything.with_children(executors).difference(executors)
    return {process for process in below if _is_of_person(everything.host, process)}


def _is_of_person(host: Host, process: Process) -> bool:
    return any(FIRST_PERSON <= int(uid) != NOBODY for uid in read_identity(host, process.pid).uids[:1])


def _serves(tree: Tree) -> bool:
    """A model server opens its port only once it has loaded its model."""
    own = [process for process in tree.members if not tree.is_by_hand(process)]
    return any(MODEL_SERVER.match(tree.command(it)) for it in own) or listens(tree.host, [it.pid for it in own])


def _container(container: Container, tree: Tree, service: str, declarations: Declarations) -> Place:
    has_service = bool(service) and not is_one_off(tree.host, service)
    returns = container.restart_policy in ENDLESS or container.scheduler or has_service
    is_named_server = declarations.of_named_servers().of_container(container, service) == SERVER
    return Place(
        f"container {container.name}",
        tree,
        one_offs=() if returns or is_named_server or _serves(tree) else tree.members,
        declared=declarations.of_container(container, service),
        server="" if container.is_one_off else container.name,
    )


def _other_container(short_id: str, tree: Tree) -> Place:
    """The restart policy of a user's container, or of another runtime's, is unknown."""
    first = tree.members[0]
    has_service = first.user_service or (first.service and not LAUNCHERS.match(first.service))
    one_offs = () if has_service or _serves(tree) else tree.members
    return Place(f"container {short_id}", tree, one_offs, lists_users=False)


def _login(name: str, tree: Tree, everything: Tree) -> Iterator[Place]:
    """On the RHEL family, each of cron's jobs has a login of its own."""
    session = name.partition("/session-")[2]
    if session and "\nCLASS=greeter" in (tree.host.read(f"{SESSIONS}/{session}") or ""):
        return
    title = f"a login of user {ContainerNames(tree.host).account(name.partition('.')[0])}"
    first = tree.members[0]
    is_of_cron = any(process.program in CRON for process in everything.line(first))
    if is_of_cron and _is_started_at_boot(first, everything):
        yield Place(title, Tree(tree.host, tree.members), lists_users=False)
    else:
        yield Place(title, tree, is_recurring=is_of_cron)


def _is_started_at_boot(process: Process, everything: Tree) -> bool:
    """Return whether the process is a part of an @reboot job. Cron forks for those as it starts."""
    line = everything.line(process)
    daemon = next((it for it in reversed(line) if it.program in CRON), process)
    if daemon == process:
        return False
    job = line[line.index(daemon) - 1]
    return job.started - daemon.started < ENTRYPOINT_TICKS and bool(cron_jobs_at_boot(everything.host))


def _service(name: str, tree: Tree, declarations: Declarations, everything: Tree) -> Place:
    host = tree.host
    title = f"service {name}"
    if LAUNCHERS.match(name):
        is_cron = name.partition(".")[0] in CRON
        return Place(title, tree, _launched(name, tree, everything), lists_users=False, is_recurring=is_cron)
    is_named_server = declarations.of_named_servers().of_service(name) == SERVER
    is_enabled = starts_at_boot(host, name)
    may_be_job = not is_named_server and is_one_off(host, name) and (is_transient(host, name) or not _serves(tree))
    declared = declarations.of_service(name)
    why_lost = NOT_ENABLED if is_named_server else BY_HAND
    return Place(
        title,
        tree,
        one_offs=tree.members if may_be_job else (),
        declared=declared if declared != JOB or declarations.singles_out_job(name) else "",
        server=name if is_enabled else "",
        is_enabled=is_enabled,
        is_recurring=may_be_job and starts_at_boot(host, name.replace(".service", ".timer")),
        why_lost=why_lost if is_started_by_hand(host, name) else "",
    )


def _launched(name: str, tree: Tree, everything: Tree) -> list[Process]:
    """Return the programs that a launcher runs for others, without its daemon."""
    if COMMAND_SERVICES.match(name):
        commands = [it for it in tree.members if it.program not in (*CRON, "agetty")]
        return [process for process in commands if not _is_started_at_boot(process, everything)]
    if BATCH_SERVICES.match(name):  # its database may have a person's UID too
        of_people = Tree(tree.host, [process for process in tree.members if _is_of_person(tree.host, process)])
        servers = [process for process in of_people.members if listens(tree.host, [process.pid])]
        return list(set(of_people.members) - of_people.with_children(servers))
    return _in_scopes(tree.members)


def _in_scopes(processes: Sequence[Process]) -> list[Process]:
    """Return those of systemd-run --scope, and of a desktop's applications."""
    return [process for process in processes if process.scope and not SYSTEM_SCOPES.match(process.scope)]


def _users_service(name: str, uid: str, group: Tree, declarations: Declarations, everything: Tree) -> Place:
    """Only a home folder shows which of a user's services are enabled, and its server may hang."""
    host = group.host
    tree = Tree(host, [process for process in group.members if not process.container])
    files = (f"{folder}/{it}" for folder in USER_UNIT_DIRS for it in (name, re.sub(r"@.*\.", "@.", name)))
    is_job = declarations.singles_out_job(name)
    if AUTOMATIC.match(name) or (any(map(host.exists, files)) and not is_job):
        return Place(f"service {name}", tree, lists_users=False)
    account = ContainerNames(host).account(uid)
    manager = next(process for process in everything.members if process.manager == uid)
    began_with_manager = group.members[0].started - manager.started < ENTRYPOINT_TICKS
    returns = began_with_manager and host.exists(f"{LINGERING}/{account}")
    is_from_run = host.exists(f"/run/user/{uid}/systemd/transient/{name}")
    return Place(
        f"service {name} of user {account}",
        group if is_job or not tree.members else tree,
        one_offs=tree.members if is_from_run or not (returns or _serves(tree)) else (),
        declared=JOB if is_job else "",
        why_lost=OF_USER,
    )

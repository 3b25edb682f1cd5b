# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Compose projects that a service or a script starts. `compose up` ends if the containers that it waits for stop."""

from __future__ import annotations

import posixpath
import re
import time

from ...engine.host import Host
from ...engine.polling import poll
from ...system import podman
from ...system.docker import Container, read_containers
from ...system.maintenance.paused import CONTAINER, Pause
from ...system.maintenance.unverified import read_unverified
from ...system.processes import list_pids, read_command

UP = re.compile(r"(^|/)docker[-\0]compose\0(.*\0)?up\0")
DETACHED = re.compile(r"\0(-d|--detach|--wait)\0")
ABORTS = re.compile(r"\0--(abort-on-container-|exit-code-from)")
FILE = re.compile(r"\0(?:-f\0|--file[=\0])([^\0]+)")
POLL_SECONDS = 2
CREATE_SECONDS = 90  # for a boot to create the containers that `compose down` has removed
START_SECONDS = 900


def _attached_project(host: Host, pid: int) -> list[Container]:
    """Return the containers of a `compose up` that stays in the foreground."""
    command = read_command(host, pid)
    if not UP.search(command) or DETACHED.search(command):
        return []
    file = FILE.search(command)
    folder = posixpath.join(host.link(f"/proc/{pid}/cwd") or "/", posixpath.dirname(file[1]) if file else "")
    return [it for it in read_containers(host) if it.project == posixpath.normpath(folder) and not it.is_one_off]


def project_of(host: Host, pid: int) -> list[str]:
    """Return the names of the containers that the process runs as `compose up` in the foreground."""
    return [container.name for container in _attached_project(host, pid)]


def ending_with(host: Host, pid: int) -> list[str]:
    """Return the names of the process's containers, if the pause of those with GPUs would end it."""
    running = [container for container in _attached_project(host, pid) if container.is_running]
    has_gpu = [bool(container.devices or container.uses_variable) for container in running]
    ends = all(has_gpu) or (any(has_gpu) and ABORTS.search(read_command(host, pid)))
    return [container.name for container in running] if ends else []


def outlasts_one(host: Host, pid: int) -> bool:
    """Return whether this is a `compose up` that goes on while any of its containers does."""
    command = read_command(host, pid)
    return bool(UP.search(command)) and not ABORTS.search(command)


def await_start(host: Host, pause: Pause) -> None:
    """After a boot, let Compose finish its start before the containers are paused again. Raises BcdError."""
    entries = [entry for entry in pause.of_kind(CONTAINER) if not (entry.has_failed or entry.owner)]
    if not entries or pause.boot_id == host.boot_id():
        return
    in_podman = {container.id for container in podman.inspect(host, [entry.id for entry in entries])}
    paused = {entry.name for entry in entries if entry.id not in in_podman}
    for waited in poll(host, START_SECONDS, POLL_SECONDS):
        is_missing = not paused <= {container.name for container in read_containers(host)}
        if not (_is_starting(host, paused) or (is_missing and waited < CREATE_SECONDS)):
            return


def _is_starting(host: Host, paused: set[str]) -> bool:
    record = read_unverified(host)
    ran = record["baseline"]["workloads"]["containers"] if record and "workloads" in record.get("baseline", ()) else {}
    for pid in list_pids(host):
        command = read_command(host, pid)
        if UP.search(command) and DETACHED.search(command):
            return True
        attached = _attached_project(host, pid)
        if any(it.name in paused for it in attached) and not any(it.is_running for it in attached):
            return True  # it would have ended with its last container, so it has yet to start the first
        project = [container for container in attached if container.name in ran]
        is_unpaused = any(it.name in paused and (it.is_running or it.is_new) for it in project)
        if is_unpaused and not all(it.is_running or _has_run_in_this_boot(host, it) for it in project):
            return True
    return False


def _has_run_in_this_boot(host: Host, container: Container) -> bool:
    uptime = host.uptime()
    if uptime is None:
        return False
    return container.started_at >= time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(host.time() - uptime))


def is_up_running(host: Host) -> bool:
    """Return whether any `compose up` runs, which may yet start a container."""
    return any(UP.search(read_command(host, pid)) for pid in list_pids(host))

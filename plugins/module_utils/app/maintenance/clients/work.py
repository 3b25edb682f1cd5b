# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The work that users have started by hand anywhere on the host, which nothing starts again once it is ended."""

from __future__ import annotations

from collections.abc import Iterator

from ....engine.host import Host
from ....system.paused import Work
from ....tenants.origins import LAUNCHERS
from .containers import members_of, running_containers
from .jobs import started_by_hand
from .model import Process, read_processes
from .trees import ContainerTree, LoginTree, Tree


def find_work(host: Host) -> list[Work]:
    """Return that work, outside the schedulers, which a drain empties. Raises BcdError."""
    found = []
    for place, tree in _trees(host):
        working = {process.pid: process for process in started_by_hand(tree)}
        programs: dict[Process, list[int]] = {}
        for process in working.values():
            oldest = [parent for parent in tree.line(process) if parent.pid in working][-1]
            programs.setdefault(oldest, []).append(process.pid)
        found += [Work(f"{tree.describe(program)} in {place}", pids) for program, pids in programs.items()]
    return found


def _trees(host: Host) -> Iterator[tuple[str, Tree]]:
    processes = [process for process in read_processes(host) if not process.pod]
    for container in running_containers(host):
        yield f"container {container.name}", ContainerTree(host, container, members_of(container, processes))

    groups: dict[str, list[Process]] = {}
    for process in processes:
        is_service = process.service and not LAUNCHERS.match(process.service)
        if (process.login or is_service) and not process.container:
            groups.setdefault(process.login or process.service, []).append(process)
    own_pid = host.link("/proc/self")
    for name, members in groups.items():
        if any(str(process.pid) == own_pid for process in members):
            continue
        if members[0].login:
            yield f"a login of user {name.partition('.')[0]}", LoginTree(host, members)
        else:
            yield f"service {name}", Tree(host, members)

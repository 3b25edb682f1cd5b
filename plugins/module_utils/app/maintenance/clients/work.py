# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The work that users have started by hand anywhere on the host, which nothing starts again once it is ended."""

from __future__ import annotations

from collections.abc import Sequence

from ....engine.host import Host
from ....system.paused import Work
from ....tenants.container_names import ContainerNames
from ....tenants.origins import LAUNCHERS
from .containers import members_of, running_containers
from .jobs import started_by_hand
from .model import Process, read_processes
from .services import is_started_by_hand
from .trees import ContainerTree, LoginTree, Tree


def find_work(host: Host) -> list[Work]:
    """Return that work, outside the schedulers, which a drain empties. Raises BcdError."""
    processes = [process for process in read_processes(host) if not process.pod]
    found = []
    for container in running_containers(host):
        tree = ContainerTree(host, container, members_of(container, processes))
        found += _work_in(f"container {container.name}", tree)
    for name, members in _logins_and_services(host, processes).items():
        if members[0].login:
            user = ContainerNames(host).account(name.partition(".")[0])
            found += _work_in(f"a login of user {user}", LoginTree(host, members))
            continue
        found += _work_in(f"service {name}", Tree(host, members))
        if is_started_by_hand(host, name):
            found.append(Work(f"service {name}", [process.pid for process in members], outlasts_pause=True))
    return found


def _work_in(place: str, tree: Tree) -> list[Work]:
    working = set(started_by_hand(tree))
    programs: dict[Process, list[int]] = {}
    for process in sorted(working):
        oldest = [parent for parent in tree.line(process) if parent in working][-1]
        programs.setdefault(oldest, []).append(process.pid)
    return [Work(f"{tree.describe(program)} in {place}", pids) for program, pids in programs.items()]


def _logins_and_services(host: Host, processes: Sequence[Process]) -> dict[str, list[Process]]:
    """Leave out the one in which bcd runs."""
    groups: dict[str, list[Process]] = {}
    for process in processes:
        is_service = process.service and not LAUNCHERS.match(process.service)
        if (process.login or is_service) and not process.container:
            groups.setdefault(process.login or process.service, []).append(process)
    own_pid = host.link("/proc/self")
    return {name: members for name, members in groups.items() if all(str(it.pid) != own_pid for it in members)}

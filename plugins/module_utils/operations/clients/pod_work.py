# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The pods in which someone works, although a controller would replace them, as it does a notebook's."""

from __future__ import annotations

from collections.abc import Sequence

from ...engine.host import Host
from ...system.kubernetes.node import Pod, evictable, with_declarations
from ...system.maintenance.declarations import Declarations
from ...system.maintenance.paused import INTERRUPTED, SERVER, Work
from .behaviour import Judge, Verdicts, weigh_all
from .commands import MODEL_SERVER
from .model import Process, read_table
from .places import Place
from .trees import Tree
from .work import own_pids, programs_in


def find_pod_work(host: Host, pods: Sequence[Pod], declarations: Declarations, *, samples: bool) -> dict[str, Work]:
    """Return a job of each such pod, by its UID. A sample may take a few seconds. Raises BcdError."""
    servers = {pod.uid: pod for pod in evictable(with_declarations(pods, *declarations)) if not pod.is_job}
    processes = read_table(host) if servers else []
    containers: dict[tuple[str, str], list[Process]] = {}
    for process in processes:
        if process.pod in servers:
            containers.setdefault((process.pod, process.container), []).append(process)
    judge = Judge(declarations, own_pids(host, processes))
    verdicts = {key: Verdicts(_place(servers[key[0]], Tree(host, it)), judge) for key, it in containers.items()}
    if samples:
        weigh_all(host, list(verdicts.values()), processes)
    return {uid: work for (uid, _id), it in verdicts.items() for work in programs_in(it, it.jobs, INTERRUPTED)}


def _place(pod: Pod, tree: Tree) -> Place:
    """Model servers and Ray's workers are started with the launchers of training runs too."""
    serves = any(it.program == "raylet" or MODEL_SERVER.match(tree.command(it)) for it in tree.members)
    if serves or pod.is_declared_server:
        own = [process for process in tree.members if not tree.is_by_hand(process)]
        return Place(f"pod {pod.name}", tree, declared=SERVER, servers=own)
    return Place(f"pod {pod.name}", tree, is_enabled=True)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""See a sick host's pools through its schedulers, and keep their health cordons within the cap.

Neither scheduler has a lock for this. So a host cordons itself, looks again, and keeps the cordon only if the pool is
then within the cap. Of several hosts that do so at once, the last to look sees every cordon that stays.
"""

from __future__ import annotations

from contextlib import suppress
from typing import NamedTuple

from ...engine.host import Host
from ...engine.polling import poll
from ...errors import BcdError
from ...health.cap import allowed_cordons
from ...system.kubernetes import cordon, health_cordon
from ...system.slurm import drain
from ...system.slurm.model import HEALTH, OTHERS
from ...system.slurm.probe import read_nodes

RACE_SECONDS = 10.0  # for the other hosts to uncordon
POLL_SECONDS = 1.0
CLUSTER = "the cluster's GPU Nodes"
IN_INVENTORY = "as many hosts of its inventory pool as they may"


class SchedulerState(NamedTuple):
    """The host's place in each scheduler that answers, and in which nobody else took it out of service."""

    kubernetes: cordon.State | None = None
    slurm: drain.State | None = None

    @property
    def is_scheduled(self) -> bool:
        """Whether a health cordon can take the host out of service."""
        return bool(self.kubernetes or self.slurm)

    @property
    def is_cordoned(self) -> bool:
        """Whether a health check already keeps work off the host."""
        is_drained = self.slurm and self.slurm.node and HEALTH in self.slurm.node.purposes
        return bool(is_drained or (self.kubernetes and health_cordon.is_cordoned(self.kubernetes)))

    @property
    def is_labelled(self) -> bool:
        """Whether the other Nodes can count this one."""
        return bool(self.kubernetes and self.kubernetes.node and health_cordon.LABEL in self.kubernetes.node.labels)


class Pool(NamedTuple):
    """A pool, this host's name in it, and the other members that a health check has cordoned."""

    name: str
    own: str
    size: int
    cordoned: frozenset[str]

    def is_full(self, max_cordons: str) -> bool:
        """Return whether the others have used up the cap."""
        return len(self.cordoned) >= allowed_cordons(max_cordons, self.size)


def read_schedulers(host: Host) -> SchedulerState:
    """Ask both schedulers. Errors are left to the units that cordon and drain."""
    kubernetes = slurm = None
    with suppress(BcdError):
        state = cordon.probe(host, None)
        if state.node and cordon.cordoned_by(state.node, state.record, state.health_record) != cordon.OTHERS:
            kubernetes = state
    with suppress(BcdError):
        found = drain.probe(host)
        slurm = found if found.node and found.node.drained_by != OTHERS else None
    return SchedulerState(kubernetes, slurm)


def read_pools(host: Host, schedulers: SchedulerState) -> tuple[list[Pool], list[str]]:
    """Return the pools that the host can see, and a note for each scheduler that does not show them."""
    pools = []
    notes = []
    for scheduler, read in (("Kubernetes", _cluster), ("Slurm", _partitions)):
        try:
            pools += read(host, schedulers)
        except BcdError:
            notes.append(f"This host cannot list the other {scheduler} nodes, so it cannot check max_cordons there.")
    return pools, notes


def _cluster(host: Host, schedulers: SchedulerState) -> list[Pool]:
    joined = schedulers.kubernetes and schedulers.kubernetes.joined
    if not joined:
        return []
    members = health_cordon.list_members(host, joined)
    sick = frozenset(name for name, is_cordoned in members.items() if is_cordoned)
    return [Pool(CLUSTER, joined.node, len(members), sick - {joined.node})]


def _partitions(host: Host, schedulers: SchedulerState) -> list[Pool]:
    """Nodes without GPUs are no substitute for one that has them, so they do not count."""
    if schedulers.slurm is None or schedulers.slurm.node is None:
        return []
    own = schedulers.slurm.node
    nodes = [node for node in read_nodes(host, schedulers.slurm.clients) if node.has_gpus or not own.has_gpus]
    pools = []
    for partition in own.partitions:
        members = [node for node in nodes if partition in node.partitions]
        sick = frozenset(node.name for node in members if HEALTH in node.purposes)
        pools.append(Pool(f"Slurm partition {partition}", own.name, len(members), sick - {own.name}))
    return pools


def describe_full(pools: list[Pool], max_cordons: str) -> str:
    """Return why the host must stay in service, or "" if each pool has room."""
    pool = next((pool for pool in pools if pool.is_full(max_cordons)), None)
    if pool is None:
        return ""
    names = ", ".join(sorted(pool.cordoned)[:5]) + (" and others" if len(pool.cordoned) > 5 else "")
    return describe_capped(f"{len(pool.cordoned)} of {pool.size} in {pool.name} ({names})", max_cordons)


def describe_capped(cordoned: str, max_cordons: str) -> str:
    """Return the message of a sick host that the cap leaves in service."""
    return (
        f"This sick host stays in service, because health checks have cordoned {cordoned}, and max_cordons is "
        f"{max_cordons}. Repair a cordoned host, take this one out of service by hand, or raise max_cordons."
    )


def resolve_cordon_race(host: Host, schedulers: SchedulerState, before: list[Pool], max_cordons: str) -> str:
    """Return why this host must undo its new cordon, or "".

    Hosts that cordon themselves at the same time can exceed max_cordons. Those whose names sort last uncordon at
    once, and the others wait up to ten seconds for that.
    """
    earlier = {pool.name: pool.cordoned for pool in before}
    full = ""
    for _waited in poll(host, RACE_SECONDS, POLL_SECONDS):
        pools, _notes = read_pools(host, schedulers)
        full = describe_full(pools, max_cordons)
        ahead = (
            pool._replace(
                cordoned=frozenset(it for it in pool.cordoned if it < pool.own or it in earlier.get(pool.name, ()))
            )
            for pool in pools
        )
        if not full or any(pool.is_full(max_cordons) for pool in ahead):
            break
    return full

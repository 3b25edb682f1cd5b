# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the plays of a run read from its ledger: which hosts they take, and whether one has anything left to do."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from itertools import groupby
from typing import Any, NamedTuple

from ...command_line import is_launched
from ...play_hosts import included_hosts
from ...variables import InvalidVariable
from ..model.blocker import HOST_DROPPED
from ..model.outcome import WORK
from ..pool.plan import Plan
from ..report.summary import host_errors
from .entry import Entry
from .host_runner import Progress, read_progress
from .ledger import Ledger


class PlayHosts(NamedTuple):
    """The hosts of the run's first play."""

    assessed: Sequence[str] = ()
    lost: Sequence[str] = ()  # by an earlier play
    excluded: Sequence[str] = ()  # by the `when` of the import; they are outside the run, as with --limit


def read_play_hosts(ledger: Ledger) -> PlayHosts:
    """Return the hosts as `choose_other_hosts` has found them."""
    return PlayHosts(*ledger.read("hosts") or ())


def _assessed_hosts(ledger: Ledger, variables: Mapping[str, Any]) -> list[str]:
    """Return the hosts that Ansible has not skipped. Raises InvalidVariable if it would skip their planning."""
    hosts = variables["ansible_play_hosts"]
    assessed = [host for host in hosts if ledger.path("entry", host).exists()]
    if assessed and assessed[0] != hosts[0]:
        raise InvalidVariable(
            f"The `when` of the import is false for {hosts[0]}, which has to plan the run. Use a condition that needs "
            "only the host's own variables, or select the hosts with bcd_hosts in the import's vars."
        )
    return assessed


def choose_other_hosts(ledger: Ledger, variables: Mapping[str, Any], named: Collection[str]) -> list[str]:
    """Record and return the hosts outside the run that count towards the budget of a pool with work to do.

    `named` are the hosts of bcd_hosts.
    """
    assessed = _assessed_hosts(ledger, variables)
    if not assessed:  # Ansible evaluates a loop also for a task that it skips
        return []
    named = set(named)
    outside = _record_scope(ledger, variables, assessed, named)
    peers = _peers_by_pool([ledger.entry(host) for host in assessed]) if outside else {}
    # AWX's templates have no limit, so a job's list of host names stands for one, and leaves the pools whole.
    is_limit = is_launched() and set(str(variables.get("bcd_hosts")).rstrip(",").split(",")) == named
    hosts = []
    for host in outside if peers else ():
        pool = str(variables["hostvars"][host].get("bcd_pool") or "")
        if pool in peers and (pool or host in named or is_limit):
            ledger.write("peer", host, peers[pool])
            hosts.append(host)
    ledger.write("others", "", hosts)
    return hosts


def _record_scope(ledger: Ledger, variables: Mapping[str, Any], assessed: list[str], named: set[str]) -> list[str]:
    """Record which hosts the run has, and why it lacks the others. Return those others."""
    lost = sorted(set(included_hosts(variables)).difference(variables["ansible_play_hosts"]))
    inside = {*assessed, *lost}
    excluded = [host for host in variables["ansible_play_hosts_all"] if host not in inside]
    ledger.write("hosts", "", PlayHosts(assessed, lost, excluded))
    outside = [host for host in variables["groups"]["all"] if host not in inside]
    ledger.write("scope", "", {"limited": sorted(named - inside), "unnamed": sorted(set(outside) - named)})
    return outside


def _peers_by_pool(entries: list[Entry]) -> dict[str, str]:
    """Return the run's first host in each pool whose other hosts must be probed too."""
    wanted = {entry.member.pool for entry in entries if entry.member.has_work or entry.earlier.is_marked}
    wanted |= {entry.member.pool for entry in entries if entry.member.is_skipped_unreachable}  # for their notes
    return {entry.member.pool: entry.member.host for entry in reversed(entries) if entry.member.pool in wanted}


def wave_hosts(ledger: Ledger) -> list[str]:
    """Return the hosts that have an operation, in order.

    Ansible ends a playbook when a play loses all its hosts, so one without an operation comes along if there is any.
    """
    plan = ledger.plan()
    if plan.is_dry or not plan.queue:
        return []
    idle = [host for host in (*plan.in_play, *read_play_hosts(ledger).excluded) if host not in plan.operations]
    return [*plan.queue, *idle[:1]]


def batch_sizes(ledger: Ledger) -> list[int | str]:
    """Return the batches of the play. Ansible begins one only when all hosts of the last one have ended."""
    plan = ledger.plan()
    batches = groupby(plan.waves, key=lambda wave: wave if plan.is_lockstep or wave[0] in plan.alone else None)
    sizes = [sum(map(len, waves)) for _key, waves in batches]
    return [*sizes[:-1], "100%"]


def has_work(ledger: Ledger, host: str) -> bool:
    """Return whether a host's action has anything left to do. A stopped pool's other hosts end without a task."""
    if progress := read_progress(ledger, host):
        return not progress.is_over
    plan = ledger.plan()
    if host not in plan.operations:
        return False
    pool = ledger.pool(plan.pool_of[host])
    if pool.is_displaced:
        return False
    return not pool.has_stopped or host in pool.releasable or pool.operations[host] != WORK


def is_abandoned(ledger: Ledger) -> bool:
    """Return whether a pool has stopped, and no host has anything left to do."""
    if not any(ledger.pool(name).has_stopped for name in ledger.plan().pools):
        return False
    return is_over(ledger)


def is_over(ledger: Ledger) -> bool:
    """Return whether no host has anything left to do."""
    return not any(has_work(ledger, host) for host in reversed(wave_hosts(ledger)))


def last_hosts(ledger: Ledger) -> list[str]:
    """Return the hosts of the last play: those that it fails, and one other."""
    if not ledger.plan().playbook:  # the planning has failed
        return []
    summary = ledger.summary()
    errors = host_errors(summary)
    dropped = [host for host, blocker in summary.failed.items() if blocker.code == HOST_DROPPED]
    reachable = [host for host in summary.plan.in_play if host not in dropped]
    failing = [host for host in reachable if host in errors]
    # Without a host that passes, Ansible would skip the later plays of a playbook that imports this one.
    passing = [host for host in reachable if host not in errors]
    passing += read_play_hosts(ledger).excluded
    return [*failing, *passing[:1]]


def left_paused(ledger: Ledger, plan: Plan) -> list[str]:
    """Return the hosts that an earlier run left paused, and that this run has not maintained."""
    if plan.is_dry:
        return []
    paused = [host for host in plan.in_play if ledger.read("paused", host) and plan.pool_of[host] not in plan.taken]
    return [host for host in paused if (read_progress(ledger, host) or Progress()).operation is None]

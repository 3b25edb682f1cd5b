# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The preview of a whole run: each host's work, the waves, and the hosts that get none."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ...sentences import sentences
from ..model.blocker import Blocker, Effect
from ..model.names import number_of_hosts, pool_label
from ..model.outcome import WORK
from ..pool.plan import Plan
from ..pool.waves import WORK_NOUNS
from .lines import HostPreview, describe_groups


class Preview(NamedTuple):
    """All lines, and those to print, which leave out what the summary is about to say."""

    lines: list[str]
    printed: list[str]


def preview_run(plan: Plan, hosts: Mapping[str, HostPreview], waits: Mapping[str, Blocker]) -> Preview:
    """Return the preview. `waits` are those that a dry run has ignored."""
    head = _describe_turns(plan, hosts) + _describe_control_nodes(plan) + _describe_waves(plan)
    skipped = [f"Skipping {line}" for line in describe_groups("", plan.messages(Effect.WAIT, Effect.SKIP))]
    failed = [f"Failed {line}" for line in describe_groups("", plan.messages(Effect.FAIL, Effect.STOP_POOL))]
    if not (head or skipped or failed):
        head = [_describe_idle_run(plan.playbook, hosts)]
    tail = [
        *describe_groups("Not now", {host: waits[host].message for host in plan.queue if host in waits}),
        *describe_groups("Warning", {name: host.warning for name, host in hosts.items() if host.warning}),
        *describe_groups("Kept", {name: host.kept for name, host in hosts.items() if host.kept}),
    ]
    ends_at_once = plan.is_dry or not plan.queue
    return Preview(head + skipped + failed + tail, printed=head + tail if ends_at_once else head + skipped + tail)


def describe_abort(plan: Plan) -> list[str]:
    """Return why the run changes no host, or [] if its input is right."""
    problems = describe_groups("Precheck failed", plan.messages(Effect.ABORT))
    if not problems:
        return []
    failed = [f"{host}: {message}" for host, message in plan.messages(Effect.FAIL, Effect.STOP_POOL).items()]
    return ["No host was changed.", *problems, *failed, "Fix that, and run again."]


def _describe_idle_run(playbook: str, hosts: Mapping[str, HostPreview]) -> str:
    if any(host.notes for host in hosts.values()):
        return "This run takes no host."
    where = f"any of the {len(hosts)} hosts" if len(hosts) > 1 else "the host"
    return f"No {WORK_NOUNS[playbook]} is needed on {where}."


def _describe_turns(plan: Plan, hosts: Mapping[str, HostPreview]) -> list[str]:
    """Group the hosts' lines by label."""
    groups: dict[str, dict[str, str]] = {}
    for host in plan.queue:
        for label, text in hosts[host].lines:
            if text:
                texts = groups.setdefault(label, {})
                texts[host] = sentences(texts[host], text) if host in texts else text
    return [line for label, texts in groups.items() for line in describe_groups(label, texts)]


def _describe_control_nodes(plan: Plan) -> list[str]:
    rule = "It goes while no other host is in progress, and not while another control node of its pool is unavailable."
    placed = {(role, plan.pool_of[host]) for host, role in plan.control_nodes.items() if host in plan.pool_of}
    if len(placed) > len({role for role, _pool in placed}):
        rule += " Those in other pools do not count, so give all control nodes of a cluster the same bcd_pool."
    return describe_groups("Control node", {host: rule for host in plan.queue if host in plan.control_nodes})


def _describe_waves(plan: Plan) -> list[str]:
    lines = []
    for name, pool in plan.pools.items():
        if pool.waves:
            gone = f", {len(pool.unavailable)} unavailable now" if pool.unavailable else ""
            budget = f"at most {pool.allowed} unavailable at a time, up to {pool.free_budget} per wave"
            lines.append(f"{pool_label(name)}: {number_of_hosts(pool.size)}{gone}, {budget}")
        for number, wave in enumerate(pool.waves, 1):
            members = (host if plan.turns[host] == WORK else f"{host} ({plan.turns[host]})" for host in wave)
            lines.append(f"  wave {number}: {', '.join(members)}")
    return lines

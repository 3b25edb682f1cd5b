# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The preview of a whole run: each host's work, the waves, and the hosts that get none."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from ....module_utils.formats.text import counted
from ...sentences import sentences
from ..model.blocker import Blocker, Effect
from ..model.names import pool_label
from ..model.outcome import WORK
from ..pool.plan import Plan
from ..pool.waves import WORK_NOUNS
from .lines import PACKAGES, HostPreview, Paragraph, describe_groups, for_people, for_programs


class Preview(NamedTuple):
    """`lines` are for programs. A person gets the preview `first`, or else `last` if the run changes no host."""

    lines: list[str]
    first: Sequence[str] = ()
    last: Sequence[str] = ()


def preview_run(plan: Plan, hosts: Mapping[str, HostPreview], waits: Mapping[str, Blocker]) -> Preview:
    """Return the preview. `waits` are those that a dry run has ignored."""
    head = _describe_operations(plan, hosts) + _describe_control_nodes(plan) + _describe_waves(plan)
    skipped = plan.blockers_with(Effect.WAIT, Effect.SKIP)
    failed = plan.blockers_with(Effect.FAIL, Effect.STOP_POOL)
    tail = [
        *describe_groups("Not now", {host: waits[host].text for host in plan.queue if host in waits}),
        *describe_groups("Warning", {name: host.warning for name, host in hosts.items() if host.warning}),
        *describe_groups("Kept", {name: host.kept for name, host in hosts.items() if host.kept}),
    ]
    work = [*head, *_describe_blocked("Skipping", skipped), *_describe_blocked("Failed", failed)]
    lines = for_programs([*(work or [_describe_idle_run(plan.playbook, hosts)]), *tail])
    if plan.is_dry or not plan.queue:
        return Preview(lines, last=for_people([*head, *tail]))
    causes = describe_groups("Skipping", {host: blocker.headline for host, blocker in skipped.items()})
    return Preview(lines, first=for_people([*head, *causes, *tail]))


def _describe_blocked(verb: str, blockers: Mapping[str, Blocker]) -> list[Paragraph]:
    groups = describe_groups("", {host: blocker.text for host, blocker in blockers.items()})
    return [Paragraph(f"{verb} {hosts}", text) for hosts, text in groups]


def describe_abort(plan: Plan) -> list[Paragraph]:
    """Return why the run changes no host, or [] if its input is right."""
    refused = plan.blockers_with(Effect.ABORT)
    if not refused:
        return []
    problems = describe_groups("Precheck failed", {host: blocker.text for host, blocker in refused.items()})
    failed = _describe_blocked("Failed", plan.blockers_with(Effect.FAIL, Effect.STOP_POOL))
    return [Paragraph("No host was changed."), *problems, *failed, Paragraph("Fix that, and run again.")]


def _describe_idle_run(playbook: str, hosts: Mapping[str, HostPreview]) -> Paragraph:
    if any(host.notes for host in hosts.values()):
        return Paragraph("This run takes no host.")
    where = f"any of the {len(hosts)} hosts" if len(hosts) > 1 else "the host"
    return Paragraph(f"No {WORK_NOUNS[playbook]} is needed on {where}.")


def _describe_operations(plan: Plan, hosts: Mapping[str, HostPreview]) -> list[Paragraph]:
    """Group the hosts' lines by label. The long lists of packages come first."""
    groups: dict[str, dict[str, str]] = {PACKAGES: {}}
    for host in plan.queue:
        for label, text in hosts[host].lines:
            if text:
                texts = groups.setdefault(label, {})
                texts[host] = sentences(texts[host], text) if host in texts else text
    return [line for label, texts in groups.items() for line in describe_groups(label, texts)]


def _describe_control_nodes(plan: Plan) -> list[Paragraph]:
    rule = "It goes while no other host is in progress, and not while another control node of its pool is unavailable."
    placed = {(role, plan.pool_of[host]) for host, role in plan.control_nodes.items() if host in plan.pool_of}
    if len(placed) > len({role for role, _pool in placed}):
        rule += " Those in other pools do not count, so give all control nodes of a cluster the same bcd_pool."
    return describe_groups("Control node", {host: rule for host in plan.queue if host in plan.control_nodes})


def _describe_waves(plan: Plan) -> list[Paragraph]:
    """A single host needs no waves, unless they name its operation, such as a rollback."""
    is_single = sum(pool.size for pool in plan.pools.values()) == 1
    if is_single and all(operation == WORK for operation in plan.operations.values()):
        return []
    lines = []
    for name, pool in plan.pools.items():
        if pool.waves:
            gone = f", {len(pool.unavailable)} unavailable now" if pool.unavailable else ""
            budget = f"at most {pool.allowed} unavailable at a time, up to {pool.free_budget} per wave"
            lines.append(f"{pool_label(name)}: {counted(pool.size, 'host')}{gone}, {budget}")
        for number, wave in enumerate(pool.waves, 1):
            members = (host if plan.operations[host] == WORK else f"{host} ({plan.operations[host]})" for host in wave)
            lines.append(f"  wave {number}: {', '.join(members)}")
    return list(map(Paragraph, lines))

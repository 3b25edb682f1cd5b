# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Describe the tenants that are in the way, with the settings that would let the work finish."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping, Sequence

from ....module_utils.formats.text import join_first
from ....module_utils.system.maintenance.paused import CONTAINER, JOB, SERVICE, Client
from ....module_utils.system.maintenance.state import ROLLOUT, NextRun, Phase
from ....module_utils.system.slurm.model import GRES, LAYOUT
from ....module_utils.tenants.model import HOLDS, UNKNOWN, Tenant, describe
from ...sentences import sentences
from ..model.blocker import Reason, Remedy, join_reasons
from ..model.facts import Facts
from ..model.options import RESTART_SWITCH, Options
from ..model.pause_plan import PausePlan
from .occupancy import Occupancy

MAX_HOLDS = 10


def advise(options: Options, values: Mapping[str, str], purpose: str) -> Reason:
    """Return the advice to set these options. `purpose` follows "to"."""
    settings = tuple(f"{options.variable(option)}={value}" for option, value in values.items())
    arguments = " ".join(f"-e {setting}" for setting in settings)
    return Reason(f"Add {arguments} to {purpose}.", Remedy(settings))


def describe_holds(names: list[str]) -> str:
    """Name the allocations that keep a host from maintenance."""
    return f"Allocations hold the host's devices: {join_first(names, MAX_HOLDS)}"


def describe_owners(owners: Iterable[Tenant], override: str = "") -> str:
    """Return why holds or virtual machines keep the host up, or "". `override` is the way to go ahead regardless."""
    owners = tuple(owners)
    holds = sorted({owner.name for owner in owners if owner.kind in HOLDS and owner.name != UNKNOWN})
    others = describe(owner for owner in owners if owner.kind not in HOLDS or owner.name == UNKNOWN)
    reasons = []
    if holds:
        reasons.append(describe_holds(holds))
    if others:
        reasons.append(f"The host is in use: {others}")
    if not reasons:
        return ""
    advice = "Free its GPUs" if others else "Release them"
    if override:
        return sentences(*reasons, f"{advice}, or {override}.")
    return sentences(*reasons, f"{advice}, then run the playbook again.")


def describe_users(lead: str, users: Sequence[Tenant], occupancy: Occupancy, override: str = "") -> Reason:
    """Name the users, if any, and how to finish despite them. `override` is the option that goes ahead regardless."""
    if not users:
        return Reason()
    problem = f"{lead}: {describe(users)}."
    advice = advise_pause(users, occupancy)
    if advice.message and all(map(occupancy.pause.client_of, users)):
        return join_reasons(problem, advice)
    otherwise = "Run again when the others have ended" if advice.message else "Run again when it is free"
    if override:
        otherwise += f", or go ahead with -e {occupancy.options.variable(override)}=true"
    return join_reasons(problem, advice, otherwise)


def advise_pause(tenants: Iterable[Tenant], occupancy: Occupancy) -> Reason:
    """Return what would have these tenants paused. The message is empty if nothing would."""
    options = occupancy.options
    clients = [client for client in map(occupancy.pause.client_of, tenants) if client and not client.pauses]
    possible = [client for client in clients if not client.obstacle]
    jobs = [client for client in possible if client.job]
    remarks = [
        *(client.obstacle for client in clients),
        *map(_describe_job, jobs),
        _advise_declaration([client.name for client in jobs if client.may_be_server], options),
        *(_advise_waiting(client, options) for client in jobs if not client.may_be_server),
    ]
    servers = [client for client in possible if not client.job]
    return join_reasons(_advise_settings(servers, occupancy.pause, options), *dict.fromkeys(remarks))


def _advise_settings(clients: list[Client], pause: PausePlan, options: Options) -> Reason:
    """Advise the switch, which spares a job that starts later, and names only for what it does not cover."""
    values = {}
    if any(client.is_workload for client in clients) and not pause.covers_workloads:
        values["restart_workloads"] = "true"
    for kind, named in ((SERVICE, pause.services), (CONTAINER, pause.containers)):
        if names := [client.name for client in clients if client.kind == kind and not client.is_workload]:
            values[f"pause_{kind}s"] = ",".join(dict.fromkeys([*named, *names]))
    if not values:
        return Reason()
    stopping = ", ".join(dict.fromkeys(client.name for client in clients))
    advice = advise(options, values, f"pause {stopping} for the work")
    if "restart_workloads" in values:
        return join_reasons(advice, f"For every run, set {RESTART_SWITCH}: true in the inventory.")
    return advice


def _describe_job(client: Client) -> str:
    if client.declared == JOB:
        return f"The {client.kind} {client.name} is declared a job."
    return f"In {client.kind} {client.name}, {client.job} looks like someone's job."


def _advise_declaration(names: list[str], options: Options) -> str:
    """Return the inventory's line for these servers. Only their owner can tell, so no command includes it."""
    if not names:
        return ""
    lines = _servers_line(names, options)
    if not options.workloads.restart_workloads:
        lines += f" and {RESTART_SWITCH}: true"
    return f"Let a job end. For a server, set {lines} in this host's variables."


def advise_pod_declaration(patterns: Sequence[str], options: Options) -> str:
    """Return the inventory's line for these pods, or "". Their replacements may run on any host."""
    if not patterns:
        return ""
    return f"Let a job end. For a server, set {_servers_line(patterns, options)} in the pool's variables."


def advise_guest_declaration(names: Iterable[str], options: Options) -> str:
    """Return the inventory's line for these guests. The list takes no spaces, which their names may have."""
    line = _servers_line([re.sub(r"[^\w.@:-]", "?", name) for name in names], options)
    return f"Let a job end. For a server that stops and starts with the host, set {line} in this host's variables."


def _servers_line(names: Sequence[str], options: Options) -> str:
    servers = json.dumps(list(dict.fromkeys([*options.workloads.servers, *names])))
    return f"{options.servers_variable}: {servers}"


def advise_ending_jobs(options: Options) -> str:
    """Name the override for declared jobs. No printed command includes it."""
    return f"To end declared jobs instead, add -e {options.variable('ignore_declared_jobs')}=true."


def _advise_waiting(client: Client, options: Options) -> str:
    override = options.variable(f"pause_{client.kind}s")
    return f"Let that work end: the override, {override}, would lose it."


def next_run_after(playbook: str, facts: Facts) -> NextRun | None:
    """Return the run that a host needs after this one. One that was rolled back concerns only a rollout."""
    state = facts.maintenance
    if state.needs or (playbook == ROLLOUT and state.phase is Phase.FAILED):
        return state.next_run()
    purposes = facts.slurm_node.purposes if facts.slurm_node else ()
    if LAYOUT in purposes:
        return NextRun(ROLLOUT)
    if GRES in purposes:
        return NextRun("converge")  # which resumes the node, or names the edit of slurm.conf
    return None

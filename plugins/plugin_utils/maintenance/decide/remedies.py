# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Describe the tenants that are in the way, with the settings that would let the work finish."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence

from ....module_utils.formats.text import join_first
from ....module_utils.system.maintenance.declarations import to_pattern
from ....module_utils.system.maintenance.paused import CONTAINER, JOB, NOTEBOOK_KERNEL, SERVICE, Client
from ....module_utils.system.maintenance.state import ROLLOUT, NextRun, Phase
from ....module_utils.system.slurm.model import GRES, LAYOUT
from ....module_utils.tenants.model import HOLDS, UNKNOWN, Tenant, describe
from ...sentences import join_lines, sentences
from ..model.blocker import Reason, Remedy, join_reasons
from ..model.facts import Facts
from ..model.options import Options
from ..model.pause_plan import PausePlan
from .occupancy import Occupancy

MAX_HOLDS = 10
MAX_NAMED = 10
HOW_TO_RELEASE = (
    "To release a hold, stop its workload, and converge without it in bcd_devices_assignments. "
    "If a task has bound it, run cdi_holds with state: absent."
)


def advise(options: Options, values: Mapping[str, str], purpose: str) -> Reason:
    """Return the advice to set these options. `purpose` follows "to"."""
    settings = tuple(f"{options.variable(option)}={value}" for option, value in values.items())
    return Reason(fix=f"Add {extra_variables(settings)} to {purpose}.", remedy=Remedy(settings))


def extra_variables(settings: Sequence[str]) -> str:
    """Name each NAME=VALUE in words that are true in a shell and in a job of AWX."""
    noun = "variable" if len(settings) == 1 else "variables"
    return f"the extra {noun} {' and '.join(settings)}"


def describe_holds(names: list[str]) -> str:
    """Name the allocations that keep a host from maintenance."""
    return f"Allocations hold the host's devices: {join_first(names, MAX_HOLDS)}."


def describe_owners(owners: Iterable[Tenant], override: str = "") -> Reason | None:
    """Return why holds or virtual machines keep the host up, if they do. `override` goes ahead regardless."""
    owners = tuple(owners)
    holds = sorted({owner.name for owner in owners if owner.kind in HOLDS and owner.name != UNKNOWN})
    others = describe(owner for owner in owners if owner.kind not in HOLDS or owner.name == UNKNOWN)
    reasons = []
    if holds:
        reasons.append(describe_holds(holds))
    if others:
        reasons.append(f"The host is in use: {others}")
    if not reasons:
        return None
    action = "Free its GPUs" if others else "Release them"
    fix = f"{action}, or {override}." if override else f"{action}."
    return Reason(sentences(*reasons), join_lines(fix, HOW_TO_RELEASE if holds else ""))


def describe_users(lead: str, users: Sequence[Tenant], occupancy: Occupancy, override: str = "") -> Reason | None:
    """Name the users, if any, and how to finish despite them. `override` is the option that goes ahead regardless."""
    if not users:
        return None
    clients = [occupancy.pause.client_of(user) for user in users]
    names = [f"{client.kind} {client.name}" for client in clients if client]
    others = describe(user for user, client in zip(users, clients) if not client)
    problem = Reason(f"{lead}: {'; '.join(filter(None, (join_first(dict.fromkeys(names), MAX_NAMED), others)))}.")
    advice = advise_pause(users, occupancy)
    if advice.fix and all(clients):
        return join_reasons(problem, advice)
    otherwise = "Run again when the others have ended" if advice.fix else "Run again when it is free"
    if override:
        otherwise += f", or go ahead with the extra variable {occupancy.options.variable(override)}=true"
    return join_reasons(problem, advice, Reason(fix=f"{otherwise}."))


def advise_pause(tenants: Iterable[Tenant], occupancy: Occupancy) -> Reason:
    """Return why these tenants are not paused, and what would change that. It is empty if nothing would."""
    options = occupancy.options
    clients = [client for client in map(occupancy.pause.client_of, tenants) if client and not client.pauses]
    possible = [client for client in clients if not client.obstacle]
    jobs = [client for client in possible if client.job]
    return join_reasons(
        *(Reason(_describe_job(client)) for client in jobs),
        _advise_settings([client for client in possible if not client.job], occupancy.pause, options),
        *(Reason(fix=client.obstacle) for client in clients),
        Reason(fix=_advise_declaration([client.name for client in jobs if client.may_be_server], options)),
        Reason(fix=_advise_waiting([client for client in jobs if not client.may_be_server], occupancy.pause, options)),
    )


def _advise_settings(clients: list[Client], pause: PausePlan, options: Options) -> Reason:
    """Advise the switch, which spares a job that starts later, and names only for what it does not cover."""
    values = {}
    if any(client.is_workload for client in clients) and not pause.covers_workloads:
        values["restart_workloads"] = "true"
    values.update(_values_to_name([client for client in clients if not client.is_workload], pause))
    if not values:
        return Reason()
    return advise(options, values, f"pause {', '.join(dict.fromkeys(client.name for client in clients))} for the work")


def _values_to_name(clients: list[Client], pause: PausePlan) -> dict[str, str]:
    """Return the options that pause these clients by name, beside those that the run names already."""
    values = {}
    for kind, named in ((SERVICE, pause.services), (CONTAINER, pause.containers)):
        if names := [client.name for client in clients if client.kind == kind]:
            values[f"pause_{kind}s"] = ",".join(dict.fromkeys([*named, *names]))
    return values


def _describe_job(client: Client) -> str:
    if client.declared == JOB:
        return f"The {client.kind} {client.name} is declared a job."
    if client.job == NOTEBOOK_KERNEL:
        return f"A restart of {client.name} would lose {NOTEBOOK_KERNEL} and its data."
    return f"In {client.kind} {client.name}, {client.job} looks like someone's job."


def _advise_declaration(names: list[str], options: Options) -> str:
    """Return the inventory's line for these servers. Only their owner can tell, so no command includes it."""
    if not names:
        return ""
    lines = _servers_line(names, options)
    if not options.workloads.restart_workloads:
        lines += f" and {options.restart_switch}: true"
    return f"If it is a job, let it end. For a server, set {lines} in this host's variables."


def advise_pod_declaration(patterns: Sequence[str], options: Options) -> str:
    """Return the inventory's line for these pods, or "". Their replacements may run on any host."""
    if not patterns:
        return ""
    return f"If they are servers, set {_servers_line(patterns, options)} in the pool's variables."


def advise_guest_declaration(names: Iterable[str], options: Options) -> str:
    """Return the inventory's line for these guests."""
    line = _servers_line([to_pattern(name) for name in names], options)
    return f"If it is a job, let it end. For a server that starts with the host, set {line} in this host's variables."


def advise_server_declaration(names: Sequence[str], options: Options) -> str:
    """Return the inventory's line for these containers, services and programs, or ""."""
    return f"For a server, set {_servers_line(names, options)} in this host's variables." if names else ""


def _servers_line(names: Sequence[str], options: Options) -> str:
    servers = json.dumps(list(dict.fromkeys([*options.workloads.servers, *names])))
    return f"{options.servers_variable}: {servers}"


def advise_ending_jobs(options: Options) -> str:
    """Name the override for jobs and guests. No printed command includes it."""
    return f"To end them instead, add the extra variable {options.variable('ignore_declared_jobs')}=true."


def _advise_waiting(jobs: list[Client], pause: PausePlan, options: Options) -> str:
    """Return the fix for these jobs, or "". Only a kernel gets the override, because it may never end by itself."""
    kernels = [client for client in jobs if client.job == NOTEBOOK_KERNEL]
    if not kernels:
        return "Let that work end." if jobs else ""
    override = advise(options, _values_to_name(kernels, pause), "lose it instead").fix
    return f"Have its owner shut the kernel down, because an idle one never ends.\n{override}"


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

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Drain and resume the host's Slurm node. No step ends a job.

The slurm_node module runs this like a unit, but it belongs to no section and has no state file (see model.py).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.plan import History, Plan, PlanBuilder, Unit
from ...engine.step import Effect, Step, command_line, run
from ...formats.text import join_first
from .model import MAINTENANCE, OTHERS, SlurmNode, clean_comment, drain_reason, render_node
from .probe import Clients, boot_time, find_clients, read_node

NAME = "slurm-node"
DRAINING = "draining"
DRAINED = "drained"
RESUMED = "resumed"
JOBS_GROUP = "jobs"  # the step group of the wait for jobs
UPDATE_TIMEOUT = 60.0  # seconds
MAX_LISTED_JOBS = 10
# Without accounting, Slurm 24.11 keeps a resumed node's reason until its next job. It must not pass for a drain's.
RESUMED_REASON = "resumed by bcd"


class Settings(NamedTuple):
    """The node's wanted state, and the purpose and comment of the drain."""

    state: str
    purpose: str = MAINTENANCE
    comment: str = ""


class State(NamedTuple):
    """The host's node, or None if it has none, and the Unix time of the host's boot."""

    node: SlurmNode | None = None
    clients: Clients = Clients()
    booted: int = 0


def check(options: Mapping[str, Any]) -> Settings:
    """Convert the module's options, which Ansible has already validated."""
    return Settings(options["state"], options["purpose"], clean_comment(options.get("comment") or ""))


def probe(host: Host, _settings: Settings | None = None, _history: History | None = None) -> State:
    """Read the node. Raises StepFailed if slurmctld does not respond."""
    clients = find_clients(host)
    node = read_node(host, clients)
    return State(node, clients, boot_time(host)) if clients and node else State()


def plan(settings: Settings, observed: State, _history: History | None = None) -> Plan:
    """Plan the drain or its end. Wait as Busy if someone else drained the node or, for "drained", it has jobs."""
    builder = PlanBuilder()
    node = observed.node
    builder.add_result("node", node.name if node else None)
    builder.add_result("drained_by", node.drained_by if node else None)
    builder.add_result("purposes", list(node.purposes) if node else [])
    builder.add_result("jobs", list(node.jobs) if node else [])
    if node is None:
        builder.note("This machine is not a Slurm node, so there is nothing to drain.")
    elif node.drained_by == OTHERS:
        message = f"Slurm node {node.name} is {_status(node)}. bcd did not set this, so it leaves the node unchanged."
        if settings.state == RESUMED:
            builder.advise(message)
        else:
            builder.wait("Busy", f"{message} Have an administrator resume it, and run again.")
    elif settings.state == RESUMED:
        _plan_resume(builder, settings, observed, node)
    else:
        _plan_drain(builder, settings, observed, node)
    return builder.plan()


def absent(observed: State, history: History) -> Plan:
    """Plan as for "resumed": end bcd's drain for maintenance."""
    return plan(Settings(RESUMED), observed, history)


def _plan_drain(builder: PlanBuilder, settings: Settings, observed: State, node: SlurmNode) -> None:
    purposes = {**node.purposes, settings.purpose: settings.comment}
    if purposes != node.purposes:
        builder.add(_drain(observed, node, purposes, f"Drain Slurm node {node.name} for {settings.purpose}"))
    if settings.state == DRAINED and node.busy:
        listed = join_first(node.jobs, MAX_LISTED_JOBS)
        with builder.group(JOBS_GROUP):
            builder.wait(
                "Busy",
                f"Slurm node {node.name} still has jobs ({listed or _status(node)}). It stays drained, so no new job "
                "starts. Run again when they have ended, or raise the timeout.",
            )


def _plan_resume(builder: PlanBuilder, settings: Settings, observed: State, node: SlurmNode) -> None:
    remaining = {purpose: comment for purpose, comment in node.purposes.items() if purpose != settings.purpose}
    if remaining:
        if remaining != node.purposes:
            builder.add(
                _drain(observed, node, remaining, f"End the {settings.purpose} drain of Slurm node {node.name}")
            )
        builder.advise(f"Slurm node {node.name} stays drained for {' and '.join(remaining)}.")
    elif node.purposes and node.slurmd_started < observed.booted:
        # If it were resumed now, slurmctld would set it DOWN for an unexpected reboot once slurmd registers.
        builder.wait(
            "NotReady",
            f"slurmd has not registered since this host booted, so Slurm node {node.name} stays drained. Check "
            "journalctl -u slurmd on this machine, and restart slurmd.",
        )
    elif node.purposes:
        # Only "resume" ends DOWN, but it would also cancel an administrator's scontrol reboot.
        is_down = "DOWN" in node.state
        state = (
            ("IDLE", *{"DEGRADED"}.intersection(node.state))
            if is_down
            else tuple(flag for flag in node.state if flag != "DRAIN")
        )
        # From 26.11 on, it also returns a GPU that someone has drained, and only those releases have that flag.
        resume = "state=resume_keep_tres" if "DEGRADED" in node.state else "state=resume"
        changes = (resume if is_down else "state=undrain", f"reason={RESUMED_REASON}")
        builder.add(
            _update(observed, node._replace(state=state, reason=""), f"Resume Slurm node {node.name}", *changes)
        )
    elif not node.ready:
        builder.wait(
            "NotReady", f"Slurm node {node.name} is {_status(node)}. Check journalctl -u slurmd on this machine."
        )


def _drain(observed: State, node: SlurmNode, purposes: Mapping[str, str], action: str) -> Step:
    drained = node._replace(state=tuple(dict.fromkeys((*node.state, "DRAIN"))), reason=drain_reason(purposes))
    return _update(observed, drained, action, "state=drain", f"reason={drained.reason}")


def _update(observed: State, predicted: SlurmNode, action: str, *changes: str) -> Step:
    effect = Effect("answers", command_line(observed.clients.show_node(predicted.name)), render_node(predicted))
    argv = observed.clients.scontrol("update", f"nodename={predicted.name}", *changes)
    return run(argv, action, timeout=UPDATE_TIMEOUT, effects=(effect,))


def _status(node: SlurmNode) -> str:
    return "+".join(node.state) + (f" with the reason {node.reason!r}" if node.reason else "")


UNIT = Unit(NAME, (), check, probe, plan, absent, recorded=False)

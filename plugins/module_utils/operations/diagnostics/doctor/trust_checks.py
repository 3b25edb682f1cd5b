# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor's checks for access to root: the configuration, signatures, the node binding, the helper and the agent."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from ....converge.installed_program import OTHER_RELEASE
from ....installation import (
    AGENT_SERVICE,
    AGENT_TIMER,
    CONFIG,
    GROUP,
    HELPER_SERVICE,
    HELPER_SOCKET,
    PROGRAMS,
    SCRIPT,
    SOCKET,
)
from ....system.systemd.model import Service
from ....trust.config import intended_key
from ....trust.pins import ROOTS
from .state import FAILURE, FIRST, OK, RECORD, WARNING, CheckResult, Snapshot

# Keep this wording: it is a public text, which a site's monitoring may match.
UNSIGNED = "bcd helper applies host units unsigned unless the node itself presents a trust bundle"
AGENT_OVERDUE_SECONDS = 3600  # seconds: the agent's timer is due every ten minutes


def config(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that config.toml is owned by root, is valid and has no misspelled keys."""
    if snapshot.config.error:
        fix = f" Run: chown root:{GROUP} {CONFIG}; chmod 0640 {CONFIG}" if snapshot.config.is_unsafe else ""
        yield CheckResult(FAILURE, f"{snapshot.config.error} Nothing is applied on this host until this is fixed.{fix}")
        return
    for table, keys in snapshot.config.tables.items():
        for key in keys:
            meant = intended_key(table, key)
            if meant:
                place = f"[{table}] {key}" if table else key
                yield CheckResult(WARNING, f"{CONFIG} has an unknown key {place}. Did you mean {meant}?")
    if snapshot.config.exists:
        yield CheckResult(OK, f"{CONFIG} is valid and owned by root.")


def signed_intent(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that signatures are required wherever the helper applies requests from unprivileged accounts."""
    if snapshot.config.error:
        return  # the config check reports it
    if snapshot.trust.error:
        yield CheckResult(FAILURE, snapshot.trust.error)
    elif snapshot.trust.demand:
        yield CheckResult(OK, f"{snapshot.trust.demand} a signed spec.")
    elif snapshot.helper.installed:
        yield CheckResult(
            FAILURE,
            f"{UNSIGNED}. Pin {ROOTS} in {CONFIG} with the enroll playbook, or rejoin the host as root to a control "
            "plane that signs intent.",
        )


def node_binding(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that the host is bound to its node by a join record, not only by the first accepted spec."""
    trust = snapshot.trust
    if snapshot.config.error or trust.error or not trust.library or not (snapshot.helper.installed or trust.pinned):
        return
    if not trust.demand:
        yield CheckResult(
            FAILURE,
            f"This host does not require signed specs, so it is not bound to a node. Pin {ROOTS} in {CONFIG} with the "
            "enroll playbook.",
        )
    elif trust.binding == RECORD:
        yield CheckResult(OK, f"The join record binds this host to node {trust.node_id}.")
    elif trust.binding == FIRST:
        yield CheckResult(
            WARNING,
            f"This host is bound to node {trust.node_id} only by the first signed spec that it accepted. If that node "
            "is correct and a control plane has its join record, run the enroll playbook with bcd_config_join_record "
            "to make the binding permanent.",
        )
    else:
        yield CheckResult(
            WARNING,
            "No join record binds this host to a node, so the first signed spec will bind it, even one for another "
            "node. Run the enroll playbook as root with bcd_config_join_record.",
        )


def cryptography(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that signatures can be verified if a signer is pinned."""
    if snapshot.trust.pinned and not snapshot.trust.library:
        yield CheckResult(
            FAILURE,
            f"{CONFIG} pins a signer, but this host's Python lacks the cryptography package, so every spec is "
            "refused. Install python3-cryptography.",
        )


def helper(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that the helper's socket is listening and enabled, and that its group has members."""
    state = snapshot.helper
    if not state.installed:
        return
    errors = list(_check_unit(HELPER_SOCKET, state.socket, state.systemd))
    if state.systemd and state.socket.runs and not state.listens:
        errors.append(
            CheckResult(
                FAILURE,
                f"{SOCKET} is missing although {HELPER_SOCKET} is active. Run systemctl restart {HELPER_SOCKET}.",
            )
        )
    if state.service.active == "failed":
        errors.append(CheckResult(FAILURE, f"{HELPER_SERVICE} has failed. Check journalctl -u {HELPER_SERVICE}."))
    yield from errors
    yield from (
        result for result in _check_group(snapshot) if result.level != OK or not errors
    )  # a broken helper serves nobody


def _check_group(snapshot: Snapshot) -> Iterator[CheckResult]:
    state = snapshot.helper
    if state.group is None:
        yield CheckResult(
            FAILURE,
            f"Group {GROUP} does not exist, so only root can use the helper. Run the enroll playbook to recreate it.",
        )
    elif not state.members:
        yield CheckResult(
            WARNING,
            f"Group {GROUP} has no members, so only root can use the helper. Add Ansible's login account: run the "
            "enroll playbook with bcd_config_members.",
        )
    else:
        yield CheckResult(OK, f"bcd helper serves root and group {GROUP} ({', '.join(state.members)}).")


def _check_unit(name: str, unit: Service, systemd: bool) -> Iterator[CheckResult]:
    if not systemd:
        yield CheckResult(FAILURE, f"{name} is installed, but systemd is not running. Boot the host with systemd.")
    elif not unit.runs:
        problem = "has failed" if unit.active == "failed" else f"is {unit.active or 'not loaded'}"
        yield CheckResult(
            FAILURE, f"{name} {problem}. Run systemctl enable --now {name} and check journalctl -u {name}."
        )
    if not unit.enabled.startswith("enabled") and systemd:
        yield CheckResult(
            FAILURE,
            f"{name} is {unit.enabled or 'not enabled'}, so it will not start at boot. Run systemctl enable {name}.",
        )


def agent(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that the agent's timer is running and enabled, and that its last pass was recent and succeeded."""
    state = snapshot.agent
    if not state.installed:
        return
    timer_problems = list(_check_unit(AGENT_TIMER, state.timer, snapshot.helper.systemd))
    yield from timer_problems
    if state.service.active == "failed":
        yield CheckResult(FAILURE, f"{AGENT_SERVICE} has failed. Check journalctl -u {AGENT_SERVICE}.")
    if state.last_error:
        yield CheckResult(WARNING, f"The agent's last pass failed. {state.last_error}")
    if timer_problems or snapshot.program.is_other_release:
        return
    is_running = (
        state.service.runs or state.service.active == "activating"
    )  # systemd clears the last exit time at each start
    if (
        is_running
        or state.uptime <= AGENT_OVERDUE_SECONDS
        or (state.age is not None and state.age <= AGENT_OVERDUE_SECONDS)
    ):
        yield CheckResult(OK, "bcd agent is maintaining the last accepted configuration.")
        return
    last_run = "has not run since boot" if state.age is None else f"last ran {state.age // 60} minutes ago"
    yield CheckResult(
        WARNING,
        f"The agent {last_run}, but it should run every ten minutes. Check systemctl list-timers {AGENT_TIMER}.",
    )


def program(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that the installed bcd program exists and has the same version as this collection."""
    state = snapshot.program
    level = FAILURE if snapshot.helper.installed or snapshot.agent.installed else WARNING
    if state.is_gone:
        yield CheckResult(
            level,
            f"{SCRIPT} runs {PROGRAMS}/{state.installed}, which is missing or empty. Reinstall it with the "
            "bcd_program role.",
        )
    elif state.is_other_release:
        yield CheckResult(level, OTHER_RELEASE)
    elif state.installed and state.own and state.installed.partition("+")[0] != state.own:
        yield CheckResult(
            WARNING,
            f"The installed bcd program is version {state.installed}, but this check ran with version {state.own}. "
            "Install a matching version with the bcd_helper role.",
        )
    if not state.installed and (snapshot.helper.installed or snapshot.agent.installed):
        yield CheckResult(FAILURE, f"{SCRIPT} is missing, but the helper or agent needs it. Run the enroll playbook.")


def gpu_binding(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that passes on a host with GPUs have the privileges to hold them."""
    if not snapshot.gpus.number:
        return
    if not snapshot.root and not snapshot.helper.listens:
        yield CheckResult(
            WARNING,
            f"This account cannot hold the host's GPUs ({snapshot.gpus.number}) because it is not root and has no "
            "helper (node-unprivileged). Set become: true, or enroll the host with the helper.",
        )
    else:
        how = "as root" if snapshot.root else "through the helper"
        yield CheckResult(OK, f"Passes that run {how} can hold this host's GPUs ({snapshot.gpus.number}).")


TRUST_CHECKS: dict[str, Callable[[Snapshot], Iterable[CheckResult]]] = {
    "config": config,
    "signed-intent": signed_intent,
    "node-binding": node_binding,
    "cryptography": cryptography,
    "helper": helper,
    "agent": agent,
    "program": program,
    "gpu-binding": gpu_binding,
}

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Guard a step by the services that it interrupts or reloads, right before it runs. This is a `Unit.guard`."""

from __future__ import annotations

from ..engine.host import Host
from ..engine.outcome import Pending
from ..engine.step import Step
from ..system.kubernetes.layouts import LAYOUTS
from ..system.packages.locks import FABRIC_MANAGER_SERVICE, IMEX_SERVICE
from ..system.systemd.model import dependents_query
from ..system.systemd.probe import is_active
from .account import is_in_rollout, read_tenants
from .model import RESTART_DOCKER_ADVICE, describe
from .table import RULES, Action, Verdict, blockers, with_verdict
from .waivers import Waivers

DRIVER = "The NVIDIA driver"  # for a step that unloads one of its modules
CONTAINERD = "containerd.service"
ACTIONS = {
    CONTAINERD: Action.RESTART_CONTAINERD,
    "docker.service": Action.RESTART_DOCKER,
    **{service: Action.RESTART_KUBELET for layout in LAYOUTS for service in layout.services},
    FABRIC_MANAGER_SERVICE: Action.STOP_FABRIC_MANAGER,
    IMEX_SERVICE: Action.STOP_FABRIC_MANAGER,
}
MAY_FOLLOW_CONTAINERD = ("docker.service", "kubelet.service")


def guard_services(host: Host, step: Step) -> Pending | None:
    """Return a wait for those who would lose work if the step ran, or None."""
    if users := _interrupted(host, step):
        message = f"{' and '.join(step.interrupts)} is left running while it is in use: {users}."
        if "docker.service" in step.interrupts:
            message += f"\n{RESTART_DOCKER_ADVICE}."
        is_runtime = not {"docker.service", CONTAINERD}.isdisjoint(step.interrupts)  # which runs more than GPU work
        return Pending("Busy", message, drainable=not is_runtime and _admits_rollout(host)).in_parts()
    if not step.reloads:
        return None
    from .device_rules import describe_cut_off  # like the sources, not for a converged pass

    # A monitor keeps the old driver loaded, so the reboot that a driver change then needs restarts it anyway.
    harm = describe_cut_off(host, with_monitors=not step.changes_driver)
    if harm and (step.optional or not _is_drained(host)):
        # With any other user left, the new driver would be installed and not loaded, which breaks new GPU programs.
        users = "everything that uses the GPUs" if step.changes_driver else "those containers"
        message = f"The change waits, because {harm}.\nStop {users} for one run."
        return Pending("Busy", message, drainable=not step.optional and _admits_rollout(host)).in_parts()
    return None


def _admits_rollout(host: Host) -> bool:
    return not read_tenants(host, Action.ROLLOUT, RULES[Action.ROLLOUT].blocked_by, places=False)


def _is_drained(host: Host) -> bool:
    """Return whether a rollout has emptied the host. Only monitors and the pods of DaemonSets may remain."""
    if not is_in_rollout(host):
        return False
    tenants = read_tenants(host, Action.ROLLOUT)
    # A driver that is half replaced lists no processes.
    return not with_verdict(tenants, Action.ROLLOUT, Verdict.DRAIN, waivers=Waivers.LISTING)


def _interrupted(host: Host, step: Step) -> str:
    if DRIVER in step.interrupts:
        return describe(blockers(read_tenants(host, Action.RELOAD_MODULE), Action.RELOAD_MODULE))
    reasons = [_users(host, service) for service in step.interrupts if service in ACTIONS]
    for service in MAY_FOLLOW_CONTAINERD if CONTAINERD in step.interrupts else ():
        if users := _users(host, service):
            answer = host.ask(dependents_query(CONTAINERD))
            if answer.rc or service in answer.out.split():
                reasons.append(f"systemd restarts {service} with containerd, and {users}")
    return "; ".join(filter(None, reasons))


def _users(host: Host, service: str) -> str:
    action = ACTIONS[service]
    if not is_active(host, service):
        return ""
    return describe(blockers(read_tenants(host, action), action))

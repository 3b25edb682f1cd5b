# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Cordon, drain or uncordon this machine's Node, for the module kube_node and the reboot playbook."""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from typing import Any

from ...engine import host as machine
from ...engine.outcome import Pending
from ...engine.reconcile import Goal, converge
from ...errors import BcdError, StepFailed
from ...system.kubernetes.cordon import NAME, SCHEDULABLE, UNIT
from ...system.kubernetes.kubelet import find_kubelet
from ...system.kubernetes.node import names
from ...system.kubernetes.probe import find_cluster, pods
from ..run.result import failed_outcome, render
from ..run.session import open_host

NEEDS_ROOT = "kube-node: Only root can read the kubelet's credentials. Set become: true for this task."


def node_result(params: Mapping[str, Any], check_mode: bool) -> dict[str, Any]:
    """Return the module's result. The helper has no request for this, so it needs root."""

    settings = {"state": params["state"], "timeout": params["timeout"]}
    try:
        if not check_mode and machine.Host().uid() != 0:
            raise StepFailed(NEEDS_ROOT, retryable=False)
        with open_host(check_mode, NAME, outside=True) as (host, records):
            outcome = converge(Goal(UNIT, settings), host, records)
    except BcdError as error:
        outcome = failed_outcome(NAME, error)
    rejected: list[str] | None = []
    if outcome.found.get("node"):
        rejected, wait = _rejected_pods(machine.Host())
        if wait and params["state"] == SCHEDULABLE and not outcome.failure:
            outcome = outcome._replace(state="progressing", pending=(*outcome.pending, Pending("NotReady", wait)))
    return {"node": None, "cordoned_by": None, **render(outcome), "rejected_pods": rejected}


def _rejected_pods(host: machine.Host) -> tuple[list[str] | None, str]:
    """Return the pods that failed for want of their devices, None if unknown, and why the list may still grow.

    After a boot, a pod keeps its old status for some seconds, whether the kubelet has admitted it or not.
    """
    try:
        member = find_cluster(host, find_kubelet(host))
        listed = pods(host, member) if member else ()
        match = re.search(r"^btime (\d+)$", host.read("/proc/stat") or "", re.MULTILINE)
    except BcdError as error:
        return None, error.message
    boot = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(int(match[1]) if match else 0))
    unsettled = tuple(pod for pod in listed if pod.admitted_at is not None and pod.admitted_at < boot)
    wait = f"No container of {names(unsettled)} has started since the boot. Check kubectl describe pod."
    return [pod.name for pod in listed if pod.is_rejected], wait if unsettled else ""

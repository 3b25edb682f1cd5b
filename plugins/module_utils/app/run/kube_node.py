# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Cordon, drain or uncordon this machine's Node, for the module kube_node and the reboot playbook."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...engine import host as machine
from ...engine.reconcile import Goal, converge
from ...errors import BcdError, StepFailed
from ...system.kubernetes.cordon import NAME, UNIT
from ...system.kubernetes.kubelet import find_kubelet
from ...system.kubernetes.probe import pods, read_cluster
from .result import failed_outcome, render
from .session import open_host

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
    result = {"node": None, "cordoned_by": None, **render(outcome)}
    return {**result, "rejected_pods": _rejected_pods(machine.Host()) if result["node"] else []}


def _rejected_pods(host: machine.Host) -> list[str] | None:
    """Return the names of the Node's pods that failed for want of their devices, or None if they cannot be listed."""
    try:
        kubelet = find_kubelet(host)
        member = read_cluster(host, kubelet) if kubelet else None
        return [pod.name for pod in pods(host, member) if pod.is_rejected] if member else []
    except BcdError:
        return None

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Cordon, drain or uncordon this machine's Node, for the module kube_node and the reboot playbook."""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from typing import Any

from ..converge.result import failed_outcome, render
from ..converge.session import open_host
from ..engine import host as machine
from ..engine.cached_host import CachedHost
from ..engine.outcome import Pending
from ..engine.plan import History
from ..engine.reconcile import Goal, converge
from ..errors import BcdError, StepFailed
from ..formats.text import join_first
from ..operations.clients.pod_work import find_pod_work
from ..system.kubernetes.cordon import (
    DRAINED,
    NAME,
    OTHERS,
    SCHEDULABLE,
    UNIT,
    Settings,
    State,
    awaited_pods,
    check,
    read_cordon_record,
)
from ..system.kubernetes.kubelet import find_kubelet, pod_cgroups
from ..system.kubernetes.node import names, possible_servers
from ..system.kubernetes.probe import find_cluster, pods
from ..system.maintenance.declarations import Declarations
from ..system.maintenance.paused import Work
from .undrained import fail_undrained

NEEDS_ROOT = "kube-node: Only root can read the kubelet's credentials. Set become: true for this task."
MAX_LISTED_PODS = 10
LISTS = ("jobs", "declared_jobs", "possible_servers", "pods", "work")


def node_result(params: Mapping[str, Any], check_mode: bool) -> dict[str, Any]:
    """Return the module's result. The helper has no request for this, so it needs root."""

    settings = {name: params.get(name) for name in Settings._fields}
    work: dict[str, Work] = {}
    try:
        if not check_mode and machine.open_machine().uid() != 0:
            raise StepFailed(NEEDS_ROOT, retryable=False)
        if params["state"] != SCHEDULABLE:
            work = _find_work(machine.open_machine(), check(settings))
            settings["at_work"] = list(work)
        with open_host(check_mode, NAME, outside=True) as (host, records):
            outcome = converge(Goal(UNIT, settings), host, records)
    except BcdError as error:
        outcome = failed_outcome(NAME, error)
    known: list[str] | None = [] if "node" in outcome.extra_results else None  # without a Node, the host has no pods
    listed: dict[str, list[str] | None] = dict.fromkeys(LISTS, known)
    listed["rejected_pods"] = []
    if outcome.extra_results.get("node"):
        try:
            listed, wait = _list_pods(machine.open_machine(), check(settings), work)
        except BcdError as error:
            listed = dict.fromkeys(listed)
            wait = error.message
        if wait and params["state"] == SCHEDULABLE and not outcome.failure:
            outcome = outcome._replace(state="progressing", pending=(*outcome.pending, Pending("NotReady", wait)))
    if any(step.disruption == "service" for step in outcome.steps):  # a refused drain may have evicted some pods
        outcome = outcome._replace(changed=True)
    outcome = outcome._replace(is_new=True)  # each task is a request of its own
    result: dict[str, Any] = {"node": None, "cordoned_by": None, **render(outcome), **listed}
    if check_mode or params["state"] != DRAINED:
        return result
    if result["cordoned_by"] != OTHERS or result["pods"] is None:
        return fail_undrained(result)
    if result["pods"]:
        return fail_undrained(result, f"Pods still run on it: {join_first(result['pods'], MAX_LISTED_PODS)}.")
    return result


def _find_work(real: machine.Host, settings: Settings) -> dict[str, Work]:
    """Return the jobs in the pods that a drain would evict."""
    host = CachedHost(real)
    if not (settings.wait_for_jobs and pod_cgroups(host)):
        return {}
    try:
        member = find_cluster(host, find_kubelet(host))
        listed = pods(host, member) if member else ()
    except BcdError:  # the unit reports that
        return {}
    return find_pod_work(host, listed, Declarations(settings.servers, settings.jobs), samples=True)


def _list_pods(
    host: machine.Host, settings: Settings, work: Mapping[str, Work]
) -> tuple[dict[str, list[str] | None], str]:
    """Return the result's lists of pods, and why that of the rejected ones may still grow. Raises BcdError.

    After a boot, a pod keeps its old status for some seconds, whether the kubelet has admitted it or not.
    """
    member = find_cluster(host, find_kubelet(host))
    listed = pods(host, member) if member else ()
    match = re.search(r"^btime (\d+)$", host.read("/proc/stat") or "", re.MULTILINE)
    boot = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(int(match[1]) if match else 0))
    unsettled = tuple(pod for pod in listed if pod.admitted_at is not None and pod.admitted_at < boot)
    wait = f"No container of {names(unsettled)} has started since the boot. Check kubectl describe pod."
    jobs = settings.jobs_among(listed)
    groups = {
        "rejected_pods": tuple(pod for pod in listed if pod.is_rejected),
        "jobs": jobs,
        "declared_jobs": tuple(pod for pod in jobs if pod.is_declared_job),
        "pods": awaited_pods(settings, State(record=read_cordon_record(host), pods=listed), History()),
    }
    lists: dict[str, list[str] | None] = {key: [pod.name for pod in group] for key, group in groups.items()}
    lists["possible_servers"] = sorted(
        {work[pod.uid].server if pod.uid in work else pod.pattern for pod in possible_servers(jobs)} - {""}
    )
    lists["work"] = [job.describe() for job in work.values()]
    return lists, wait if unsettled else ""

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Take a host out of Slurm and Kubernetes. No job is ended."""

from __future__ import annotations

import math
from functools import partial
from typing import Any

from ...sentences import sentences
from ..decide.remedies import advise_ending_jobs, advise_pod_declaration
from ..decide.situation import Moment
from ..model.blocker import JOBS_RUNNING, POOL_STOPPED, Blocker, Effect, Remedy
from ..model.names import first_names
from ..model.results import Result, problem_of
from ..model.work import WorkKind
from ..remote.stops import Stop, stop_if
from .context import Context
from .pause import await_idle

LONG_WAIT_SECONDS = 7200
SLICE_SECONDS = 20  # of a wait on the host, after which the pool is checked again


def drain_host(context: Context) -> list[str]:
    """Empty the host, and return the pods that its kubelet had rejected before. Raises Stop."""
    start = context.start
    if context.work.pause.has_workloads:
        error = start.error("clients") or start.error("containers")
        stop_if(error, "PauseFailed", prefix="Cannot find the GPU clients to pause: ")
    rejected_pods: list[str] = []
    if context.drains_slurm and start.slurm_node:
        _empty_slurm_node(context, start.slurm_node.jobs)
    if context.cordons and start.node:
        if not context.borrows_cordon:
            context.host.say(f"Cordoning Node {start.node.name}")
        cordoned = _change_node(context, state="cordoned", **_declarations(context))
        rejected_pods = cordoned.get("rejected_pods") or []
        _empty_node(context, cordoned)
    if context.work.unfinished_work.owns_drain:
        context.host.end_kept_drain()
    if tasks := context.options.drain.drain_tasks:
        context.host.run_tasks("drain", tasks)
        context.host.forget_updates()  # they may have changed a source or a lock
    return rejected_pods


def keep_out(context: Context) -> None:
    """Keep new work off the host. It may never have been drained, and may be unreachable."""
    if context.cordons:
        context.host.module("kube_node", state="cordoned")
    if context.has_slurm:
        context.host.module("slurm_node", state="draining")


def abort_if_pool_stopped(context: Context) -> None:
    """Raise Stop if the pool has stopped while this host waited."""
    stop_if(_pool_stop(context), POOL_STOPPED, Effect.SKIP)


def _pool_stop(context: Context) -> str:
    """Return why the pool has stopped, or "". A rollback goes on regardless."""
    return "" if WorkKind.ROLLBACK in context.work.kinds else context.host.pool_stopped()


def _empty_slurm_node(context: Context, jobs: list[str]) -> None:
    host = context.host
    timeout = _job_timeout(context, context.options.drain.slurm_timeout)
    host.say("Draining the Slurm node" + _named(", and waiting for job", jobs))
    deadline = host.clock() + timeout

    def wait_on_host() -> Result:
        seconds_left = max(math.ceil(deadline - host.clock()), 0)
        return host.module("slurm_node", state="drained", timeout=min(seconds_left, SLICE_SECONDS))

    def awaited(result: Result) -> str:
        if result.get("drained_by") != "us" or not result["pending"] or _pool_stop(context):
            return ""
        return _named("Slurm job", result["jobs"] or ["(hidden)"])

    result = host.poll(wait_on_host, awaited, timeout, pause=0)
    abort_if_pool_stopped(context)
    if result.get("drained_by") == "us" and (result["jobs"] or result["pending"]):
        jobs = result["jobs"] or ["unlisted"]  # the node's state may lag behind its last job
        blocker = _jobs_remain(context, f"Slurm node {result['node']}", jobs, "slurm_timeout", timeout)
        raise Stop(blocker, jobs=_named("Slurm job", jobs))
    stop_if(problem_of(result), "DrainFailed", Effect.SKIP)


def _empty_node(context: Context, listed: Result) -> None:
    """Wait for the jobs of the cordoned Node, and evict its other pods. `listed` is a result of kube_node."""
    drain = context.options.drain
    name = listed["node"]
    # A kept drain waits for the jobs, as the run that kept it did.
    waits_for_jobs = drain.wait_for_jobs or context.start.stored.kept_drain is not None
    if waits_for_jobs:
        declaration = advise_pod_declaration(listed.get("possible_servers") or (), context.options)
        advice = sentences(*(f"It runs {work}" for work in listed.get("work") or ()), declaration)
        listed = _await_jobs(context, name, "jobs", advice)
    elif listed.get("declared_jobs") and _may_end_pods(context) and context.options.workloads.protects_declared_jobs:
        listed = _await_jobs(context, name, "declared_jobs", advise_ending_jobs(context.options))
    if drain.evicts:
        _require_useful_eviction(context)
        context.host.say(f"Draining Node {name}" + _named(", and waiting for pod", listed.get("pods") or []))
        # The cordon stays after a failure, because the host may be unverified.
        _change_node(
            context,
            state="drained",
            keep_cordon=True,
            timeout=drain.drain_timeout,
            wait_for_jobs=waits_for_jobs,
            evict_at_once=drain.evict_at_once,
            **(_declarations(context) if waits_for_jobs else {}),
        )


def _declarations(context: Context) -> dict[str, Any]:
    """Return the options of kube_node that declare pods."""
    return {name: list(patterns) for name, patterns in context.options.subset("servers", "jobs").items()}


def _may_end_pods(context: Context) -> bool:
    rebooting = WorkKind.REBOOT | WorkKind.RESET_BY_REBOOT | WorkKind.DRIVER_RESTART
    return context.options.drain.evicts or bool(context.work.kinds & rebooting)


def _await_jobs(context: Context, name: str, key: str, advice: str) -> Result:
    """Return the result of kube_node once its list `key` is empty. `advice` names another way than to wait."""

    def awaited(listed: Result) -> str:
        return "" if _pool_stop(context) else _named("job", _jobs(listed, key))

    timeout = _job_timeout(context, context.options.drain.job_timeout)
    if advice and timeout:
        context.host.say(f"Waiting for the jobs of Node {name}. {advice}")
    list_pods = partial(context.host.module, "kube_node", check=True, state="cordoned", **_declarations(context))
    listed = context.host.poll(list_pods, awaited, timeout, pause=10)
    abort_if_pool_stopped(context)
    if jobs := _jobs(listed, key):
        blocker = _jobs_remain(context, f"Node {name}", jobs, "job_timeout", timeout).with_fix(advice)
        raise Stop(blocker._replace(fix_if_kept=advice), jobs=_named("job", jobs))
    return listed


def _job_timeout(context: Context, configured: int) -> int:
    """Return the seconds to wait for jobs. A drain that an earlier run has kept must delay no other host."""
    return 0 if context.start.stored.kept_drain else configured


def _require_useful_eviction(context: Context) -> None:
    """Raise Stop for a newcomer that no drain moves, or for a job outside Kubernetes that does not end in time."""
    facts = context.probe()
    context.require(Moment.RECHECK, facts)
    if WorkKind.REBOOT in context.work.kinds or context.options.drain.drain_tasks:
        return
    if context.blocker_at(Moment.DRAINED, facts, only_local_jobs=True):
        await_idle(context, only_local_jobs=True)


def _change_node(context: Context, **options: Any) -> Result:
    """Run kube_node. A wait for pods, or for someone else's cordon, skips the host, and any other error fails it."""
    host = context.host
    result = host.change_cordoned_node(options) if context.borrows_cordon else host.module("kube_node", **options)
    only_waits = result.get("pending") and "reason" not in result  # a drain that leaves pods fails its task too
    has_failed = (result.get("failed") and not only_waits) or result.get("node", "") is None
    stop_if(problem_of(result), "DrainFailed", Effect.FAIL if has_failed else Effect.SKIP)
    if not result.get("node"):
        raise Stop(Blocker("DrainFailed", Effect.FAIL, "The host no longer has a Node."))
    return result


def _jobs_remain(context: Context, node: str, jobs: list[str], option: str, timeout: int) -> Blocker:
    options = context.options
    remedy = Remedy(alternatives=[] if options.drain.keep_draining else ["keep_draining"])
    if context.start.stored.kept_drain:
        cause = f"{node} still has jobs ({first_names(jobs)})."
        return Blocker(JOBS_RUNNING, Effect.SKIP, cause, "Run again when they have ended.", remedy)
    cause = f"{node} still has jobs after {timeout} seconds ({first_names(jobs)})."
    longer = f"{options.variable(option)}={max(2 * timeout, LONG_WAIT_SECONDS)}"
    fix = f"Run again when they have ended, or wait longer with the extra variable {longer}."
    return Blocker(JOBS_RUNNING, Effect.SKIP, cause, fix, remedy)


def _named(noun: str, names: list[str]) -> str:
    """Return "job 7" or "jobs 7, 8", or "" without names."""
    if len(names) > 1:
        noun += "s"
    return f"{noun} {first_names(names)}" if names else ""


def _jobs(result: Result, key: str) -> list[str]:
    return ["(the pods cannot be listed)"] if result.get(key) is None else list(result[key])

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Taking a host out of Slurm and Kubernetes. No job is ended."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any

from .messages import first_names
from .operations import Link, Operations, Result, Stop, problem_of, stop_if
from .options import Options
from .waves import LEFT_OUT, REFUSED

SLICE_SECONDS = 20  # of a wait on the host, after which the sequence looks at its pool again


class JobsRemain(Stop):
    """The host's jobs have outlasted the wait. `jobs` describes them."""

    def __init__(self, reason: str, jobs: str) -> None:
        super().__init__(reason)
        self.jobs = jobs


class Drain:
    """One host's drain. Its methods raise Stop; with `heeds_pool`, also once the pool stops.

    A drain that `was_kept` by an earlier run is only checked, so that it delays no other host.
    """

    def __init__(self, operations: Operations, options: Options, heeds_pool: bool, was_kept: bool) -> None:
        self.ops = operations
        self.options = options
        self.heeds_pool = heeds_pool
        self.was_kept = was_kept
        if was_kept:
            self.options = options._replace(slurm_timeout=0, job_timeout=0, wait_for_jobs=True)

    def empty_slurm_node(self, jobs: list[str]) -> None:
        """Drain the Slurm node, and wait for its jobs."""
        timeout = self.options.slurm_timeout
        self.ops.say("Draining the Slurm node" + _for(jobs, ", and waiting for job"))

        deadline = self.ops.once(lambda link: link.clock()) + timeout

        def attempt(link: Link) -> tuple[Result, str]:
            seconds = min(max(math.ceil(deadline - link.clock()), 0), SLICE_SECONDS)
            result = link.module("slurm_node", {"state": "drained", "timeout": seconds})
            goes_on = result.get("drained_by") == "us" and not (self.heeds_pool and link.pool_stopped())
            return result, _for(result["jobs"] or ["(hidden)"], "Slurm job") if goes_on and result["pending"] else ""

        result = self.ops.until(attempt, timeout, pause=0)
        self._heed_pool()
        if result.get("drained_by") == "us" and (result["jobs"] or result["pending"]):
            jobs = result["jobs"] or ["unlisted"]  # the node's state may lag behind its last job
            raise self._timed_out(f"Slurm node {result['node']}", jobs, "Slurm job", "slurm_timeout")
        stop_if(problem_of(result))

    def cordon(self, name: str) -> Result:
        """Cordon the Node, and return the result of kube_node."""
        self.ops.say(f"Cordoning Node {name}")
        return self._change_node("cordoned")

    def empty_node(self, result: Result, check_eviction: Callable[[], None]) -> None:
        """Wait for the jobs of a Node that `cordon` has returned, and evict its other pods."""
        options = self.options
        name = result["node"]
        if options.wait_for_jobs:

            def attempt(link: Link) -> tuple[Result, str]:
                listed = link.module("kube_node", {"state": "cordoned"}, check=True)
                goes_on = not (self.heeds_pool and link.pool_stopped())
                return listed, _for(_jobs(listed), "job") if goes_on else ""

            result = self.ops.until(attempt, options.job_timeout, pause=10)
            self._heed_pool()
            if jobs := _jobs(result):
                raise self._timed_out(f"Node {name}", jobs, "job", "job_timeout")
        if options.kubernetes == "drain":
            check_eviction()
            self.ops.say(f"Draining Node {name}" + _for(result.get("pods") or [], ", and waiting for pod"))
            given = {"timeout": options.drain_timeout, "wait_for_jobs": options.wait_for_jobs}
            self._change_node("drained", keep_cordon=True, **given)  # the host may be unverified

    def _change_node(self, state: str, **options: Any) -> Result:
        """A host that only waits for pods, or for someone else's cordon, is skipped. Any other error fails it."""
        result = self.ops.module("kube_node", state=state, **options)
        stop_if(problem_of(result), REFUSED if result.get("failed") or result.get("node", "") is None else None)
        if not result.get("node"):
            raise Stop("The host no longer has a Node.", REFUSED)
        return result

    def _timed_out(self, node: str, jobs: list[str], noun: str, option: str) -> JobsRemain:
        options = self.options
        if self.was_kept:
            reason = f"{node} still has jobs ({first_names(jobs)}). Run again when they have ended."
        else:
            reason = (
                f"{node} still has jobs after {getattr(options, option)} seconds ({first_names(jobs)}). Run again "
                f"when they have ended, or raise {options.variable(option)}."
            )
        if not options.keep_draining:
            reason += f" To keep new jobs off it until a later run, set {options.variable('keep_draining')}=true."
        return JobsRemain(reason, _for(jobs, noun))

    def _heed_pool(self) -> None:
        if self.heeds_pool:
            stop_if(self.ops.once(lambda link: link.pool_stopped()), LEFT_OUT)


def _for(names: list[str], noun: str) -> str:
    if len(names) > 1:
        noun += "s"
    return f"{noun} {first_names(names)}" if names else ""


def _jobs(result: Result) -> list[str]:
    return ["(the pods cannot be listed)"] if result.get("jobs") is None else list(result["jobs"])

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


class Drain:
    """One host's drain. Its methods raise Stop; with `heeds_pool`, also once the pool stops."""

    def __init__(self, operations: Operations, options: Options, heeds_pool: bool) -> None:
        self.ops = operations
        self.options = options
        self.heeds_pool = heeds_pool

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
        if result.get("jobs") and result["drained_by"] == "us":
            raise Stop(
                f"Slurm node {result['node']} still has jobs after {timeout} seconds ({', '.join(result['jobs'][:10])})"
                f". Run again when they have ended, or raise {self.options.variable('slurm_timeout')}."
            )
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
                raise Stop(
                    f"Node {name} still has jobs after {options.job_timeout} seconds ({first_names(jobs)}). Run again "
                    f"when they have ended, or raise {options.variable('job_timeout')}."
                )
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

    def _heed_pool(self) -> None:
        if self.heeds_pool:
            stop_if(self.ops.once(lambda link: link.pool_stopped()), LEFT_OUT)


def _for(names: list[str], noun: str) -> str:
    if len(names) > 1:
        noun += "s"
    return f"{noun} {first_names(names)}" if names else ""


def _jobs(result: Result) -> list[str]:
    return ["(the pods cannot be listed)"] if result.get("jobs") is None else list(result["jobs"])

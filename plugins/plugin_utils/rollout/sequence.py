# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The stages that a rollout, a reboot and a reset share: out of service, guard, reboot, verify, back into service."""

from __future__ import annotations

import math
from collections.abc import Callable
from enum import Enum
from typing import Any

from ...module_utils.formats.option_names import rename_options
from ...module_utils.system.unverified import Unverified
from ..sentences import sentences
from .guards import back_in_service, condition, probe_error, symptoms
from .host_state import facts_of
from .messages import first_names
from .operations import Displaced, Link, Operations, Result, Stop, problem_of
from .options import VERIFY_VARIABLES, Options
from .waves import DONE, FAILED, LEFT_OUT, REFUSED, Outcome, State

SLICE_SECONDS = 20  # of a wait on the host, after which the sequence looks at its pool again
VALIDATOR_SECONDS = 15  # the GPU Operator's validator computes for a moment after each boot, even on a drained host


class Stage(Enum):
    """How far a host has come. Only an error while it is changing is a failure of the change."""

    CHECKING = "checking"
    DRAINING = "draining"
    CHANGING = "changing"


def probe(link: Link, health: bool = False) -> Result:
    """Probe the host, and renew the run's lease on it. Raises Displaced."""
    result = link.module("_maintenance", {"lease": "hold", "probe": True, "health": health})
    if other := result.get("other_run"):
        raise Displaced(f"Another run is working on the host: {other['holder']}. Run again when it has ended.")
    return result


def require(problem: str, state: State | None = None, prefix: str = "") -> None:
    """Raise Stop if there is a problem."""
    if problem:
        raise Stop(prefix + problem, state)


class Sequence:
    """One host's turn. `first` is the probe from its start, and `facts` are its facts."""

    def __init__(self, operations: Operations, options: Options) -> None:
        self.ops, self.options = operations, options
        self.stage = Stage.CHECKING
        self.first: Result = {}
        self.facts: Result = {}
        self.has_node = self.cordons = self.has_slurm = self.drains_slurm = False
        self.stays_out = False  # someone else, or a health check, keeps the host out of service
        self.rejected_pods: dict[str, list[str]] = {"before": [], "after": []}
        self.condition: Result = {}  # at the return to service; see guards.condition

    def run(self, turn: str) -> Outcome:
        """Take the host through its turn. Raises Paused."""
        try:
            self.first = self.look()
            self.facts = facts_of(self.first)
            self.has_node = self.cordons = self.options.kubernetes != "ignore" and bool(self.facts.get("node"))
            self.has_slurm = self.drains_slurm = self.options.slurm and bool(self.facts.get("slurm_node"))
            outcome = self.take(turn)
            if outcome.state != DONE and not outcome.is_unavailable:  # its error may be the loss of the host
                return outcome._replace(is_unavailable=bool(probe_error(self.ops.once(probe))))
            return outcome
        except Displaced as displaced:
            return Outcome(FAILED, str(displaced), True)

    def look(self) -> Result:
        """Return the first probe."""
        return self.ops.once(lambda link: probe(link, health=True))

    def take(self, turn: str) -> Outcome:
        """Return the outcome of the turn."""
        raise NotImplementedError

    def check_owners(self, probed: Result) -> None:
        """Raise Stop if the host has an owner that no drain will move, so that its pods need not be evicted."""
        raise NotImplementedError

    # Out of service

    def drain(self, heeds_pool: bool = True) -> None:
        """Take the host out of every scheduler. No job is ended. With `heeds_pool`, give up once the pool stops."""
        if self.drains_slurm:
            self._drain_slurm(heeds_pool)
        if self.cordons:
            self._drain_node(heeds_pool)
        self.user_tasks("drain", self.options.drain_tasks)

    def _drain_slurm(self, heeds_pool: bool) -> None:
        timeout = self.options.slurm_timeout
        self.ops.say("Draining the Slurm node" + _for(self.facts["slurm_node"]["jobs"], ", and waiting for job"))

        deadline = self.ops.once(lambda link: link.clock()) + timeout

        def attempt(link: Link) -> tuple[Result, str]:
            seconds = min(max(math.ceil(deadline - link.clock()), 0), SLICE_SECONDS)
            result = link.module("slurm_node", {"state": "drained", "timeout": seconds})
            goes_on = result.get("drained_by") == "us" and not (heeds_pool and link.pool_stopped())
            return result, _for(result["jobs"] or ["(hidden)"], "Slurm job") if goes_on and result["pending"] else ""

        result = self.ops.until(attempt, timeout, pause=0)
        self.heed_pool(heeds_pool)
        if result.get("jobs") and result["drained_by"] == "us":
            raise Stop(
                f"Slurm node {result['node']} still has jobs after {timeout} seconds ({', '.join(result['jobs'][:10])})"
                f". Run again when they have ended, or raise {self.options.variable('slurm_timeout')}."
            )
        require(problem_of(result))

    def _drain_node(self, heeds_pool: bool) -> None:
        options, name = self.options, self.facts["node"]["name"]
        self.ops.say(f"Cordoning Node {name}")
        result = self._change_node("cordoned")
        self.rejected_pods["before"] = result.get("rejected_pods") or []
        if options.wait_for_jobs:

            def attempt(link: Link) -> tuple[Result, str]:
                listed = link.module("kube_node", {"state": "cordoned"}, check=True)
                goes_on = not (heeds_pool and link.pool_stopped())
                return listed, _for(_jobs(listed), "job") if goes_on else ""

            result = self.ops.until(attempt, options.job_timeout, pause=10)
            self.heed_pool(heeds_pool)
            if jobs := _jobs(result):
                raise Stop(
                    f"Node {name} still has jobs after {options.job_timeout} seconds ({first_names(jobs)}). Run again "
                    f"when they have ended, or raise {options.variable('job_timeout')}."
                )
        if options.kubernetes == "drain":
            probed = self.ops.once(probe)
            require(probe_error(probed) or self.back_in_service(probed))
            self.check_owners(probed)
            self.ops.say(f"Draining Node {name}" + _for(result.get("pods") or [], ", and waiting for pod"))
            given = {"timeout": options.drain_timeout, "wait_for_jobs": options.wait_for_jobs}
            self._change_node("drained", keep_cordon=True, **given)  # the host may be unverified

    def _change_node(self, state: str, **options: Any) -> Result:
        """A host that only waits for pods, or for someone else's cordon, is skipped. Any other error fails it."""
        result = self.ops.module("kube_node", state=state, **options)
        require(problem_of(result), REFUSED if result.get("failed") or result.get("node", "") is None else None)
        require("" if result.get("node") else "The host no longer has a Node.", REFUSED)
        return result

    def heed_pool(self, heeds_pool: bool = True) -> None:
        """Raise Stop if the pool has stopped while this host waited."""
        if heeds_pool:
            require(self.ops.once(lambda link: link.pool_stopped()), LEFT_OUT)

    def keep_out(self) -> None:
        """Keep new work off the host. It may never have been drained, and may be unreachable."""
        if self.cordons:
            self.ops.module("kube_node", state="cordoned")
        if self.has_slurm:
            self.ops.module("slurm_node", state="draining")

    # Guards

    def back_in_service(self, probed: Result) -> str:
        """Return why new work may have reached the host since its drain, or ""."""
        return back_in_service(facts_of(probed), self.cordons, self.has_slurm)

    def guard(self, obstacle: Callable[[Result], str], timeout: int = 0) -> Result:
        """Return a fresh probe, or raise Stop unless the host is still out of service and free of the obstacle."""

        def attempt(link: Link) -> tuple[Result, str]:
            probed = probe(link)
            return probed, probe_error(probed) or ("" if self.back_in_service(probed) else obstacle(probed))

        probed = self.ops.until(attempt, timeout)
        require(probe_error(probed) or self.back_in_service(probed) or obstacle(probed))
        return probed

    # The change

    def begin(self, subjects: list[str]) -> None:
        """Record that the host may not return unverified. An earlier run's record has the symptoms from before it."""
        earlier = self.facts.get("unverified") or {}
        record = Unverified(
            playbook=self.options.playbook,
            boot_id=earlier["boot_id"] if earlier else self.facts["boot_id"],
            subjects=sorted({*subjects, *self.earlier_subjects()}),
            known=self.known_symptoms(),
        )
        result = self.ops.module("_maintenance", unverified=record)
        require(problem_of(result), REFUSED, "Cannot record the work on the host: ")

    def earlier_subjects(self) -> list[str]:
        """Return the units or GPUs for which an earlier run of this playbook began its work."""
        earlier = self.facts.get("unverified") or {}
        return list(earlier["subjects"]) if earlier.get("playbook") == self.options.playbook else []

    def known_symptoms(self) -> list[str]:
        """Return the names of the symptoms that the host had before the work began."""
        return list((self.facts.get("unverified") or {}).get("known", symptoms(self.facts)))

    def reboot(self, before: Result) -> None:
        """Reboot the host. `before` is the probe of the guard."""
        facts, timeout = facts_of(before), self.options.reboot_timeout
        reasons = ", ".join(facts["reboot_reasons"] or facts["rebooted_for"] or ())
        self.ops.say(f"Rebooting for {reasons}")
        require(problem_of(self.ops.once(lambda link: link.reboot(f"Rebooted for {reasons}", timeout))))
        after = self.ops.once(probe)
        require(problem_of(after), prefix="Cannot probe the host after the reboot: ")
        if facts_of(after)["boot_id"] in ("", None, facts["boot_id"]):
            raise Stop(f"The host did not reboot: its boot ID is still {facts['boot_id']}. Check its console.")

    def verify_gpus(self, is_drained: bool) -> None:
        """Test all GPUs of a drained host, or the idle ones of a host in service, and run the user's tasks."""
        given = dict(self.options.verify)
        if not is_drained:
            given.update(dcgm_level=0, fail_on="never" if given.get("fail_on") == "never" else "failed")

        def attempt(link: Link) -> tuple[Result, str]:
            result = link.module("gpu_verify", given)
            return result, result["summary"] if result.get("state") == "untested" else ""

        if self.options.verify_gpus:
            self.ops.say("Testing the GPUs")
            result = self.ops.until(attempt, VALIDATOR_SECONDS if is_drained and self.has_node else 0)
            for check in result.get("checks", ()):
                if check["status"] == "warning":
                    self.ops.say(f"Warning from the check {check['check']}: {check['message']}")
            require(problem_of(rename_options(result, VERIFY_VARIABLES)))
        self.user_tasks("verification", self.options.verify_tasks)

    def await_devices(self, is_strict_on: Callable[[str], bool] = lambda _name: False) -> None:
        """Raise Stop unless the host has no new health finding, and its schedulers can use their GPUs again."""
        known = {name for name in self.known_symptoms() if not is_strict_on(name)}

        def new_symptoms(probed: Result) -> list[str]:
            found = symptoms(facts_of(probed)) if facts_of(probed) else {"": probe_error(probed)}
            return [text for name, text in found.items() if name not in known]

        def attempt(link: Link) -> tuple[Result, str]:
            probed = probe(link, health=True)
            findings = {finding["message"] for finding in facts_of(probed).get("findings") or ()}
            texts = new_symptoms(probed)
            return probed, "" if findings.intersection(texts) else sentences(*texts)  # no wait cures a finding

        probed = self.ops.until(attempt, self.options.ready_timeout)
        require(sentences(*new_symptoms(probed)), prefix="The GPUs are not usable: ")
        self.condition = condition(facts_of(probed))

    def user_tasks(self, kind: str, file: str) -> None:
        """Run one of the user's task files."""
        if file:
            self.ops.say(f"Running your {kind} tasks")
            require(self.ops.tasks(file))

    # Back into service

    def resume(self, runs_tasks: bool = True) -> None:
        """Undo the drain, and wait until the schedulers have the host again."""
        self.user_tasks("resume", self.options.resume_tasks if runs_tasks else "")
        node = self._settle("kube_node", "schedulable") if self.has_node else {}
        slurm = self._settle("slurm_node", "resumed") if self.drains_slurm else {}
        self.rejected_pods["after"] = node.get("rejected_pods") or []
        self.stays_out = bool(node.get("cordoned_by") or slurm.get("drained_by"))
        require(sentences(problem_of(node), problem_of(slurm)), prefix="The Node is not back in service: ")
        cleared = self.ops.module("_maintenance", unverified={})
        require(problem_of(cleared), prefix="Cannot record the host's return to service: ")
        if self.condition:
            names = (("Node", node), ("Slurm node", slurm))
            ready = [f"{kind} {result['node']}" for kind, result in names if result.get("node")]
            self.condition = {**self.condition, "ready": list({*self.condition["ready"], *ready})}

    def _settle(self, module: str, state: str) -> Result:
        def attempt(link: Link) -> tuple[Result, str]:
            result = link.module(module, {"state": state})
            return result, problem_of(result)

        self.ops.say("Uncordoning the Node" if module == "kube_node" else "Resuming the Slurm node")
        return self.ops.until(attempt, self.options.ready_timeout)

    def release(self, outcome: Outcome, runs_tasks: bool = True) -> Outcome:
        """Return an unchanged host to service, and its outcome with the result of that."""
        try:
            self.resume(runs_tasks)
        except Stop as stop:
            return Outcome(REFUSED, sentences(outcome.reason, stop.reason), True)
        return outcome._replace(is_unavailable=self.stays_out)


def _for(names: list[str], noun: str) -> str:
    return f"{noun}{'s' * (len(names) > 1)} {first_names(names)}" if names else ""


def _jobs(result: Result) -> list[str]:
    return ["(the pods cannot be listed)"] if result.get("jobs") is None else list(result["jobs"])

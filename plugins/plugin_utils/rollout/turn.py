# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host's part of a run, from its wait for a place in the budget to its outcome, and its visits to other hosts."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any, NamedTuple

from ..roles.failure import wants_brief_failure
from ..sentences import sentences
from .assessment import judge_pass
from .entry import Entry, state_of, to_entry
from .facts import parse_facts
from .ledger import Ledger
from .messages import IN_SUMMARY, INCLUDE_IT
from .operations import Link, Operations, Paused, Result, problem_of
from .options import Options
from .plan import Plan
from .planning import describe_other_run
from .reboot import Reboot
from .reset import Reset
from .rollout import AFTER_FAILURE, Rollout
from .schedule import Admission, Pool
from .summary import DROPPED
from .verification import failed_since, unverified_again
from .waves import DONE, FAILED, LEFT_OUT, PARTIAL, REFUSED, STUCK, UNCORDON, WAITING, Outcome

SEQUENCES = {"rollout": Rollout, "reboot": Reboot, "reset": Reset}
POLL_SECONDS = 0.25
ROLL_CALL_SECONDS = 15  # doubles with each call
LOCKSTEP_SECONDS = 2  # for an earlier host's worker to start
RECHECK_SECONDS = 10  # for which a changed host must look failed
ENDINGS = {
    DONE: "Done",
    FAILED: "Failed",
    REFUSED: "Failed",
    STUCK: "Failed",
    LEFT_OUT: "Skipped",
    PARTIAL: "Unfinished",
    WAITING: "Waiting",
}


class Next(NamedTuple):
    """What the playbook does before it calls the action again: run a task file, or the action on other hosts."""

    file: str = ""
    visits: tuple[str, ...] = ()
    is_over: bool = False


def entry_of(ledger: Ledger, host: str) -> Entry:
    """Return a host's entry from the planning."""
    return to_entry(ledger.read("entry", host))


def has_work(ledger: Ledger, host: str) -> bool:
    """Return whether a host's action has anything left to do. A stopped pool's other hosts end without a task."""
    if host not in ledger.plan().turns:
        return False
    pool, progress = ledger.pool(entry_of(ledger, host).state.pool), ledger.read("progress", host)
    if progress is not None:
        return not progress.get("is_over")
    return not pool.stopped or (
        not pool.is_displaced and (host in pool.cordoned or pool.admit(host, 0).verdict == "go")
    )


class Turn:
    """Runs a host's turn as far as it gets without the playbook. `keep_lease` keeps the lease until the turn's end."""

    def __init__(self, ledger: Ledger, link: Link, host: str, options: Options, keep_lease: Callable[[], None]) -> None:
        self.ledger, self.link, self.host, self.options, self.keep_lease = ledger, link, host, options, keep_lease
        self.pool = entry_of(ledger, host).state.pool
        self.progress: dict[str, Any] = ledger.read("progress", host) or {"journal": [], "calls": 0}

    def advance(self, task_error: str, in_play: Collection[str]) -> Next:
        """Go on after the user's tasks, whose error this is. `in_play` are the hosts that Ansible has not dropped."""
        with self.ledger.editing(self.pool) as pool:
            pool.present.append(self.host)
            for host in pool.awaited_elsewhere(self.host):
                if host not in in_play and (host in pool.active or not pool.stopped):
                    pool.end(host, Outcome(FAILED, DROPPED, True), self.link.clock())
        if self.progress.pop("is_paused", False):
            self.progress["journal"].append(task_error)
        try:
            step = self._advance()
        finally:
            with self.ledger.editing(self.pool) as pool:
                pool.present.remove(self.host)
        self.ledger.write("progress", self.host, {**self.progress, "is_over": step.is_over})
        return step

    def _advance(self) -> Next:
        if "turn" not in self.progress:
            admission = self._wait()
            if admission.verdict in ("wait", "probe"):
                return Next(visits=admission.hosts)
            pool = self.ledger.pool(self.pool)
            if self.host in pool.outcomes:  # it has failed since an earlier run changed it
                return Next(is_over=True)
            if admission.verdict == "leave" and (pool.is_displaced or self.host not in pool.cordoned):
                return self._end(Outcome(LEFT_OUT, admission.text, self.host in pool.unavailable), prints=False)
            if admission.verdict == "leave":
                self.progress.update(turn=UNCORDON, left=admission.text)
            else:
                self.progress.update(turn=pool.turns[self.host], left="")
            if self.host not in pool.anchors:
                self.keep_lease()
        sequence = SEQUENCES[self.options.playbook](Operations(self.link, self.progress["journal"]), self.options)
        try:
            outcome = sequence.run(self.progress["turn"])
        except Paused as paused:
            self.progress["is_paused"] = True
            return Next(file=paused.file)
        self.progress.update(journal=[], condition=sequence.condition)
        if self.progress["left"] and outcome.state == DONE:
            outcome = outcome._replace(state=LEFT_OUT, reason=self.progress["left"])
        return self._end(outcome)

    def _wait(self) -> Admission:
        """Wait for a verdict. Ansible tells a task only at its start which hosts it has dropped, so return with "wait"
        if an awaited host does not return to its action for long.
        """
        since, line = self.link.clock(), ""
        is_lockstep = self.ledger.plan().is_lockstep  # then the others cannot go on before this returns
        patience = LOCKSTEP_SECONDS if is_lockstep else ROLL_CALL_SECONDS << self.progress["calls"]
        while True:
            with self.ledger.editing(self.pool) as pool:
                admission = pool.admit(self.host, self.link.clock())
                if admission.text != line and admission.verdict != "leave" and admission.text:
                    self.link.say(admission.text)
                line = admission.text
                if admission.verdict != "wait":
                    return admission
                waiting = (host for host in pool.turns if host in pool.present and host not in pool.active)
                is_first = next(waiting) == self.host
                if not ((is_first or is_lockstep) and pool.awaited_elsewhere(self.host)):
                    since = self.link.clock()
            if self.link.clock() - since >= patience:
                self.progress["calls"] += 1
                return admission
            self.link.sleep(POLL_SECONDS)

    def _end(self, outcome: Outcome, prints: bool = True) -> Next:
        self.ledger.write("progress", self.host, self.progress)  # before the next wave reads it
        with self.ledger.editing(self.pool) as pool:
            if prints:
                self.link.say(_describe_outcome(outcome))
            pool.end(self.host, outcome, self.link.clock())
            if self.host not in pool.anchors:
                self.ledger.write("dismissed", self.host, True)
        return Next(is_over=True)


def _describe_outcome(outcome: Outcome) -> str:
    if outcome.state == DONE and not outcome.is_unavailable:
        return "Back in service"
    if ENDINGS[outcome.state] == ENDINGS[FAILED] and wants_brief_failure():
        return f"Failed. {IN_SUMMARY}"
    if details := sentences(outcome.reason, outcome.remains):
        return f"{ENDINGS[outcome.state]}: {details}"
    return ENDINGS[outcome.state]


def take_lease(ledger: Ledger, link: Link, host: str) -> bool:
    """Take a pool's lease on one of its anchors, and return whether that has to be kept."""
    name = entry_of(ledger, host).state.pool
    if ledger.pool(name).is_displaced:
        return False
    result = link.module("_maintenance", {"lease": "hold"})
    with ledger.editing(name) as pool:
        if other := result.get("other_run"):
            pool.is_displaced, pool.culprit, pool.stopped = True, host, describe_other_run(name, other["holder"])
        elif problem_of(result) and host == pool.anchors[-1]:  # the other anchor may be outside the run
            pool.stop(host, f"Cannot take the pool's lease: {problem_of(result)}")
            pool.is_displaced = True
        elif problem_of(result):  # it keeps a lease in its turn, like any other host
            pool.anchors.remove(host)
    return not (result.get("other_run") or problem_of(result))


def supersede(ledger: Ledger, link: Link, host: str) -> None:
    """Disarm the omitted units, and pass the settings that need no step. A failure stops the pool, so marks stay."""
    entry = entry_of(ledger, host)
    only = list(entry.superseded)
    problem = ""
    if entry.omitted:
        problem = problem_of(link.module("_maintenance", {"omitted": list(entry.omitted)}))
    if only and not problem:
        result: Any = link.section({"only": only, "max_disruption": "none"})
        problem = judge_pass(result, only).problem
    if problem:
        with ledger.editing(entry.state.pool) as pool:
            pool.stop(host, f"Cannot replace the host's earlier settings: {problem}")


def mark(ledger: Ledger, link: Link, host: str) -> None:
    """Have converge hold the change back on a host that is due, or on one outside the run, whose section is unknown."""
    entry = entry_of(ledger, host)
    if ledger.pool(entry.state.pool).is_displaced:
        return
    result = _plan_change(ledger, link, entry)
    with ledger.editing(entry.state.pool) as pool:
        if "rollout" in result and result["rollout"].get("phase", "") != entry.phase:
            pool.stop(host, "Another run has changed the host since this one probed it. Run again.")
        elif "rollout" not in result and host in pool.turns:
            pool.stop(host, f"Cannot mark the host: {problem_of(result)}")


def _plan_change(ledger: Ledger, link: Link, entry: Entry) -> Result:
    """Write a host's mark. One without a change in this run takes that of its pool."""
    marked = ledger.pool(entry.state.pool).marked
    model = entry if entry.marks or not marked else entry_of(ledger, marked[0])
    given = {"units": model.marks, "reason": model.change, "run": ledger.plan().lease["run"]}
    return link.module("rollout_state", {"state": "planned", "variables": list(model.variables), **given})


def visit(ledger: Ledger, link: Link, host: str) -> None:
    """Probe a changed host before the next wave, and take it out of service if it has failed and is in the run."""
    entry = entry_of(ledger, host)
    before = (ledger.read("progress", host) or {}).get("condition") or entry.returned
    options, ops = Options(**entry.schedulers), Operations(link, [])

    def attempt(_link: Link) -> tuple[Any, str]:
        probed = link.module("_maintenance", {"probe": True, "health": True})
        return probed, failed_since(parse_facts(probed), before, options)

    facts = parse_facts(ops.until(attempt, RECHECK_SECONDS))
    failure = failed_since(facts, before, options)
    with ledger.editing(entry.state.pool) as pool:
        if not failure:
            _count(pool, host, state_of(host, facts, {}, True, options).unavailable)
            return
        reason = f"The host has failed since its change: {failure}"
        if not entry.state.is_target:
            pool.stop(host, f"{reason} {INCLUDE_IT}")
            return
        remains = "It has the change, and " + ("is kept out of service." if facts.is_probed else "does not answer.")
        next_run = AFTER_FAILURE if options.playbook == "rollout" else None
        pool.end(host, Outcome(FAILED, reason, True, remains=remains, next_run=next_run), link.clock())
    link.say(_describe_outcome(Outcome(FAILED, reason)))
    link.module("_maintenance", {"unverified": unverified_again(before, options.playbook, entry.marks)})
    if options.playbook == "rollout":
        link.module("rollout_state", {"state": "failed", "reason": reason})
        _plan_change(ledger, link, entry)
    if options.kubernetes != "ignore":
        link.module("kube_node", {"state": "cordoned"})
    if options.slurm:
        link.module("slurm_node", {"state": "draining"})


def _count(pool: Pool, host: str, why_unavailable: str) -> None:
    pool.unavailable.pop(host, None)
    if why_unavailable:
        pool.unavailable[host] = why_unavailable


def needs_unmarking(plan: Plan, pool: Pool, entry: Entry, failed: Collection[str]) -> bool:
    """Return whether a host keeps a mark although its pool has no failed or unfinished rollout."""
    host, passed = entry.state.host, pool.passed()
    draining = pool.draining()
    if draining and entry.marks:
        return False
    begun = [name for name in pool.unfinished if name not in draining]
    is_unfinished = any(outcome is None or outcome.is_unavailable for outcome in map(pool.outcome, begun))
    is_open = pool.stopped or pool.is_displaced or plan.pools[pool.name].ended or pool.name in failed
    if plan.dry or is_open or is_unfinished or host in passed:
        return False
    if entry.is_marked:  # by an earlier run, whose canary may be the host that no longer answers
        return entry.state.is_target and bool(pool.is_whole or passed or not entry.marks)
    return host in pool.marked or host in pool.outside

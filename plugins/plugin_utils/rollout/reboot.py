# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host's reboot."""

from __future__ import annotations

from typing import Any

from ...module_utils.app.run.summary import reboot_reasons
from ..sentences import sentences
from .facts import Facts, Node
from .host_state import reboot_owners, reboot_state, recheck_before_reboot, was_emptied_by_hand
from .operations import Link, Operations, Result, Stop, problem_of, stop_if
from .options import Options
from .sequence import Sequence, Stage
from .verification import await_devices
from .waves import DONE, FAILED, LEFT_OUT, REBOOT, REFUSED, STUCK, UNCORDON, HostState, Outcome, State

UNAPPLIED = "Cannot apply the units that waited on the reboot: "


def plan_again(ops: Operations, options: Options, units: list[str]) -> Result:
    """Plan every unit of the section in the variables, or else the last applied ones.

    Those that waited for the reboot are `known`, so that one that has since left the section is planned as a removal.
    """
    given: dict[str, Any] = {"known": units}
    if not options.has_section:
        applied = ops.module("_maintenance", applied=True)
        if "applied" not in applied:
            return applied
        given["units"] = applied["applied"]
    return ops.once(lambda link: link.section(given, plan=True))


def with_repeated_reboot(ops: Operations, facts: Facts, options: Options) -> Facts:
    """With `again`, count a reboot as due if the last one was not enough. No pass may have recorded that yet."""
    if not options.again or facts.reboot_reasons or not facts.rebooted_for:
        return facts
    if not plan_again(ops, options, list(facts.rebooted_for)).get("reboot_required"):
        return facts
    return facts._replace(reboot_reasons=facts.rebooted_for)


class Reboot(Sequence):
    """Drain the host, reboot it, apply the units that waited, verify it and return it."""

    def look(self) -> Facts:
        """Return the first probe."""
        return with_repeated_reboot(self.ops, super().look(), self.options)

    def take(self, turn: str) -> Outcome:
        """Return the outcome of the turn."""
        if error := self.facts.probe_error:
            return Outcome(LEFT_OUT if turn == REBOOT else FAILED, error, True)
        self.has_node = bool(self.facts.node)  # even without a cordon, it must be ready again
        if self.facts.slurm_node and self.facts.slurm_node.drained_by == "others":
            self.drains_slurm = False
        state = reboot_state("", self.facts, {}, True, self.options.for_reboot())
        if turn != REBOOT and (state.is_due or (state.stays_unavailable and not state.was_rebooted)):
            if turn == UNCORDON:
                return self._skip(DONE, "", state)
            why = state.skip_reason or "The host needs another reboot. Run the playbook again."
            return self._skip(LEFT_OUT, why, state)
        if turn == UNCORDON and not (state.unavailable or state.was_rebooted):
            return self._skip(DONE, "", state)  # it is in service, and only the record of a cordon is left
        try:
            if turn == REBOOT:
                self._reboot()
            self.stage = Stage.CHANGING
            self._verify()
        except Stop as stop:
            if self.stage is Stage.CHANGING:
                if turn == REBOOT:  # someone may have returned it to service meanwhile
                    self.keep_out()
                return Outcome(FAILED, sentences(stop.reason, *self._kept_out(turn)), True)
            return self._skip(stop.state or LEFT_OUT, stop.reason, state)
        return self._return(turn)

    def _skip(self, ending: State, reason: str, state: HostState) -> Outcome:
        """End the turn of a host that this run has not rebooted."""
        outcome = Outcome(ending, reason, bool(state.unavailable))
        if self.stage is Stage.CHECKING and (state.stays_unavailable or not state.cordoned):
            return outcome
        if self.outage.has_unverified_boot:
            self.keep_out()
            return outcome._replace(is_unavailable=True)
        return self.release(outcome)

    def _reboot(self) -> None:
        self.check_owners(self.facts)
        self.stage = Stage.DRAINING
        self.drain()
        self.begin(list(self.facts.reboot_reasons))
        waits = self.options.drain_timeout if self.options.kubernetes == "drain" else 0
        idle = self.options.for_reboot()._replace(drain=False)  # a Kubernetes hold must have no pods by now
        facts = self.guard(lambda facts: reboot_owners(facts, idle), waits)
        self.check_owners(facts)
        self.heed_pool()
        self.stage = Stage.CHANGING
        self.reboot(facts)

    def check_owners(self, facts: Facts) -> None:
        """Raise Stop unless the host still needs its reboot, and may have it."""
        if facts.boot_id == self.facts.boot_id and facts.rebooted_for:  # see with_repeated_reboot
            facts = facts._replace(reboot_reasons=self.facts.reboot_reasons)
        reason, state = recheck_before_reboot(facts, self.options.for_reboot())
        stop_if(reason, state)
        if self.has_slurm and not (self.drains_slurm or was_emptied_by_hand(facts.slurm_node)):
            raise Stop("The Slurm node is no longer drained and empty.")

    def _verify(self) -> None:
        facts, limit = self.facts, self.options.max_disruption
        units = list({*facts.reboot_reasons, *facts.rebooted_for, *self.earlier_subjects()})
        self.ops.say("Applying the units that waited, and verifying")

        def attempt(link: Link) -> tuple[Result, str]:
            result = link.module("host_reapply", {"rebooted_for": sorted(units), "max_disruption": limit})
            return result, sentences(*result.get("not_ready") or ())

        applied = self.ops.until(attempt, self.options.ready_timeout, pause=10)
        plan = plan_again(self.ops, self.options, sorted(units))
        if "section" not in plan:
            stop_if(problem_of(plan) or "No plan.", prefix="Cannot verify the reboot: ")
        needed = [it["message"] for it in plan["section"]["conditions"] if it["type"] == "RebootRequired"]
        listed = [unit["unit"] for unit in plan["units"] if not unit.get("absent")]
        needed += reboot_reasons(unit for unit in applied.get("units") or () if unit["unit"] not in listed).values()
        stop_if(" ".join(needed), prefix="The host rebooted, but still needs a reboot: ")
        errors = [unit["msg"] for unit in plan["units"] if unit["unit"] in units and "reason" in unit]
        if not errors and plan["section"]["state"] == "FAILED":
            errors = [plan["section"]["message"]]
        stop_if(" ".join(errors), prefix="Cannot verify the reboot: ")
        stop_if(problem_of(applied) or sentences(*applied["not_ready"]), prefix=UNAPPLIED)
        self.condition = await_devices(self.ops, self.options, self.facts)
        left = f"Run converge for {', '.join(plan['unconverged'])}." if plan["unconverged"] else ""
        self.ops.say(f"No unit needs a reboot any more. {left or 'All units are converged.'}")

    def _kept_out(self, turn: str) -> list[str]:
        node = self.facts.node or Node()
        is_cordoned = self.cordons if turn == REBOOT else node.cordoned_by == "us"
        parts = (
            (f"Node {node.name} stays cordoned", is_cordoned),
            ("Its Slurm node stays drained", self.drains_slurm and turn == REBOOT),
        )
        return [f"{text} until a run verifies the host." for text, applies in parts if applies]

    def _return(self, turn: str) -> Outcome:
        outcome = self.release(Outcome(DONE))
        if outcome.state == REFUSED:
            outcome = outcome._replace(state=STUCK)
        lost = [pod for pod in self.rejected_pods["after"] if pod not in self.rejected_pods["before"]]
        if not lost or not (turn == REBOOT or self.facts.rebooted_for or self.outage.has_unverified_boot):
            return outcome
        reason = (
            f"The host rebooted, but its kubelet failed {', '.join(lost)} with UnexpectedAdmissionError, because a "
            "device plugin was not ready. Delete or recreate those pods, and set bcd_reboot_drain=true."
        )
        return outcome._replace(state=FAILED, reason=sentences(reason, outcome.reason))

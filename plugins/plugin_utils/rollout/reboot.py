# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host's reboot."""

from __future__ import annotations

from typing import Any

from ...module_utils.app.run.summary import reboot_reasons
from ..sentences import sentences
from .guards import probe_error
from .host_state import facts_of, is_unverified, reboot_owners, reboot_state, recheck_before_reboot, was_emptied_by_hand
from .operations import Link, Operations, Result, Stop, problem_of
from .options import Options
from .sequence import Sequence, Stage, require
from .waves import DONE, FAILED, LEFT_OUT, REBOOT, REFUSED, STUCK, UNCORDON, Outcome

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


def with_repeated_reboot(ops: Operations, probed: Result, options: Options) -> Result:
    """With `again`, count a reboot as due if the last one was not enough. No pass may have recorded that yet."""
    facts = facts_of(probed)
    if not options.again or facts.get("reboot_reasons") or not facts.get("rebooted_for"):
        return probed
    if not plan_again(ops, options, list(facts["rebooted_for"])).get("reboot_required"):
        return probed
    return _as_due(probed, facts["rebooted_for"])


def _as_due(probed: Result, reasons: Result) -> Result:
    return {"ansible_facts": {"bcd": {**facts_of(probed), "reboot_reasons": reasons}}}


class Reboot(Sequence):
    """Drain the host, reboot it, apply the units that waited, verify it and return it."""

    def look(self) -> Result:
        """Return the first probe."""
        return with_repeated_reboot(self.ops, super().look(), self.options)

    def take(self, turn: str) -> Outcome:
        """Return the outcome of the turn."""
        if error := probe_error(self.first):
            return Outcome(LEFT_OUT if turn == REBOOT else FAILED, error, True)
        self.has_node = bool(self.facts.get("node"))  # even without a cordon, it must be ready again
        self.drains_slurm = self.has_slurm and self.facts["slurm_node"]["drained_by"] != "others"
        state = reboot_state("", self.first, {}, True, self.options.for_reboot())
        try:
            if turn == REBOOT:
                self._reboot()
            elif state.is_due or (state.stays_unavailable and not state.was_rebooted):
                why = state.skip_reason or "The host needs another reboot. Run the playbook again."
                raise Stop("", DONE) if turn == UNCORDON else Stop(why)
            elif turn == UNCORDON and not (state.unavailable or state.was_rebooted):
                raise Stop("", DONE)  # it is in service, and only the record of a cordon is left
            self.stage = Stage.CHANGING
            self._verify()
        except Stop as stop:
            if self.stage is Stage.CHANGING:
                if turn == REBOOT:  # someone may have returned it to service meanwhile
                    self.keep_out()
                return Outcome(FAILED, sentences(stop.reason, *self._kept_out(turn)), True)
            outcome = Outcome(stop.state or LEFT_OUT, stop.reason, bool(state.unavailable))
            if self.stage is Stage.CHECKING and (state.stays_unavailable or not state.cordoned):
                return outcome
            if is_unverified(self.facts):
                self.keep_out()
                return outcome._replace(is_unavailable=True)
            return self.release(outcome)
        return self._return(turn)

    def _reboot(self) -> None:
        self.check_owners(self.first)
        self.stage = Stage.DRAINING
        self.drain()
        self.begin(list(self.facts["reboot_reasons"]))
        waits = self.options.drain_timeout if self.options.kubernetes == "drain" else 0
        idle = self.options.for_reboot()._replace(drain=False)  # a Kubernetes hold must have no pods by now
        probed = self.guard(lambda probed: reboot_owners(facts_of(probed), idle), waits)
        self.check_owners(probed)
        self.heed_pool()
        self.stage = Stage.CHANGING
        self.reboot(probed)

    def check_owners(self, probed: Result) -> None:
        """Raise Stop unless the host still needs its reboot, and may have it."""
        facts = facts_of(probed)
        if facts.get("boot_id") == self.facts["boot_id"] and facts.get("rebooted_for"):  # see with_repeated_reboot
            probed = _as_due(probed, self.facts["reboot_reasons"])
        recheck = recheck_before_reboot(probed, self.options.for_reboot())
        require(recheck["reason"], recheck["state"])
        if self.has_slurm and not (self.drains_slurm or was_emptied_by_hand(facts.get("slurm_node") or {})):
            raise Stop("The Slurm node is no longer drained and empty.")

    def _verify(self) -> None:
        facts, limit = self.facts, self.options.max_disruption
        units = list({*(facts["reboot_reasons"] or ()), *(facts["rebooted_for"] or ()), *self.earlier_subjects()})
        self.ops.say("Applying the units that waited, and verifying")

        def attempt(link: Link) -> tuple[Result, str]:
            result = link.module("host_reapply", {"rebooted_for": sorted(units), "max_disruption": limit})
            return result, sentences(*result.get("not_ready") or ())

        applied = self.ops.until(attempt, self.options.ready_timeout, pause=10)
        plan = plan_again(self.ops, self.options, sorted(units))
        require("" if "section" in plan else problem_of(plan) or "No plan.", prefix="Cannot verify the reboot: ")
        needed = [it["message"] for it in plan["section"]["conditions"] if it["type"] == "RebootRequired"]
        listed = [unit["unit"] for unit in plan["units"] if not unit.get("absent")]
        needed += reboot_reasons(unit for unit in applied.get("units") or () if unit["unit"] not in listed).values()
        require(" ".join(needed), prefix="The host rebooted, but still needs a reboot: ")
        errors = [unit["msg"] for unit in plan["units"] if unit["unit"] in units and "reason" in unit]
        errors = errors or [plan["section"]["message"]] * (plan["section"]["state"] == "FAILED")
        require(" ".join(errors), prefix="Cannot verify the reboot: ")
        require(problem_of(applied) or sentences(*applied["not_ready"]), prefix=UNAPPLIED)
        self.await_devices()
        left = f"Run converge for {', '.join(plan['unconverged'])}." if plan["unconverged"] else ""
        self.ops.say(f"No unit needs a reboot any more. {left or 'All units are converged.'}")

    def _kept_out(self, turn: str) -> list[str]:
        node = self.facts.get("node") or {}
        is_cordoned = self.cordons if turn == REBOOT else node.get("cordoned_by") == "us"
        parts = (
            (f"Node {node.get('name')} stays cordoned", is_cordoned),
            ("Its Slurm node stays drained", self.drains_slurm and turn == REBOOT),
        )
        return [f"{text} until a run verifies the host." for text, applies in parts if applies]

    def _return(self, turn: str) -> Outcome:
        outcome = self.release(Outcome(DONE))
        if outcome.state == REFUSED:
            outcome = outcome._replace(state=STUCK)
        lost = [pod for pod in self.rejected_pods["after"] if pod not in self.rejected_pods["before"]]
        if not lost or not (turn == REBOOT or self.facts["rebooted_for"] or is_unverified(self.facts)):
            return outcome
        reason = (
            f"The host rebooted, but its kubelet failed {', '.join(lost)} with UnexpectedAdmissionError, because a "
            "device plugin was not ready. Delete or recreate those pods, and set bcd_reboot_drain=true."
        )
        return outcome._replace(state=FAILED, reason=sentences(reason, outcome.reason))

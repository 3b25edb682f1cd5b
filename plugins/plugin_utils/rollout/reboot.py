# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host's reboot."""

from __future__ import annotations

from typing import Any

from ...module_utils.app.run.summary import reboot_reasons
from ...module_utils.engine.unit_names import NVIDIA_DRIVER
from ...module_utils.system.boot.reboot_causes import KERNEL
from ...module_utils.system.maintenance_state import (
    AGAIN,
    IF_NEEDED,
    RESET,
    RETRY,
    ROLLOUT,
    Event,
    Need,
    NextRun,
    Place,
)
from ...module_utils.system.patch_record import PATCHED, PATCHING, PatchRecord
from ...module_utils.system.rollout_record import ROLLED_BACK
from ..sentences import sentences
from . import patch
from .assessment import is_disruptive
from .clients import without_paused
from .facts import Facts, Node
from .holds import kept_devices
from .host_state import (
    has_unverified_boot,
    new_kernel_reason,
    reboot_owners,
    recheck_before_reboot,
    was_emptied_by_hand,
)
from .messages import describe_reboot, describe_work
from .operations import Operations, Result, Stop, problem_of, stop_if
from .options import Options
from .preview import Lines, job_lines, second_reboot_lines, workload_lines
from .probes import read_facts, require_lease
from .restore import awaited_units, following_lines, following_units, restore_lines, restore_units
from .sequence import Sequence, StaysSick
from .takeover import awaits_cure
from .tenants import with_servers_paused
from .verification import record_baseline
from .waves import DONE, FAILED, LEFT_OUT, REBOOT, REFUSED, STUCK, UNCORDON, HostState, Outcome, State

STILL_DUE = "The host rebooted, but still needs a reboot: "
UNVERIFIED = "Cannot verify the reboot: "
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


def with_due_reboots(ops: Operations, facts: Facts, options: Options) -> Facts:
    """Add the reboots that no pass has recorded: a requested one, and with `again` one that was not enough."""
    facts = facts._replace(request_reason=patch.request_reason(facts, options))
    if not options.again or facts.reboot_reasons or not facts.rebooted_for:
        return facts
    if not plan_again(ops, options, list(facts.rebooted_for)).get("reboot_required"):
        return facts
    return facts._replace(reboot_reasons=facts.rebooted_for)


def pauses_clients(facts: Facts, options: Options) -> bool:
    """A unit's reboot alone ends the clients anyway, and may leave pods that need their device plugin."""
    return bool(facts.request_reason or options.pauses_workloads or kept_devices(facts))


def describe_turn(facts: Facts, options: Options, is_due: bool) -> Lines:
    """Return the host's lines in the plan, with their labels."""
    facts, options = with_servers_paused(facts, options)
    label = "Patch and reboot" if patch.runs_patch(facts, options) else "Reboot"
    lines = [(label if is_due else "", describe_reboot(facts))]
    pauses = bool(patch.open_record(facts)) or pauses_clients(facts, options)
    if is_due:
        lines += second_reboot_lines(following_units(facts))
        waits = patch.spares_workloads(facts, options)
        if waits:
            lines += job_lines(facts, options)
        lines += workload_lines(facts, options, pauses=pauses, reboots=True, waits=waits)
    elif has_unverified_boot(facts):
        lines += workload_lines(facts, options, pauses=pauses, reboots=False)
    work = describe_work(facts._replace(tenants=without_paused(facts.tenants, facts)))
    if work and is_due and not patch.spares_workloads(facts, options):
        lines.append(("", work))
    if options.update_driver and facts.request_reason and NVIDIA_DRIVER in facts.applied:
        lines.append(("Update", f"{NVIDIA_DRIVER}, within its settings."))
    if options.update_system and facts.request_reason:
        lines.append(("Update the system", "every package that is not locked."))
    others = set(facts.applied).difference(awaited_units(facts), following_units(facts))
    return (*lines, *following_lines(facts), *restore_lines(others))


def _needs_no_reboot(unit: Result) -> bool:
    """Return whether a pass has converged the unit, or has only held its newer settings back for a rollout."""
    waits = unit.get("pending") or ()
    return unit.get("state") == "converged" or (bool(waits) and all(wait["reason"] == "HeldBack" for wait in waits))


def _reboots_still_needed(plan: Result, applied: Result, applied_units: list[str]) -> str:
    """Return the reasons for a reboot in the plan, and in the pass for the units that the plan lacks, or ""."""
    # The reboot that a plan predicts for a setting which was never applied is not this one.
    converged = {unit["unit"] for unit in applied.get("units") or () if _needs_no_reboot(unit)}
    settled = [unit for unit in plan["units"] if unit["unit"] in set(applied_units) - converged or not unit["steps"]]
    listed = [unit["unit"] for unit in plan["units"] if not unit.get("absent")]
    unlisted = [unit for unit in applied.get("units") or () if unit["unit"] not in listed]
    return " ".join((*reboot_reasons(settled).values(), *reboot_reasons(unlisted).values()))


def _plan_errors(plan: Result, units: list[str]) -> str:
    """Return why the plan does not show whether these units have converged, or ""."""
    errors = [unit["msg"] for unit in plan["units"] if unit["unit"] in units and "reason" in unit]
    if units and not errors and plan["section"]["state"] == "FAILED":
        errors = [plan["section"]["message"]]
    return " ".join(errors)


class Reboot(Sequence):
    """Drain the host, patch it on request, reboot it, apply the units that waited, verify it and return it."""

    record: PatchRecord | None = None  # of the request in progress

    def probe_first(self) -> Facts:
        """Return the first probe."""
        facts = super().probe_first()
        self.options = patch.without_new_patch(facts, self.options)
        return with_due_reboots(self.ops, facts, self.options)

    def take(self, turn: str) -> Outcome:
        """Return the outcome of the turn."""
        if error := self.facts.probe_error:
            return Outcome(LEFT_OUT if turn == REBOOT else FAILED, error, True)
        self.has_node = bool(self.facts.node)  # even without a cordon, it must be ready again
        if self.facts.slurm_node and self.facts.slurm_node.drained_by == "others":
            self.drains_slurm = False
        self.facts, self.options = with_servers_paused(self.facts, self.options)
        self.record = patch.open_record(self.facts)
        state = patch.patch_state("", self.facts, {}, True, self.options)
        if turn != REBOOT and (state.is_due or (state.stays_unavailable and not state.was_rebooted)):
            if turn == UNCORDON:
                return self._skip(DONE, "", state)
            why = state.skip_reason or "The host needs another reboot. Run the playbook again."
            return self._skip(LEFT_OUT, why, state)
        if turn == UNCORDON and not (state.unavailable or state.was_rebooted):
            return self._skip(DONE, "", state)  # it is in service, and only the record of a cordon is left
        if turn == UNCORDON and self.facts.maintenance.waiting and not state.was_rebooted:
            return self._skip(DONE, "", state)
        return self._reboot_and_verify(turn, state)

    def _reboot_and_verify(self, turn: str, state: HostState) -> Outcome:
        try:
            if turn == REBOOT:
                self._reboot(state)
            self.move(Event.VERIFY)
            earlier = self.facts.maintenance
            if awaits_cure(earlier) and earlier.begun_by != REBOOT:
                self.require_cure("reboot")
            if earlier.is_half_changed:
                return self._hand_over()
            if turn != REBOOT and has_unverified_boot(self.facts) and self._pauses():  # a busy GPU would not be tested
                self.heed_window()
                self.pause_clients()
            self._verify(turn)
            if self.record:
                self._finish_request(self.record)
        except Stop as stop:
            if self.stop_fails:
                if turn == REBOOT:  # someone may have returned it to service meanwhile
                    self.keep_out()
                elif self.facts.driver.has_mismatch:  # an update has come since the boot that was to be verified
                    self.next_run = NextRun(REBOOT, [IF_NEEDED, AGAIN])
                ending: State = REFUSED if isinstance(stop, StaysSick) else FAILED
                return Outcome(ending, sentences(stop.reason, *self._kept_out(turn)), True)
            return self._skip(stop.state or LEFT_OUT, stop.reason, state)
        return self._return(turn)

    def _hand_over(self) -> Outcome:
        outcome = self.hand_over("It was rebooted.")
        if self.record and self.record.phase == PATCHED:  # the next host must not become a second canary
            return outcome._replace(state=FAILED)
        if self.record:
            self._save(patch.finished_record(self.record))
        return outcome

    def _skip(self, ending: State, reason: str, state: HostState) -> Outcome:
        """End the turn of a host that this run has not rebooted."""
        if Need.PATCH in self.facts.maintenance.needs:  # the next host must not become a second canary
            self.keep_out()
            return Outcome(FAILED, sentences("The host's patch is unfinished.", reason), True)
        outcome = Outcome(ending, reason, bool(state.unavailable))
        if self.place is Place.PLANNED and (state.stays_unavailable or not state.cordoned):
            return outcome
        if has_unverified_boot(self.facts) or self.facts.maintenance.begun_by == RESET:
            self.keep_out()
            return outcome._replace(is_unavailable=True)
        return self.release(outcome)

    def _reboot(self, state: HostState) -> None:
        if not state.error:  # first, because only this reason has all the advice
            stop_if(state.skip_reason, REFUSED if state.is_refused else LEFT_OUT)
        self.check_owners(self.facts)
        stop_if(state.error, FAILED)
        update = self._update_driver("check")
        self._update_system("check")
        self.heed_window()
        self.move(Event.DRAIN)
        self.drain()
        self.begin(list(self.facts.reboot_reasons))
        record_baseline(self.ops, self.options, self.begun, self.facts.applied)
        if self._pauses():
            self._await_idle()
            self.pause_clients()
        if self.facts.request_reason and not self.options.has_patch:
            self._save(patch.new_record(self.facts, self.options))
        facts = self._await_idle()

        self.move(Event.CHANGE)
        if patch.runs_patch(self.facts, self.options):
            self.losses.expect(it for it in facts.work if not it.is_in_login)  # an update restarts its services
            facts = self._patch(update)
        if self.record and not facts.reboot_reasons:
            self.reboot(facts, self.record.request or "maintenance")
        else:
            self.reboot(facts)

    def _pauses(self) -> bool:
        return bool(self.record) or pauses_clients(self.facts, self.options)

    def _obstacle(self, facts: Facts) -> str:
        idle = self.options.for_reboot()._replace(drain=False)  # a Kubernetes hold must have no pods by now
        as_decided = facts._replace(request_reason=self.facts.request_reason, reboot_reasons=self.facts.reboot_reasons)
        return reboot_owners(facts, idle) or patch.workload_reason(as_decided, self.options, is_drained=True)

    def _await_idle(self) -> Facts:
        """Return a fresh probe of the drained host, or raise Stop unless its change may begin."""
        options = self.options
        is_asked = self.facts.request_reason or options.has_request or options.restart_workloads
        waits = options.kubernetes == "drain" or is_asked
        facts = self.guard(self._obstacle, self.options.drain_timeout if waits else 0)
        self.check_owners(facts)
        self.heed_pool()
        return facts

    def _patch(self, update: str) -> Facts:
        """Run the updates and the site's tasks. Return a fresh probe, or raise Stop if the host cannot reboot."""
        record = patch.new_record(self.facts, self.options)
        if self.options.has_request or self.facts.patch.phase != PATCHING:  # giving a patch up may fail too
            self._save(record)
        if update:  # first, because the old driver may not build for the kernel that the tasks install
            self.ops.say(update)
            self._update_driver("install")
        if self.options.update_system:
            self.ops.say("Updating the system")
            try:
                self.ops.say(self._update_system("install"))
            except Stop as stop:
                raise self._failed_patch(stop.reason) from None
        try:
            self.ops.user_tasks("patch", self.options.patch_tasks)
        except Stop as stop:
            raise self._failed_patch(f"Your patch tasks failed: {stop.reason}") from None

        self.pause_clients()  # an upgraded package may have started one
        facts = read_facts(self.ops, health=True)
        stop_if(facts.probe_error or patch.boot_reason(facts, self.options))
        if self.options.has_request:  # without one, the operator gives the patch up
            stop_if(new_kernel_reason(facts, self.options.for_reboot()))
        causes = patch.causes_to_remove(facts, self.options)
        self.facts = self.facts._replace(waiting_kernel=facts.waiting_kernel)
        self._save(record._replace(phase=PATCHED, boot_id=facts.boot_id, causes=causes))
        return self.guard(self._obstacle, self.options.drain_timeout)

    def _failed_patch(self, reason: str) -> Stop:
        """Return the error of a failed patch, with the damage to the next boot."""
        boot = read_facts(self.ops).next_boot
        problems = boot.menu_problems or boot.problems  # a kernel that failed to install is not in the menu yet
        return Stop(sentences(reason, *problems.values()))

    def _update_system(self, action: str) -> str:
        """Check or install the system's update if that is asked for, and describe what has changed. Raises Stop."""
        if not (self.options.update_system and self.facts.request_reason):
            return ""
        result = require_lease(self.ops.module("_maintenance", lease="hold", update_system=action))
        if problem_of(result) and action == "check" and self._is_sick() and not self.record:
            self.next_run = NextRun(REBOOT, [IF_NEEDED, "bcd_reboot_request=", "bcd_reboot_update_system=false"])
        stop_if(problem_of(result), REFUSED, "Cannot update the system: ")
        return str(result["update"])

    def _is_sick(self) -> bool:
        """Return whether the GPUs need the reboot, with or without an update."""
        causes = patch.reboot_causes(self.facts)
        return bool(self.facts.maintenance.cure) or patch.HEALTH in causes or patch.DRIVER in causes

    def _update_driver(self, action: str) -> str:
        """Check or install the driver's update if that is asked for, and describe it. Raises Stop."""
        if not (self.options.update_driver and self.facts.request_reason):
            return ""
        result = require_lease(self.ops.module("_maintenance", lease="hold", update_driver=action))
        if problem_of(result) and action == "check":
            self.next_run = self._run_before_update()
        stop_if(problem_of(result), REFUSED, "Cannot update the driver: ")
        return str(result["update"])

    def _run_before_update(self) -> NextRun | None:
        """A sick GPU must not wait for an update. Any other host first needs the driver that it has accepted."""
        if self._is_sick():
            return NextRun(REBOOT, [IF_NEEDED, "bcd_reboot_update_driver=false"])
        plan = plan_again(self.ops, self.options._replace(has_section=False), [])
        return NextRun(ROLLOUT) if NVIDIA_DRIVER in plan.get("unconverged", ()) else None

    def _waiting_kernel(self) -> str:
        if not (self.record and self.facts.waiting_kernel):
            return ""
        return patch.NO_MODULE_YET if self.options.update_driver else self.facts.waiting_kernel

    def _save(self, record: PatchRecord) -> None:
        result = self.ops.module("_maintenance", patch=record._asdict())
        stop_if(problem_of(result), REFUSED, "Cannot record the request on the host: ")
        self.record = record

    def _finish_request(self, record: PatchRecord) -> None:
        """Record the request as finished, or raise Stop if the reboot did not remove its causes."""
        if record.causes:
            facts = read_facts(self.ops, health=True)
            stop_if(facts.probe_error)
            left = {cause: text for cause, text in patch.reboot_causes(facts).items() if cause in record.causes}
            if list(left) == [patch.HEALTH]:
                self.next_run = NextRun(REBOOT, [IF_NEEDED, AGAIN])  # without that, a run only verifies
                raise StaysSick(f"The reboot did not recover the GPU: {left[patch.HEALTH]}")
            if KERNEL in left:
                left[KERNEL] += " Check which boot loader and entry the host uses."
            stop_if(sentences(*left.values()), prefix=STILL_DUE)
        self._save(patch.finished_record(record))

    def check_owners(self, facts: Facts) -> None:
        """Raise Stop unless the host still needs its reboot, and may have it."""
        if facts.boot_id == self.facts.boot_id and facts.rebooted_for:  # see with_due_reboots
            facts = facts._replace(reboot_reasons=self.facts.reboot_reasons)
        facts = facts._replace(request_reason=self.facts.request_reason, findings=self.facts.findings)
        reason, state = recheck_before_reboot(facts, patch.options_before_patch(facts, self.options))
        stop_if(reason, state)
        if self.has_slurm and not (self.drains_slurm or was_emptied_by_hand(facts.slurm_node)):
            raise Stop("The Slurm node is no longer drained and empty.")

    def _verify(self, turn: str) -> None:
        units = awaited_units(self.facts)
        self.ops.say("Applying the units that waited, and verifying")
        applied = self.reapply(units)
        later = sorted(reboot_reasons(applied.get("units") or ()))
        if later and set(later).isdisjoint(units):  # they first needed the new driver, as ECC does
            if turn == REBOOT:
                self.reboot(self.guard(self._obstacle, self.options.drain_timeout), ", ".join(later))
                applied = self.reapply(units)
            else:
                self.next_run = NextRun(REBOOT, [IF_NEEDED, AGAIN])
        if not (problem_of(applied) or applied["not_ready"]):
            done = [unit["unit"] for unit in applied["units"]]
            restore_units(self.ops, self.options, [unit for unit in self.facts.applied if unit not in done])

        plan = plan_again(self.ops, self.options, units)
        if "section" not in plan:
            raise Stop(UNVERIFIED + (problem_of(plan) or "No plan."))
        stop_if(_reboots_still_needed(plan, applied, units), prefix=STILL_DUE)
        stop_if(_plan_errors(plan, units), prefix=UNVERIFIED)
        stop_if(problem_of(applied) or sentences(*applied["not_ready"]), prefix=UNAPPLIED)

        waited = []
        if units:  # a patch alone intends no loss
            waited = [unit["unit"] for unit in applied["units"]]
        self.verify(is_drained=False, units=waited)
        self.has_verified_reboot = bool(units)
        if self.remaining:
            return
        if plan["unconverged"]:
            playbook = ROLLOUT if is_disruptive(plan) or self.facts.is_marked else "converge"
            retry = [RETRY] if playbook == ROLLOUT and self.facts.rollout.phase == ROLLED_BACK else []
            self.next_run = NextRun(playbook, retry, f"Not converged: {', '.join(plan['unconverged'])}.")
            self.ops.say(f"No unit needs a reboot any more. Run {playbook} for {', '.join(plan['unconverged'])}.")
        else:
            self.ops.say("No unit needs a reboot any more. All units are converged.")

    def _kept_out(self, turn: str) -> list[str]:
        node = self.facts.node or Node()
        is_cordoned = self.cordons if turn == REBOOT else node.cordoned_by == "us"
        parts = (
            (f"Node {node.name} stays cordoned", is_cordoned),
            ("Its Slurm node stays drained", self.drains_slurm and turn == REBOOT),
        )
        return [f"{text} until a run verifies the host." for text, applies in parts if applies]

    def _return(self, turn: str) -> Outcome:
        outcome = self.release(Outcome(DONE, waiting_kernel=self._waiting_kernel(), next_run=self.next_run))
        if outcome.state == REFUSED:  # an update that breaks the kubelet would break the next host's too
            outcome = outcome._replace(state=FAILED if self.record or self.options.has_request else STUCK)
        lost = [pod for pod in self.rejected_pods["after"] if pod not in self.rejected_pods["before"]]
        if not lost or not (turn == REBOOT or self.facts.rebooted_for or has_unverified_boot(self.facts)):
            return outcome
        reason = (
            f"The host rebooted, but its kubelet failed {', '.join(lost)} with UnexpectedAdmissionError, because a "
            "device plugin was not ready. Delete or recreate those pods, and set bcd_reboot_drain=true."
        )
        return outcome._replace(state=FAILED, reason=sentences(reason, outcome.reason))

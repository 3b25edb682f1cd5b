# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host's rollout. Its phase is recorded on the host before each stage, so that a later run can take over."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from ...module_utils.engine.results import SectionResult, UnitResult
from ...module_utils.engine.unit_names import CONTAINER_TOOLKIT, MIG_LAYOUT, NVIDIA_DRIVER, dependents_of, in_order
from ...module_utils.system import rollout_record as phases
from ...module_utils.system.maintenance_state import Event, Maintenance, Place, Records
from ...module_utils.tenants.model import Kind, describe
from ...module_utils.units.container_toolkit.settings import asks_for_cdi
from ..sentences import sentences
from .assessment import FINISH, Assessment, PassVerdict, assess, judge_pass
from .clients import without_paused
from .facts import Facts, parse_facts
from .gres import leave_for_edit, waits_for_edit
from .guards import applies_layout, lasting_use, obstacle
from .needs import Needs, left_out, read_needs, selected
from .operations import Link, Operations, Result, Stop, problem_of, stop_if
from .options import Options
from .outage import is_drained_and_empty
from .probes import probe, read_facts
from .restore import require_restorable, restore_units
from .sequence import Sequence
from .tenants import local_jobs, with_servers_paused
from .verification import record_baseline
from .waves import DONE, FAILED, LEFT_OUT, REFUSED, ROLL_BACK, UNCORDON, WAITING, Outcome, State
from .workloads import with_all_containers_paused

POSTPONED = "postponed"  # a state of rollout_state that is no phase
ROLLBACK_FAILED = " The rollback failed too: "
AFTER_FAILURE = Maintenance(Records(phase=phases.FAILED)).next_run()  # for a host that cannot be probed


def plan_and_assess(ops: Operations, facts: Facts, options: Options) -> tuple[SectionResult, Assessment]:
    """Plan the host's section, and return the plan with what follows from it."""
    plan: Any = {}
    if facts.is_probed and options.has_section:
        plan = ops.once(lambda link: link.section({} if options.only is None else {"only": options.only}, plan=True))
        plan = _with_layout_waits(ops, plan, options)
    is_refused = any(unit.get("reason") == "Refused" for unit in selected(plan, options))
    applied = ops.module("_maintenance", applied=True).get("applied") if is_refused else None
    facts, options = select_clients(facts, plan, options)
    return plan, assess(facts, plan, options, applied)


def select_clients(facts: Facts, plan: SectionResult, options: Options) -> tuple[Facts, Options]:
    """Select the clients that the options let this plan pause, beside those that the probe has selected."""
    facts, options = with_servers_paused(facts, options)
    if CONTAINER_TOOLKIT in read_needs(plan, options, facts.applied).waiting:
        return with_all_containers_paused(facts, options)
    return facts, options


def _with_layout_waits(ops: Operations, plan: SectionResult, options: Options) -> SectionResult:
    """A new driver hides the GPUs from the rest of a plan, so plan the MIG layout on the loaded one too."""
    steps = {unit["unit"]: unit["steps"] for unit in selected(plan, options)}
    is_layout_unknown = any("known_after" in step for step in steps.get(MIG_LAYOUT, ()))
    if not (is_layout_unknown and steps.get(NVIDIA_DRIVER)):
        return plan
    only = [name for name in steps if name != NVIDIA_DRIVER]
    present = ops.once(lambda link: link.section({"only": only}, plan=True))
    blocked = {unit["unit"]: unit for unit in present.get("units") or () if _is_blocked_layout(unit)}
    return {**plan, "units": [blocked.get(unit["unit"], unit) for unit in plan["units"]]}


def _is_blocked_layout(unit: UnitResult) -> bool:
    waits = any(wait["reason"] == "Busy" or wait.get("by_site") for wait in unit["pending"])
    return unit["unit"] == MIG_LAYOUT and (waits or unit.get("reason") == "Refused")


def check_driver(ops: Operations, assessment: Assessment, options: Options, check: bool) -> Result:
    """Ask the host whether a package source offers the new driver. The result has its `version`, if that is known."""
    settings = options.settings.get(NVIDIA_DRIVER)
    if not assessment.changes_driver or settings is None:
        return {}
    return ops.module("_maintenance", check, driver=settings)


def describe_change(assessment: Assessment, facts: Facts, version: str) -> str:
    """Describe what will change on a host. `version` is that of its new driver, or ""."""
    loaded = facts.driver.loaded
    if not version or version == loaded:
        begun = facts.maintenance.units if facts.maintenance.is_half_changed else []
        if unnamed := [
            unit for unit in in_order({*assessment.changing, *begun}) if f"{unit}: " not in assessment.summary
        ]:
            return f"{assessment.summary} Also changes {', '.join(unnamed)}."
        return assessment.summary
    text = f"{NVIDIA_DRIVER}: {loaded or 'none'} to {version}"
    if others := [unit for unit in assessment.changing if unit != NVIDIA_DRIVER]:
        text += f", then {', '.join(others)}"
    return f"{text}."


def source_check(assessment: Assessment, target: Result, options: Options) -> dict[str, Any]:
    """Return the options with which rollout_state checks the driver of a rollback. A signed spec names its version."""
    if assessment.checks_source and not options.signed_rollback:
        return {"check_source": True, "new_driver": target.get("version", "")}
    return {"check_source": assessment.checks_source}


def cdi_obstacle(target: Result, facts: Facts, options: Options) -> str:
    """Return why containers would not start on the new driver, or "". `target` is from `check_driver`."""
    paths = target.get("static_cdi_specs")
    units = {
        unit: settings for unit, settings in options.settings.items() if options.only is None or unit in options.only
    }
    if not paths or options.ignore_cdi_specs or asks_for_cdi(units) or target["version"] == facts.driver.loaded:
        return ""
    is_removed = options.remove_units and (options.only is None or CONTAINER_TOOLKIT in options.only)
    if target["manages_cdi_spec"] and CONTAINER_TOOLKIT not in units and not is_removed:  # it is applied again
        return ""
    if facts.driver.has_mismatch:  # the spec is outdated already, and the host needs its repair
        return ""
    return (
        f"The rollout does not regenerate {', '.join(paths)} for the new driver, so containers would get no GPU. "
        "Add container-toolkit to the section with cdi: true and cdiOnly: false, or remove a spec that is unused. If "
        "your own service regenerates it, go ahead with -e bcd_rollout_ignore_cdi_specs=true."
    )


def container_warning(facts: Facts, options: Options) -> str:
    """Return a warning of the containers that a change after a drain may cost their GPUs, or ""."""
    advice = "Restart them after the rollout."
    containers = [tenant for tenant in without_paused(facts.tenants, facts) if tenant.kind is Kind.GPU_CONTAINER]
    if options.ignore_processes and (ignored := describe(containers)):
        return sentences(f"The rollout does not wait for containers, which may lose their GPUs: {ignored}", advice)
    if facts.clients and all(it.pauses or it.job for it in facts.clients if it.containers or it.obstacle):
        return ""
    if facts.reload_harm:
        return sentences(f"Some containers outlast the drain, and {facts.reload_harm}", advice)
    return ""


class Rollout(Sequence):
    """Drain the host if the change needs it, converge, reboot, verify and return it, or keep it out or roll it back."""

    def __init__(self, operations: Operations, options: Options) -> None:
        super().__init__(operations, options)
        self.plan: SectionResult = {}
        self.is_drained = self.takes_gpus = True
        self.rolls_back = self.has_escalated = False
        self.gres_advice = ""  # the edit of slurm.conf that the changed host waits for
        self.restored: list[str] = []  # the units of the earlier section
        self.rollback_note = ""

    def take(self, turn: str) -> Outcome:
        """Return the outcome of the turn."""
        if error := self.facts.probe_error:
            return Outcome(FAILED, error, True)
        self.facts, self.options = with_servers_paused(self.facts, self.options)
        if self.options.include_drained and is_drained_and_empty(self.facts.slurm_node):
            self.drains_slurm = False
        if turn == ROLL_BACK:
            return self._roll_back_later()
        self.plan, assessment = plan_and_assess(self.ops, self.facts, self.options)
        self.facts, self.options = select_clients(self.facts, self.plan, self.options)
        if turn == UNCORDON:
            return self._skip(DONE, "", assessment)
        try:
            stop_if(assessment.reason, assessment.outcome)
            self._change(assessment)
            if self.gres_advice:
                if self.options.verify_gpus:  # so that a bad change still stops at the canary
                    self.test_gpus(is_drained=True)
                return leave_for_edit(self.ops, self.facts, self.gres_advice)
            self._finish(phases.DONE)
        except Stop as stop:
            if self.stop_fails:
                return self._fail(stop.reason)
            return self._skip(stop.state or LEFT_OUT, stop.reason, assessment)
        return Outcome(DONE, "", self.stays_out)

    def _change(self, assessment: Assessment) -> None:
        if assessment.changes_driver:
            self.heed_window()
            self.ops.once(lambda link: link.say("Downloading the driver", prints=False))
        toolkit = self.options.settings.get(CONTAINER_TOOLKIT) or {}
        if CONTAINER_TOOLKIT in assessment.changing and toolkit.get("version"):
            stop_if(problem_of(self.ops.module("_maintenance", toolkit=toolkit)), REFUSED)
        target = check_driver(self.ops, assessment, self.options, check=False)
        stop_if(problem_of(target), REFUSED)
        stop_if(cdi_obstacle(target, self.facts, self.options))
        if assessment.disturbs:
            self.heed_window()
        change = describe_change(assessment, self.facts, target.get("version", ""))
        self.ops.say(f"Changing {change}" if assessment.changing and not change.startswith(FINISH) else change)
        self.is_drained, self.takes_gpus = assessment.disturbs, assessment.takes_gpus
        # The phase draining would let a later run return the host unverified.
        phase = phases.DRAINING if assessment.disturbs and assessment.may_release else phases.APPLYING
        self._record(phase, drained=assessment.disturbs, **source_check(assessment, target, self.options))
        self.move(Event.DRAIN)
        self.begin(list(assessment.changing))
        if not assessment.disturbs:
            # A plan cannot foresee every step, so the host holds back those that would disturb it.
            record_baseline(self.ops, self.options, self.begun, self._left_out())
            self.move(Event.CHANGE)
            verdict = self._converge(settles=True)
            if not verdict.needs_drain:
                stop_if(verdict.problem, prefix="The host did not converge: ")
            else:
                self.move(Event.DRAIN)
                self.is_drained = self.takes_gpus = self.has_escalated = True
                self._record(phases.DRAINING)
                stop_if(self.window_reason())
        if self.is_drained:
            self._empty(assessment.changing)
            self._record(phases.APPLYING, drained=True)
            self.move(Event.CHANGE)
            self._apply()
            restore_units(self.ops, self.options, self._left_out())

    def _left_out(self) -> list[str]:
        return left_out(self.facts.applied, self.plan, self.options)

    def _empty(self, changing: Iterable[str] = ()) -> None:
        self.drain(heeds_pool=not self.rolls_back)
        if not self.rolls_back:
            baseline = record_baseline(self.ops, self.options, self.begun, self._left_out())
            if self.facts.rollout.phase not in phases.MID_CHANGE:
                require_restorable(baseline, dependents_of(changing, self._left_out()))
        self.guard(self._obstacle, self.options.drain_timeout)
        self.heed_pool(not self.rolls_back)
        self.pause_clients()
        if self.must_restore:  # a pause can take minutes
            self.guard(self._obstacle, self.options.drain_timeout)

    def _obstacle(self, facts: Facts) -> str:
        # The blocker of a unit that never ran must not prevent the rollback of the others.
        plan = None if self.rolls_back else self.plan
        return obstacle(facts, self._guard_options(facts), False, self.facts, plan)

    def _guard_options(self, facts: Facts) -> Options:
        """Return the options, which ignore idle containers unless the pass may take their GPUs.

        The host keeps each step from them itself, so this only decides whether to begin. A rollback has no plan.
        """
        if not self.rolls_back:
            return self.options._replace(ignore_containers=not self.takes_gpus)
        driver, earlier = facts.driver, facts.rollout.driver
        keeps_driver = earlier == {"version": driver.loaded, "flavour": driver.flavour}
        return self.options._replace(ignore_containers=keeps_driver)

    def check_owners(self, facts: Facts) -> None:
        """Raise Stop for a newcomer that no drain moves, or for a job outside Kubernetes that does not end in time."""
        stop_if(lasting_use(facts, self._guard_options(facts), Needs()))
        if self._local_obstacle(facts) and not self.options.drain_tasks:
            self.guard(self._local_obstacle, self.options.drain_timeout)

    def _local_obstacle(self, facts: Facts) -> str:
        return self._obstacle(facts._replace(tenants=local_jobs(facts.tenants)))

    def _apply(self) -> None:
        self.ops.say("Restoring the earlier configuration" if self.rolls_back else "Applying the change")
        verdict = self._converge(settles=False)
        rebooted_for: set[str] = set()
        if verdict.needs_reboot:
            facts = self._guard_reboot()
            rebooted_for.update(facts.reboot_reasons)
            self.reboot(facts)
            self.ops.say("Converging after the reboot")
        elif self._has_lost_layout():
            self.reboot(self._guard_reboot(), "the MIG layout")
        elif not verdict.problem:
            return
        verdict = self._converge(settles=True)
        if verdict.needs_reboot and set(read_facts(self.ops).reboot_reasons) - rebooted_for:
            self.reboot(self._guard_reboot())  # for a unit that first needed the new driver, as ECC does
            verdict = self._converge(settles=True)
        if verdict.awaits_gres and waits_for_edit(self.options):
            self.ops.say(f"Waiting for you: {verdict.problem}")
            verdict = self._converge(settles=True, awaits_gres=True)
        if verdict.awaits_gres and not self.rolls_back:
            self.gres_advice = verdict.problem
        else:
            stop_if(verdict.problem, prefix="The host did not converge: ")

    def _guard_reboot(self) -> Facts:
        """Wait for a newcomer to leave, because the host may not work until it has rebooted."""
        return self.guard(lambda facts: obstacle(facts, self.options, True, self.facts), self.options.drain_timeout)

    def _has_lost_layout(self) -> bool:
        """Return whether a reload of the driver has destroyed MIG devices that only a boot recreates."""
        if not self.facts.mig_returns or applies_layout(self.options) or NVIDIA_DRIVER not in self.options.units:
            return False
        facts = read_facts(self.ops)
        return bool(facts.driver.loaded) and facts.mig_returns is None

    def _finish(self, phase: str) -> None:
        self.move(Event.VERIFY)
        self.verify(self.is_drained)
        self.resume(runs_tasks=self.is_drained)
        self._record(phase, condition=self.condition)  # last, so that a run that is killed before repeats the return
        self.move(Event.PASS)

    def _converge(self, settles: bool, awaits_gres: bool = False) -> PassVerdict:
        """Run a pass, forwards or back. With `settles`, repeat it while a unit is not ready, behind the guard."""
        only = None if self.rolls_back else self.options.only

        def attempt(link: Link) -> tuple[SectionResult | str, str]:
            """Return the result of the pass, or why the guard has prevented it."""
            if settles and self.is_drained:
                facts = parse_facts(probe(link))
                if error := facts.probe_error or self.back_in_service(facts):
                    is_unknown = facts.probe_error or facts.error("node") or facts.error("slurm_node")
                    return error, error if is_unknown else ""
            result: Any = self._pass(link)
            verdict = judge_pass(result, only)
            if verdict.awaits_gres and self.is_drained and not awaits_gres:
                return result, ""
            return result, verdict.problem if verdict.is_settling else ""

        result = self.ops.until(attempt, self.options.ready_timeout if settles else 0, pause=10)
        if isinstance(result, str):
            return PassVerdict(result, needs_drain=False, needs_reboot=False, is_settling=False)
        if self.rolls_back:
            self.restored += [unit["unit"] for unit in result.get("units") or ()]
        return judge_pass(result, only)

    def _pass(self, link: Link) -> Result:
        options = self.options
        if self.rolls_back:
            rollback = {
                "state": phases.ROLLING_BACK,
                **self._waivers(),
                "remove_units": options.remove_units,
                "max_disruption": options.max_disruption,
                **options.signed_rollback,
            }
            result = link.module("rollout_state", rollback)
            self.rollback_note = result.get("rollback_note", self.rollback_note)
            return result
        given: dict[str, Any] = {} if self.is_drained else {"max_disruption": "none"}
        if options.only is not None:  # with keep_units, the host itself decides under its lock what it must keep
            is_whole = not options.remove_units and {*options.only} >= {*options.units}
            given.update({"keep_units": True} if is_whole else {"only": options.only})
        return link.section(given)

    def _waivers(self) -> dict[str, bool]:
        return {"ignore_processes": self.options.ignore_processes, "ignore_slurm": not self.options.slurm}

    def _record(self, state: str, **options: Any) -> None:
        result = self.ops.module("rollout_state", state=state, **self._waivers(), **options)
        if "rollout" not in result:
            reason = f"Cannot record the rollout on the host: {problem_of(result)}"
            raise Stop(reason, REFUSED if self.place is Place.PLANNED else None)

    def _skip(self, state: State, reason: str, assessment: Assessment) -> Outcome:
        """End the turn of a host that has not been disrupted."""
        outcome = Outcome(state, reason, bool(assessment.state.unavailable) or assessment.is_broken)
        is_draining = self.place is Place.DRAINING
        ends_own_drain = is_draining and assessment.may_release
        ends_earlier_drain = not is_draining and assessment.state.cordoned and state != FAILED
        if ends_own_drain or ends_earlier_drain:
            outcome = self.release(outcome)
            if outcome.state not in (REFUSED, WAITING) or not outcome.is_unavailable:
                self.ops.module("rollout_state", state=POSTPONED)
        elif is_draining:  # someone may have returned it to service
            self.keep_out()
            outcome = outcome._replace(is_unavailable=True)
        if self.has_escalated:
            return outcome._replace(remains="It has the part of the change that needs no drain.")
        return outcome

    def _fail(self, reason: str) -> Outcome:
        self.ops.once(lambda link: link.stop_pool(reason))
        if self._record_failure(reason) and self.options.rollback:
            if self.is_drained or not (closed := self.window_reason()):
                self.move(Event.STOP, Event.PLAN)
                return self._roll_back(reason)
            reason = sentences(reason, "The rollback needs a drain.", closed)
        return Outcome(FAILED, reason, True, remains=self._remains(), next_run=AFTER_FAILURE)

    def _record_failure(self, reason: str) -> bool:
        """Keep the host out of service, and return whether its failure could be recorded."""
        recorded = self.ops.module("rollout_state", state=phases.FAILED, reason=reason)
        self.keep_out()
        return "rollout" in recorded

    def _remains(self) -> str:
        facts = read_facts(self.ops)
        if not facts.is_probed:
            return "It may have the change, and does not answer."
        loaded, earlier = facts.driver.loaded, facts.rollout.driver or {}
        driver = ""
        if earlier and earlier["version"] != loaded:
            driver = f" Its driver is {loaded or 'not loaded'}, and was {earlier['version']}."
        if self.cordons or self.has_slurm:
            return f"It has all or part of the change, and stays out of service.{driver}"
        return f"It has all or part of the change.{driver}"

    def _roll_back_later(self) -> Outcome:
        """Roll back a host that an earlier run has failed, unless this run lacks a setting for its tenants."""
        failure = self.facts.rollout.reason.partition(ROLLBACK_FAILED)[0]
        self.rolls_back = True
        if use := lasting_use(self.facts, self._guard_options(self.facts), Needs()):
            self.keep_out()
            return Outcome(FAILED, sentences(failure, f"The rollback cannot begin: {use}"), is_unavailable=True)
        return self._roll_back(failure)

    def _roll_back(self, failure: str) -> Outcome:
        self.ops.say("Rolling back after a failure")
        self.rolls_back = self.is_drained = True
        try:
            self.move(Event.DRAIN)
            self._empty()
            self.move(Event.CHANGE)
            self._apply()
            restore_units(self.ops, self.options, self._left_out())
            self._finish(phases.ROLLED_BACK)
        except Stop as stop:
            reason = failure + ROLLBACK_FAILED + stop.reason
            self._record_failure(reason)
            return Outcome(FAILED, reason, True, remains=self._remains(), next_run=AFTER_FAILURE)
        added = [unit for unit in self.options.only or () if unit not in self.restored]
        reason = sentences(failure, "The host was rolled back and verified.", self.rollback_note)
        if added and not self.options.remove_units:
            reason += (
                f" What the rollout set with {', '.join(added)} stays in force, and bcd no longer manages it. To remove"
                " it, name that in bcd_converge_known and converge with the earlier section."
            )
        return Outcome(FAILED, reason, self.stays_out, is_rolled_back=True)

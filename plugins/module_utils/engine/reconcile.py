# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The reconcile loop, which brings one unit to its goal.

Each round probes the host, asks the unit for a plan and applies its steps in order. Rounds repeat until one has nothing
left to apply. Check mode is the same loop on a `PredictedHost`. Features extend a round through `plan.Hook`.

Step groups and barriers
    A step that fails, exceeds `max_disruption`, lacks its secret or is stopped by `Unit.guard` ends its group for the
    rest of the pass. A barrier pauses its group until the next round. A step without a group ends or pauses all groups.

The read-back check
    An exit status does not prove that a step worked; the next probe does. If a step succeeded and a later round plans
    it again, it had no effect, and its group fails with "had no effect". There are three exceptions:

    * A step with `tries` may fall short. Its result is saved for the planner, and its group ends without a failure.
    * A step may run once more after another step has undone it, as a start undoes a stop.
    * A follow-up may run again whenever it is scheduled again.

    The failure quotes what the command printed. For a try, its group's wait does, until the next boot.

    Likewise, `changed` means that a file or value reads back differently, or that a command ran and is no longer
    planned. It never means only that a step ran.

Interrupted passes
    A pass may be killed after any step. So the unit's settings are saved before its first step, each follow-up is saved
    before the step that schedules it, and a removal is saved only when it is complete. See state_files.py.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, NamedTuple

from ..errors import (
    KEY_REJECTED,
    KEY_REJECTED_FIX,
    BcdError,
    Denied,
    NotKnownYet,
    NotReady,
    Refused,
    RefusedByConfig,
    Skipped,
    StepFailed,
    join_texts,
    sentence,
)
from ..formats.command_output import describe_success, on_one_line
from ..formats.redaction import shorten_urls
from .codes import DISRUPTIONS, Disruption, StepKind
from .host import Host
from .observations import Answer, Ask, File
from .outcome import (
    Changes,
    Condition,
    Failure,
    Outcome,
    Pending,
    StepResult,
    combine_failures,
    describe_bug,
    kernel_value,
    read_back,
)
from .plan import History, Hook, Plan, Question, Unit
from .polling import poll
from .predicted_host import PredictedHost, deferred
from .secret import RunContext
from .settling import with_waits_as_warnings
from .state_files import StateFiles
from .step import Step, StepKey, unknown_step

MAX_ROUNDS = 20  # for one unit in one pass
MAX_QUESTIONS = 100  # calls of `History.ask` that one plan may need answered
POLL_SECONDS = 0.5  # between probes after a barrier
FILE_STEPS: tuple[StepKind, ...] = ("write", "remove")


class Goal(NamedTuple):
    """A unit with its desired wire settings, or with None to remove it."""

    unit: Unit
    settings: Mapping[str, Any] | None
    given: RunContext = RunContext()

    def with_hook(self, hook: Hook) -> Goal:
        """Return the goal with one more hook on its unit."""
        return self._replace(unit=self.unit.with_hook(hook))


def converge(goal: Goal, host: Host, records: StateFiles, max_disruption: Disruption = "gpu") -> Outcome:
    """Bring one unit to its goal, or predict that on a `PredictedHost`. Errors are returned in the outcome."""
    return _Pass(goal, host, records, max_disruption).outcome()


class _Pass:
    """The state of the loop for one unit. The group "" stands for the steps without a group."""

    def __init__(self, goal: Goal, host: Host, records: StateFiles, max_disruption: Disruption) -> None:
        self.goal = goal
        self.name = goal.unit.name
        self.host = host
        self.records = records
        self.max_disruption_rank = DISRUPTIONS.index(max_disruption)
        self.settings: Any = None
        self.is_new = False
        self.earlier: Mapping[str, Any] | None = None  # the last applied settings before this pass
        self.plan = Plan()
        self.answers: dict[Ask, Answer] = {}
        self.failed_attempts: set[str] = set()
        self.targets: set[str] = set()

        # The read-back check
        self.applied: set[StepKey] = set()  # in earlier rounds
        self.applied_this_round: set[StepKey] = set()
        self.repeated: set[StepKey] = set()  # steps that have used their one repeat
        self.outputs: dict[StepKey, Answer | None] = {}  # of the applied steps, with any secrets
        self.file_steps: dict[str, set[StepKey]] = {}  # by path: the writes and removals of that file
        self.scheduled_by: dict[str, set[StepKey]] = {}  # by follow-up: the steps that scheduled it
        self.completed_by: dict[str, set[StepKey]] = {}  # by follow-up: the steps that completed it

        # Step groups
        self.ended: dict[str, Failure | None] = {}  # the groups that go no further, with their failure if any
        self.declined: set[str] = set()  # the failed groups whose value the kernel rejects
        self.held_back: dict[str, Pending] = {}
        self.held_follow_ups: set[str] = set()  # the follow-ups of steps that were held back
        self.postponed: Step | None = None

        # The outcome
        self.results: list[StepResult] = []
        self.step_notes: list[str] = []
        self.warnings: list[str] = []
        self.conditions: tuple[Condition, ...] = ()
        self.changes = Changes()
        self.still_planned: tuple[Step, ...] = ()  # the last plan's steps; empty if an error left that plan outdated
        self.missing_secrets: dict[str, Pending] = {}  # by reference
        self.failure: Failure | None = None  # of the whole unit
        self.waits: tuple[Pending, ...] = ()  # of the whole unit
        self.survived_reboot = False

    # The loop

    def outcome(self) -> Outcome:
        try:
            self._loop()
            self._save_state()
        except Refused as error:
            self.failure = self._refusal(error)
        except NotReady as error:
            self.waits = (Pending("NotReady", error.message),)
        except StepFailed as error:
            self.failure = Failure("StepFailed", error.message, error.retryable)
        except OSError as error:
            self.failure = Failure(
                "StepFailed",
                f"Cannot access {error.filename or 'the host'}: {error.strerror}. Fix this before retrying.",
                True,
            )
        except Exception as error:  # noqa: BLE001 - a bug in one unit must not stop the others
            self.failure = Failure("StepFailed", self.goal.given.masked(f"{self.name}: {describe_bug(error)}"), False)
        return self._report()

    def _loop(self) -> None:
        if self.goal.settings is not None:
            self.settings = self.goal.unit.check(dict(self.goal.settings))
        if self.goal.unit.recorded:
            self.earlier = self.records.applied().get(self.name)
            self.is_new = self.earlier != self.goal.settings
        for _round in range(MAX_ROUNDS):
            self.plan = self._probe_and_plan()
            # A predicted repair ends no condition. But a service that only new settings ask for is not down.
            if self.is_new or not (self.host.predicted and self.applied):
                self.conditions = self.plan.conditions
            if not self._apply_plan(self.plan.steps):
                self.still_planned = self.plan.steps
                return
            self.applied |= self.applied_this_round
            self.applied_this_round = set()
        raise StepFailed(
            f"{self.name} did not converge after {MAX_ROUNDS} rounds. Its last steps show which setting keeps changing."
        )

    def _probe_and_plan(self) -> Plan:
        """Probe and plan. If predicted steps make the probe unknowable, keep the last plan without its steps."""
        try:
            return self._plan_with_answers(self._probe(self.host))
        except NotKnownYet as unknown:
            if self.host.predicted and self.applied:
                return self.plan._replace(steps=())
            return Plan((unknown_step(self.name, unknown.after),), conditions=self._real_conditions())

    def _real_conditions(self) -> tuple[Condition, ...]:
        """Return the conditions of an applied unit whose probe another unit's predicted steps have made unknowable."""
        if self.is_new or not isinstance(self.host, PredictedHost):
            return ()
        try:
            observed = self._probe(self.host.without_steps())
            return self._plan_with_answers(observed).conditions
        except (BcdError, NotKnownYet):
            return ()

    def _probe(self, host: Host) -> Any:
        unit = self.goal.unit
        history = self._history()
        with self._reporting_errors_to_hooks():
            settings = self.settings
            for hook in unit.hooks:
                settings = hook.before_probe(settings)
            observed = unit.probe(host, settings, history)
            for hook in unit.hooks:
                observed = hook.after_probe(self.settings, observed)
        return observed

    def _plan_with_answers(self, observed: Any) -> Plan:
        """Call the planner until all its `History.ask` queries are answered."""
        for _question in range(MAX_QUESTIONS):
            try:
                return self._final_plan(observed, self._history())
            except Question as question:
                self.answers[question.ask] = deferred(self.host.answer, question.ask)
        raise StepFailed(f"{self.name} needs more than {MAX_QUESTIONS} queries to plan one host.", retryable=False)

    def _final_plan(self, observed: Any, history: History) -> Plan:
        hooks = self.goal.unit.hooks
        with self._reporting_errors_to_hooks():
            plan = self._draft_plan(observed, history)
            if self.goal.given.is_spec:
                plan = with_waits_as_warnings(plan)
            for hook in hooks:
                plan = hook.revise_plan(plan)
            for hook in hooks:
                hook.after_plan(self.settings, observed, plan)
        return plan

    def _draft_plan(self, observed: Any, history: History) -> Plan:
        unit = self.goal.unit
        for hook in unit.hooks:
            replacement = hook.replace_plan(self.settings, observed)
            if replacement is not None:
                return replacement
        if self.goal.settings is None:
            return unit.absent(observed, history)
        return unit.plan(self.settings, observed, history)

    @contextmanager
    def _reporting_errors_to_hooks(self) -> Iterator[None]:
        try:
            yield
        except BcdError as error:
            for hook in self.goal.unit.hooks:
                hook.on_error(error)
            raise

    def _history(self) -> History:
        return self.records.history(self.name)._replace(
            answers=self.answers,
            failed=self._failed_groups(),
            declined=frozenset(self.declined),
            failed_attempts=frozenset(self.failed_attempts),
            targets=frozenset(self.targets),
            given=self.goal.given,
            is_image=self.host.is_image,
            ineffective_reboots=frozenset(self.records.ineffective_reboots()),
        )

    def _failed_groups(self) -> frozenset[str]:
        return frozenset(group for group, failure in self.ended.items() if failure is not None)

    def _apply_plan(self, steps: tuple[Step, ...]) -> bool:
        """Apply the steps of one plan, and return whether another round is needed.

        It is needed after a step was applied or a try fell short, and after a group failed, since the planner may
        react to that.
        """
        another_round = False
        failed = self._failed_groups()
        paused: set[str] = set()  # the groups that have reached a barrier
        for step in steps:
            if not step.group and paused:
                paused.add("")
            if self._is_skipped(step, paused):
                continue
            if step.kind == "later":
                self._end_as_unknown(step)
            elif step.kind == "record":
                self.host.apply(step._replace(kind="write"))
            elif step.kind == "fail":
                self._fail(step, StepFailed(step.text, retryable=step.retry))
            elif self._withhold(step):
                continue
            elif self._apply_step(step):
                another_round = True
                if step.barrier and not self.host.predicted:
                    paused.add(step.group)
                    self._settle(step)
        return another_round or ("" not in self.ended and self._failed_groups() != failed)

    # Steps that are not applied

    def _is_skipped(self, step: Step, paused: set[str]) -> bool:
        if self._is_stopped(step.group, paused) and not step.after_failure:
            return True
        return self._follows_held_back(step)

    def _withhold(self, step: Step) -> bool:
        """Leave the step out and return true if the run's options, a missing secret or a guard keep it from running."""
        if DISRUPTIONS.index(step.disruption) > self.max_disruption_rank or step.disruption == "reboot":
            self._hold_back(step)
            return True
        if step.is_shared and self.goal.given.postpones_shared:
            self.postponed = step
            self.ended[step.group] = None
            return True
        return self._wait_for_secret(step) or self._wait_for_users(step) or self._refuse_menu(step)

    def _is_stopped(self, group: str, paused: set[str]) -> bool:
        return "" in self.ended or group in self.ended or "" in paused or group in paused

    def _end_as_unknown(self, step: Step) -> None:
        result = StepResult(step.action, step.disruption, done=False, known_after=step.text)
        if result not in self.results:
            self.results.append(result)
        self.ended[step.group] = None

    def _follows_held_back(self, step: Step) -> bool:
        """Return whether the step only follows up on held-back steps, such as a start whose stop did not run."""
        completed = set(step.completes)
        return (
            bool(completed)
            and completed <= self.held_follow_ups
            and not completed & self.records.history(self.name).follow_ups
        )

    def _hold_back(self, step: Step) -> None:
        allowed = DISRUPTIONS[self.max_disruption_rank]
        message = f"A change is held back: it needs max_disruption: {step.disruption}, and this run allows {allowed}."
        self._postpone(step, Pending("HeldBack", message))

    def _wait_for_users(self, step: Step) -> bool:
        """Leave the step out and return true if the unit's guard finds work that the step would interrupt."""
        guard = self.goal.unit.guard
        reloads = (planned for planned in self.plan.steps if planned.reloads and not planned.optional)
        if step.schedules and any({*reload.completes} & {*step.schedules} for reload in reloads):
            step = step._replace(reloads=True)  # it waits with its follow-up, so that no change is left half done
        try:
            wait = guard(self.host, step) if guard and (step.interrupts or step.reloads) else None
        except NotKnownYet as unknown:
            self._end_as_unknown(unknown_step(step.action, unknown.after, group=step.group))
            return True
        if wait and not step.optional:
            self._postpone(step, wait)
        return wait is not None

    def _refuse_menu(self, step: Step) -> bool:
        """Fail the step and return true if the boot menu that it leads to has a broken default."""
        guard = self.goal.unit.menu_guard
        try:
            reason = guard(self.host) if guard and step.writes_menu else ""
        except NotKnownYet:  # an earlier step may repair the kernel
            return False
        if reason:
            self._fail(step, StepFailed(f"{self.name}: {reason}"))
        return bool(reason)

    def _postpone(self, step: Step, wait: Pending) -> None:
        self.held_follow_ups |= set(step.schedules)
        self.results.append(StepResult(step.action, step.disruption, done=False))
        self.held_back.setdefault(step.group, wait._replace(message=f"{self.name}: {wait.message}", group=step.group))
        self.ended[step.group] = None

    def _wait_for_secret(self, step: Step) -> bool:
        """End the step's group and return true if its secret is missing. Check mode continues without it."""
        if not step.secret or step.secret in self.goal.given.secrets:
            return False
        message = f"{self.name}: Step '{step.action}' needs {self.goal.given.missing(step.secret, self.host.predicted)}"
        self.missing_secrets.setdefault(step.secret, Pending("NotReady", message, step.group))
        if self.host.predicted:
            return False
        self.results.append(StepResult(step.action, step.disruption, done=False))
        self.ended[step.group] = None
        return True

    # Applying a step

    def _apply_step(self, step: Step) -> bool:
        """Apply one step unless it fails the read-back check, and return whether it calls for another round."""
        if step.key in self.applied:
            if step.kind == "run" and step.tries and not self.host.predicted:
                return self._record_failed_try(step, "")
            if not self.host.predicted and not step.tries:
                self._fail(step, self._no_effect_error(step))
            self.ended.setdefault(step.group, None)
            return False
        watched = self._watch(step)
        try:
            self._before_step(step)
            self.targets.update(step.targets)
            before = read_back(self.host, step)
            self.outputs[step.key] = self.host.apply(self.goal.given.insert_secret(step))
            self._after_step(step, before)
        except BcdError as error:
            if step.kind == "run" and step.tries and not isinstance(error, (Skipped, Denied)):
                return self._record_failed_try(step, on_one_line(error.message))
            self._fail(step, error)
            self.changes.by_failed_step |= self._watch(step) != watched
            return bool(step.watch)
        finally:
            self.answers.clear()
        return True

    def _watch(self, step: Step) -> str | None:
        """Return the output of the step's `watch` query, or None if it has none or does not answer."""
        try:
            return self.host.ask(step.watch).out if step.watch and not self.host.predicted else None
        except BcdError:
            return None

    def _record_failed_try(self, step: Step, error: str) -> bool:
        """Save the error of a run step with `tries` ("" if it had no effect), and ask for another round."""
        output = "" if error else self._quote_output(step)
        quote = f"Step '{step.action}' printed: {output}" if output else ""
        self.records.record_try(self.name, step.tries, self.goal.given.masked(error), step.group, quote)
        self.failed_attempts.add(step.tries)
        if error and not step.optional:
            self.results.append(StepResult(step.action, step.disruption, done=False))
        self.ended[step.group] = None
        return True

    def _no_effect_error(self, step: Step) -> StepFailed:
        observed = "the host did not change."
        if step.kind == "set":
            kept = kernel_value(read_back(self.host, step)) or "nothing"
            observed = f"the kernel kept {kept}. Use a value that the kernel accepts."
        if output := self._quote_output(step):
            observed += f" It printed: {output}"
        return StepFailed(f"Step '{step.action}' succeeded but had no effect: {observed}")

    def _quote_output(self, step: Step) -> str:
        """Return the end of an applied command's output as a sentence without secrets, or "" if it printed nothing."""
        answer = self.outputs.get(step.key)
        if answer is None:
            return ""
        out = self.goal.given.masked(answer.out, step.private)
        err = self.goal.given.masked(answer.err, step.private)
        output = describe_success(shorten_urls(out), shorten_urls(err))
        return sentence(output) if output else ""

    def _before_step(self, step: Step) -> None:
        """Save the state that the next pass needs if this one is killed during the step."""
        if not (self.applied or self.applied_this_round) and self.goal.settings is not None and self.goal.unit.recorded:
            self.records.apply(self.name, self.goal.settings)
        if step.schedules:
            self.records.add_follow_ups(self.name, step.schedules)
        for follow_up in step.schedules:
            self.applied -= self.completed_by.get(follow_up, set())
            if not step.tries:  # a try is tracked by its own name
                self.scheduled_by.setdefault(follow_up, set()).add(step.key)

    def _allow_repeat(self, undone: set[StepKey]) -> None:
        """Exempt steps that have just been undone from the read-back check, once per pass."""
        repeatable = undone - self.repeated
        self.applied -= repeatable
        self.applied_this_round -= repeatable
        self.repeated |= repeatable

    def _after_step(self, step: Step, before: File | None) -> None:
        """Clear the step's follow-ups, read its result back and record it."""
        self.applied_this_round.add(step.key)
        is_done = not self.host.predicted
        is_gpu_command = step.kind == "run" and step.group.startswith("GPU-")
        gpu = step.group if is_gpu_command else ""
        self.results.append(StepResult(step.action, step.disruption, is_done, resets_gpu=step.resets_gpu, gpu=gpu))
        if step.note:
            self.step_notes.append(step.note)
        if step.warning:
            self.warnings.append(step.warning)
        if step.completes:
            sharing = (unit for unit, shared in self.goal.given.postponed.items() if shared.key == step.key)
            for unit in (self.name, *sharing):
                self.records.clear_follow_ups(unit, step.completes)
        for follow_up in step.completes:
            self.completed_by.setdefault(follow_up, set()).add(step.key)
            if not self.host.predicted:
                self._allow_repeat(self.scheduled_by.get(follow_up, set()) - {step.key})
        if step.kind in FILE_STEPS:
            same_file = self.file_steps.setdefault(step.path, set())
            self._allow_repeat(same_file - {step.key})
            same_file.add(step.key)
        after = read_back(self.host, step)
        if step.tries and not self.host.predicted:
            short = step.kind == "set" and kernel_value(after) != step.text
            self.records.record_try(self.name, step.tries, kernel_value(after) if short else None, step.group)
        self.changes.add(step, before, after, self.host.predicted)

    def _settle(self, step: Step) -> None:
        """Poll for up to `step.settle` seconds until a barrier has taken effect."""
        if not step.settle:
            return
        for _waited in poll(self.host, step.settle, POLL_SECONDS):
            if self._has_settled(step):
                return
            self.answers.clear()

    def _has_settled(self, step: Step) -> bool:
        try:
            plan = self._probe_and_plan()
        except NotReady:
            return False
        waiting = any(wait.group == step.group and wait.reason == "NotReady" for wait in plan.pending)
        return not waiting and step.key not in {planned.key for planned in plan.steps}

    def _fail(self, step: Step, error: BcdError) -> None:
        self.results.append(StepResult(step.action, step.disruption, done=False))
        retryable = error.retryable if isinstance(error, StepFailed) else False
        if isinstance(error, StepFailed) and error.declined:
            self.declined.add(step.group)
        message = join_texts(error.message, *(cause for words, cause in step.causes if words in error.message))
        if KEY_REJECTED in message:  # many units load a module
            message = join_texts(message, KEY_REJECTED_FIX)
            retryable = False
        failure = Failure("StepFailed", self.goal.given.masked(message, step.private), retryable)
        earlier = self.ended.get(step.group)
        self.ended[step.group] = combine_failures([earlier, failure]) if earlier else failure

    # The outcome

    def _refusal(self, error: Refused) -> Failure:
        """Return the failure for a Refused error. It is StepFailed once a step has changed the host."""
        done = bool(self.applied or self.applied_this_round) and not self.host.predicted
        if done:
            return Failure("StepFailed", error.message, retryable=False)
        return Failure("Refused", error.message, retryable=False, by_config=isinstance(error, RefusedByConfig))

    def _save_state(self) -> None:
        """Update the state files, even if the unit needed no change.

        A removal is saved last, so that a pass that is killed earlier is repeated.
        """
        follow_ups = tuple(self.records.history(self.name).follow_ups)
        # Nothing is planned or pending, so these follow-ups ran in a pass that was killed before it could clear them.
        if follow_ups and not (self.plan.steps or self.plan.pending or self.postponed):
            self.records.clear_follow_ups(self.name, follow_ups)
        if not self.goal.unit.recorded:
            return
        if not self.postponed:
            self.records.save_reboot_waits(self.name, self.plan.pending, self.changes.changed(self.still_planned))
            self.survived_reboot = self.records.has_survived_reboot(self.name)
        is_blocked = any(wait.reason != "RebootRequired" for wait in self.plan.pending)
        is_waiting = any(wait.reason in ("Busy", "HeldBack") for wait in self.plan.pending)
        unfinished = self._failed_groups() or self.held_back or self.postponed or is_blocked
        if not unfinished:
            self.records.end_waiting(self.name)
        elif self.is_new and (self.held_back or is_waiting):
            self.records.begin_waiting(self.name, self.earlier)
        if self.goal.settings is not None or not unfinished:  # a removal that failed or waits is tried again
            self.records.apply(self.name, self.goal.settings)

    def _report(self) -> Outcome:
        failures = [failure for failure in self.ended.values() if failure is not None]
        failure = self.failure or combine_failures(failures)
        failed = self._failed_groups() - {""}
        pending = (*self.waits, *(self._with_quote(wait) for wait in self.plan.pending if wait.group not in failed))
        if self.survived_reboot:
            pending = tuple(wait._replace(survived_reboot=True) for wait in pending)
        pending += tuple(self.held_back.values())
        warnings = (*self.warnings, *self.plan.warnings)
        notes = (*self.step_notes, *warnings, *self.plan.notes, *self.records.notes)
        if self.host.predicted:  # in check mode, a missing secret is only a note
            notes += tuple(need.message for need in self.missing_secrets.values())
        else:
            pending += tuple(self.missing_secrets.values())
        outcome = Outcome(
            unit=self.name,
            changed=self.changes.changed(self.still_planned) or self._has_unknown_steps(),
            state="converged",
            pending=pending,
            conditions=self.conditions,
            steps=tuple(self.results),
            notes=notes,
            diff=tuple(self.changes.diff),
            failure=failure,
            extra_results=self.plan.extra_results,
            needs=tuple(self.missing_secrets),
            warnings=warnings,
            is_new=self.is_new,
            step_notes=(*self.step_notes, *self.warnings),
            postponed=self.postponed,
            settles=self.goal.given.is_spec and not self.goal.given.is_maintenance,
        )
        if self.host.is_image:
            outcome = outcome._replace(extra_results={**outcome.extra_results, "deferred": list(self.plan.deferred)})
        if failure is not None:
            return outcome._replace(state="progressing" if failure.retryable else "failed")
        if pending or outcome.differs or self.postponed or self.plan.deferred:
            return outcome._replace(state="progressing")
        return outcome

    def _with_quote(self, wait: Pending) -> Pending:
        """Add the output of the group's last try if that had no effect. It does not explain a wait for tenants."""
        quote = self.records.quotes(self.name).get(wait.group)
        if not quote or wait.reason == "Busy":
            return wait
        return wait._replace(message=f"{wait.message} {quote}", details=(*wait.details, quote))

    def _has_unknown_steps(self) -> bool:
        """Return whether check mode has a "known after" line, which counts as a possible change."""
        return self.host.predicted and any(result.later for result in self.results)

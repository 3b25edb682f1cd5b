# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The contract between a unit and the reconcile loop: `Unit`, the `History` it is given and the `Plan` it returns.

A unit is two functions. `probe(host, settings, history)` reads the host and returns the unit's own state record.
`plan(settings, state, history)` is pure: it compares that state with the settings and returns every step from there to
the goal. An empty plan means that the unit has converged. Neither function knows about check mode.

    def plan(settings, state, history):
        builder = PlanBuilder()
        for name in settings.modules:
            with builder.group(name):  # if one module fails to load, the others are still loaded
                if name not in state.loaded:
                    builder.add(run(("modprobe", name), f"Load kernel module {name}"))
        return builder.plan()

step.py explains the options of a step, and reconcile.py how a plan is applied.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, NamedTuple

from ..errors import BcdError, NotKnownYet, NotReady, StepFailed
from .codes import ConditionReason, ConditionType, UnitState, WaitReason
from .observations import Answer, Ask
from .outcome import Advice, Condition, Pending
from .secret import RunContext
from .settings import Field
from .state_format import StateFile
from .step import Step, fail, unknown_step


class Shareable(NamedTuple):
    """How a unit's settings split into entries: the smallest parts that one writer can set, as names and texts."""

    to_entries: Callable[[Mapping[str, Any]], dict[str, str]]  # raises Refused for invalid settings
    to_settings: Callable[[Mapping[str, str]], dict[str, Any]]
    selected: Callable[[Mapping[str, Any], Mapping[str, str]], set[str]]  # (a removal's settings, entries) -> names
    boot_files: tuple[str, ...] = ()  # they show the entries if the state files are lost
    boot_settings: Callable[[list[str]], list[dict[str, Any]]] = lambda _texts: []  # -> the settings of each line
    ordered: tuple[str, ...] = ()  # the prefixes of the entries whose order matters
    first_wins: bool = False  # a new one of those goes before the others, and not after them
    excluded: Callable[[Mapping[str, str], Mapping[str, str]], set[str]] = lambda _given, _entries: set()  # -> names


class Hook:
    """Extends each round of the loop for one unit. A feature overrides the methods that it needs.

    The loop calls the methods in this order, each on all of the unit's hooks in the order that they were added.
    `replace_plan` and `revise_plan` are part of planning and write nothing; the others may save state. `settings` is
    None during a removal. A feature that decides whether or how often the loop runs sets `Unit.converge` instead.
    """

    def before_probe(self, settings: Any) -> Any:
        """Return the settings for the probe, or raise Refused."""
        return settings

    def after_probe(self, settings: Any, observed: Any) -> Any:
        """Return the state for the planner."""
        return observed

    def replace_plan(self, settings: Any, observed: Any) -> Plan | None:
        """Return a plan to use without calling the planner, or None."""
        return None

    def revise_plan(self, plan: Plan) -> Plan:
        """Return the plan to apply."""
        return plan

    def after_plan(self, settings: Any, observed: Any, plan: Plan) -> None:
        """React to the final plan, before its first step."""

    def on_error(self, error: BcdError) -> None:
        """React to an error of the probe, the planner or a hook. The loop then handles it as usual."""


class Unit(NamedTuple):
    """One aspect of a host's configuration, such as its sysctls. Each unit defines its own settings and state types.

    To remove a unit, the loop calls `probe` with None for the settings, and then `absent` instead of `plan`.
    """

    name: str
    fields: tuple[Field, ...]  # its options
    check: Callable[[dict[str, Any]], Any]  # validates wire settings and returns typed ones; raises Refused
    probe: Callable[[Any, Any, History], Any]  # (host, settings, history) -> state
    plan: Callable[[Any, Any, History], Plan]  # (settings, state, history)
    absent: Callable[[Any, History], Plan]  # (state, history)
    # (host, applied settings) -> Findings (see findings.py). It imports the unit's gather.py, which no pass needs.
    gather: Callable[[Any, Any], Any] | None = None
    recorded: bool = True  # false for work that is not part of a section: it stays out of applied.json and reboot.json
    # (host, step) -> why the step must wait, if so. It is called right before each that has `interrupts` or `reloads`.
    guard: Callable[[Any, Step], Pending | None] | None = None
    menu_guard: Callable[[Any], str] | None = None  # (host) -> why a step with `writes_menu` must fail, or ""
    takes_gpus: bool = False  # any new setting may reset or repartition a GPU, so an older generation may change none
    sharing: Shareable | None = None  # lets tasks with `exclusive: false` add to its settings
    state_files: tuple[StateFile[Any], ...] = ()  # its own, for the doctor to check
    numbering: Callable[[Any, Any], Any] | None = None  # (settings, state) -> Numbering (see nvidia/gpu_index.py)
    # (settings, config.toml's tables) -> what the helper accepts only from root's list, by name: "" or the refusal
    root_list: Callable[[Any, Any], Mapping[str, str]] | None = None
    converge: Callable[..., Any] | None = None  # set by a feature that wraps `reconcile.converge` for this unit
    plain_check: Callable[[dict[str, Any]], Any] | None = None  # set by the helper: `check` without root's lists
    # Takes the place of `plan` in an image, and may be `plan` itself. Without it, the whole unit is deferred.
    image_plan: Callable[[Any, Any, History], Plan] | None = None
    hooks: tuple[Hook, ...] = ()  # added by the features of a pass

    def with_hook(self, hook: Hook) -> Unit:
        """Return the unit with one more hook, which is called after the others."""
        return self._replace(hooks=(*self.hooks, hook))


class Plan(NamedTuple):
    """The ordered steps to a unit's goal, the things it waits for, and its conditions and notes.

    `extra_results` holds the unit's own result keys, in addition to those that every unit returns.
    """

    steps: tuple[Step, ...] = ()
    pending: tuple[Pending, ...] = ()
    conditions: tuple[Condition, ...] = ()
    notes: tuple[str, ...] = ()
    extra_results: Mapping[str, Any] = {}
    warnings: tuple[str, ...] = ()
    deferred: tuple[str, ...] = ()  # in an image: the work that is left to the boot or to the first pass after it


class PlanBuilder:
    """Collects the parts of a `Plan`."""

    def __init__(self) -> None:
        self._steps: list[Step] = []
        self._pending: list[Pending] = []
        self._conditions: list[Condition] = []
        self._notes: list[str] = []
        self._warnings: list[str] = []
        self._deferred: list[str] = []
        self._extra_results: dict[str, Any] = {}
        self._group = ""
        self.source_advice = ""  # ends each error about a package that is not offered

    @contextmanager
    def group(self, name: str) -> Iterator[None]:
        """Put the steps and waits that are added in this block into a step group.

        An error in the block ends only this group, so that one dead GPU does not stop the others. NotKnownYet
        becomes a "known after" line, NotReady a wait, and StepFailed a failed step. These errors usually come from
        using a `deferred` value of the probe.
        """
        outer = self._group
        self._group = name
        try:
            yield
        except NotKnownYet as unknown:
            self._steps.append(unknown_step(name, unknown.after, group=name))
        except NotReady as error:
            self.wait("NotReady", error.message)
        except StepFailed as error:
            self._steps.append(fail(f"Probe {name}", error.message, group=name, retryable=error.retryable))
        finally:
            self._group = outer

    def add(self, *steps: Step) -> None:
        """Append steps. A step without a group joins the current one."""
        for step in steps:
            self._steps.append(step if step.group else step._replace(group=self._group))

    def has_failed(self, history: History) -> bool:
        """Return whether the current group has failed in this pass."""
        return self._group in history.failed

    def wait(
        self,
        reason: WaitReason,
        message: str,
        ineffective: bool = False,
        *,
        by_hold: bool = False,
        drainable: bool = False,
        in_spec: UnitState = "progressing",
    ) -> None:
        """Report something that the unit waits for, with the cause and the fix on separate lines. See `Pending`."""
        wait = Pending(reason, message, self._group, ineffective, by_hold=by_hold, drainable=drainable)
        self._pending.append(wait._replace(in_spec=in_spec))

    def wait_for_gpus(
        self,
        gpus: Iterable[str],
        message: str,
        containers: Iterable[str] = (),
        *,
        by_hold: bool = False,
        drainable: bool = False,
    ) -> None:
        """Wait until these GPUs are free. A rollout judges their tenants before it drains the host."""
        wait = Pending("Busy", message, self._group, by_hold=by_hold, drainable=drainable)
        self._pending.append(wait._replace(gpus=tuple(gpus), containers=tuple(containers)))

    def wait_for_site(self, message: str, reason: WaitReason = "NotReady", *, in_spec: UnitState = "failed") -> None:
        """Wait until the site changes its own setup, which is in the way of a setting. A rollout skips such a host.

        A NodeSpec does not wait for that: see settling.py for `in_spec`.
        """
        self._pending.append(Pending(reason, message, self._group, by_site=True, in_spec=in_spec))

    def wait_for_upgrade(self, message: str) -> None:
        """Like `wait_for_site`, for a Kubernetes upgrade in progress. The wait fails no task.

        The specification only installs missing packages, so a NodeSpec converges.
        """
        self._pending.append(
            Pending("NotReady", message, self._group, by_site=True, by_release=True, in_spec="converged")
        )

    def wait_for_slurm_conf(self, message: str) -> None:
        """Wait until the site sets the node's Gres. A rollout leaves such a host drained, without a failure."""
        self._pending.append(Pending("NotReady", message, self._group, by_slurm_conf=True))

    def condition(self, kind: ConditionType, reason: ConditionReason, message: str) -> None:
        """Report a condition that is currently true."""
        self._conditions.append(Condition(kind, "true", reason, message))

    def note(self, *sentences: str) -> None:
        """Report information that does not affect the unit's state."""
        self._notes.extend(sentences)

    def advise(self, *sentences: str) -> None:
        """Like `note`, for a caveat that a site may accept. It is a warning until the unit has converged."""
        self._notes.extend(map(Advice, sentences))

    def warn(self, *sentences: str) -> None:
        """Like `note`, for something that is broken or about to break. It is a warning in every pass."""
        self._warnings.extend(sentences)

    def defer(self, action: str) -> None:
        """Report work that cannot be done in an image, in the words of a step."""
        self._deferred.append(action)

    def add_result(self, key: str, value: Any) -> None:
        """Set one of the unit's own result keys."""
        self._extra_results[key] = value

    def plan(self) -> Plan:
        """Return the finished plan."""
        return Plan(
            tuple(self._steps),
            tuple(wait.in_parts() for wait in self._pending),
            tuple(self._conditions),
            tuple(self._notes),
            dict(self._extra_results),
            tuple(self._warnings),
            tuple(self._deferred),
        )


class History(NamedTuple):
    """The facts that a probe cannot read from the host: the results of earlier steps, and the context of this run."""

    boot_id: str = ""
    follow_ups: frozenset[str] = frozenset()  # scheduled and not yet completed, in this pass or an earlier one
    # The tries that fell short in this boot, by `Step.tries`. For a set step, the key is "<path>=<value>" and the entry
    # is the value that the kernel kept. For a run step, the entry is its error, or "" if it succeeded without effect.
    tried: Mapping[str, str] = {}
    failed_attempts: frozenset[str] = frozenset()  # the keys in `tried` of the run steps that fell short in this pass
    given: RunContext = RunContext()
    answers: Mapping[Ask, Answer] = {}  # see `ask`
    failed: frozenset[str] = frozenset()  # the step groups that failed in this pass
    declined: frozenset[str] = frozenset()  # those of them that failed because the kernel rejects the value
    applied: Mapping[str, Mapping[str, Any]] = {}  # every unit's last applied wire settings, for dependent units
    targets: frozenset[str] = frozenset()  # the `Step.targets` of the steps started in this pass
    is_image: bool = False
    ineffective_reboots: frozenset[str] = frozenset()  # the units that wait for a reboot which has had no effect
    checks_space: bool = True  # false if the caller checks the disk space for all of a plan's packages together

    def ask(self, argv: tuple[str, ...], files: tuple[tuple[str, str], ...] = ()) -> Answer:
        """Return the output of a read-only command, such as a validator for a file that the planner has rendered.

        The planner stays pure: the first call raises Question, and the loop runs the command and plans again, in
        check mode too. The answer is kept until a step is applied. `Ask` describes `files`.
        """
        question = Ask(argv, files)
        if question not in self.answers:
            raise Question(question)
        return self.answers[question]


class Question(Exception):
    """Raised by `History.ask` to make the reconcile loop run a query."""

    def __init__(self, ask: Ask) -> None:
        super().__init__(" ".join(ask.argv))
        self.ask = ask


def follow_up(verb: str, name: str) -> str:
    """Return the name of a follow-up, such as "restart bcd-mps.service". `name` must not contain spaces.

    Tries use the same form if a planner has to find them by their object.
    """
    return f"{verb} {name}"


def follow_ups(pending: Iterable[str], verb: str) -> tuple[str, ...]:
    """Return the sorted objects of the follow-ups with this verb: "dcgm" for "start dcgm"."""
    pairs = (entry.rpartition(" ") for entry in pending)
    return tuple(sorted({name for entry_verb, _blank, name in pairs if entry_verb == verb}))

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The outcome of reconciling one unit, and the read-back from which its diff and `changed` are computed."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple, TypeVar

from ..errors import Unreadable, join_texts
from ..formats.text import merge_gpu_messages
from ..installation import PROXY_CONFIG
from .codes import ConditionReason, ConditionType, Disruption, FailureReason, Removal, UnitState, WaitReason
from .host import Host
from .observations import File
from .step import Step, StepKey

T = TypeVar("T")

HIDDEN_TEXT = "(content hidden: the file is not world-readable)\n"
# Except for the proxy file, files here appear in diffs whatever their mode: people need to compare the pins.
CONFIG_DIRECTORY = "/etc/bcd/"


class Advice(str):
    """A note that needs attention. The type marks it, so that it stays marked wherever notes are merged."""

    __slots__ = ()


class Pending(NamedTuple):
    """Something the unit waits for."""

    reason: WaitReason
    message: str
    group: str = ""
    ineffective: bool = False  # it asks for a reboot although the last one should have been enough
    survived_reboot: bool = False  # the unit had the same wait before the last reboot, and has changed nothing since
    by_rollout: bool = False  # a rollout holds the change back, not max_disruption
    by_site: bool = False  # the site's own configuration overrides a setting, so no drain or reboot ends the wait
    gpus: tuple[str, ...] = ()  # those that must be free, if the wait is not for the whole host
    containers: tuple[str, ...] = ()  # running ones that would get no GPU after the change, so a pause does not help
    blocked: bool = False  # a reboot that must not happen yet, because the next boot is broken
    by_slurm_conf: bool = False  # only an edit of slurm.conf ends the wait
    by_release: bool = False  # only Kubernetes releases of holds, or an upgrade of Kubernetes, are in progress
    by_hold: bool = False  # a hold is among the tenants in the way
    drainable: bool = False  # a rollout can drain or pause all of those tenants
    in_use: bool = False  # a reboot without a drain would end workloads
    running_work: tuple[str, ...] = ()  # the names of those that are jobs, guests or the workloads of holds
    way_back: str = ""  # the settings of the driver that stays loaded, in place of the requested one
    details: tuple[str, ...] = ()  # the parts of `message` after its cause, which a person gets on lines of their own
    in_spec: UnitState = "progressing"  # what the wait amounts to under a NodeSpec; see settling.py

    @property
    def reboot_can_help(self) -> bool:
        """Whether this is a wait that the next reboot may end."""
        return self.reason == "RebootRequired" and not (self.blocked or self.ineffective or self.survived_reboot)

    def in_parts(self) -> Pending:
        """Return the wait with each further line of its message as a detail. A tool's indented lines stay in theirs."""
        cause, *details = re.split(r"\n(?! )", self.message.strip())
        return self._replace(message=join_texts(cause, *details), details=tuple(details))


class Condition(NamedTuple):
    """A problem or fact that other systems act on, such as FabricManagerDown. `status` is "true" while it lasts."""

    type: ConditionType
    status: str
    reason: ConditionReason
    message: str


class StepResult(NamedTuple):
    """One entry of the result's `steps`. With `known_after`, check mode cannot predict it before that event."""

    action: str
    disruption: Disruption
    done: bool
    known_after: str | None = None
    resets_gpu: bool = False
    gpu: str = ""  # the UUID of the GPU that the command changes

    @property
    def later(self) -> bool:
        """Whether this is a "known after" line."""
        return self.known_after is not None


class Failure(NamedTuple):
    """The failure of a unit."""

    reason: FailureReason
    message: str
    retryable: bool
    by_config: bool = False  # see RefusedByConfig


class Outcome(NamedTuple):
    """The result of one pass for one unit."""

    unit: str
    changed: bool
    state: UnitState
    pending: tuple[Pending, ...] = ()
    conditions: tuple[Condition, ...] = ()
    steps: tuple[StepResult, ...] = ()
    notes: tuple[str, ...] = ()
    diff: tuple[Mapping[str, str], ...] = ()
    failure: Failure | None = None
    extra_results: Mapping[str, Any] = {}
    needs: tuple[str, ...] = ()  # the references of missing secrets that a planned step needs
    absent: bool = False  # the goal is removal
    removal: Removal | None = None  # None if there is nothing to remove
    warnings: tuple[str, ...] = ()  # those of the applied steps, which are among the notes too
    step_notes: tuple[str, ...] = ()  # the notes that come from applied steps, which a later pass cannot repeat
    is_new: bool = False  # the goal differs from the last applied settings
    postponed: Step | None = None  # see `RunContext.postpones_shared`
    settles: bool = False  # waits that no retry can end become its failure; see settling.py

    @property
    def advice(self) -> list[str]:
        """The notes that need attention: the warnings, and the caveats unless the unit had already converged."""
        has_news = self.is_new or self.steps or self.pending or self.failure
        return [str(note) for note in self.notes if note in self.warnings or (has_news and isinstance(note, Advice))]

    @property
    def is_busy(self) -> bool:
        """Whether the unit waits for a workload, so that its host is in service and no image."""
        return any(wait.reason == "Busy" for wait in self.pending)

    @property
    def differs(self) -> bool:
        """Whether any step was not done, because of check mode, a failure or the disruption limit."""
        return any(not line.done for line in self.steps)

    @property
    def reboot_now(self) -> bool:
        """Whether a reboot is safe, and may end one of the waits."""
        if any(wait.reason == "HeldBack" for wait in self.pending):  # the next boot would lack those steps
            return False
        return any(wait.reboot_can_help and not wait.in_use for wait in self.pending)

    def superseded(self) -> Outcome:
        """Return only the work of this attempt, for merging with a later one that decides how the unit stands."""
        warnings = tuple(warning for warning in self.warnings if warning in self.step_notes)
        return self._replace(
            state="converged",
            pending=(),
            conditions=(),
            notes=self.step_notes,
            failure=None,
            needs=(),
            warnings=warnings,
        )


class Changes:
    """The changes of a pass: a diff entry for each file or kernel value, and the keys of the commands that ran."""

    def __init__(self) -> None:
        self.diff: list[Mapping[str, str]] = []
        self.ran: set[StepKey] = set()
        self.has_written = False
        self.by_failed_step = False

    def add(self, step: Step, before: File | None, after: File | None, predicted: bool) -> None:
        """Record an applied step with its read-back. A `retry` counts only if a real read-back differs."""
        if step.retry and (predicted or step.kind == "run"):
            return
        if step.kind == "run":
            self.ran.add(step.key)
            if step.diff:
                heading, old, new = step.diff
                self.diff.append({"before_header": heading, "after_header": heading, "before": old, "after": new})
        elif before != after:
            self.has_written = True
            self.diff.append(diff_entry(step, before, after))

    def changed(self, planned: Iterable[Step]) -> bool:
        """Return whether a file or value changed, a command ran that is no longer planned, or one failed halfway."""
        return self.by_failed_step or self.has_written or bool(self.ran - {step.key for step in planned})


def merge_outcomes(main: Outcome, parts: Sequence[Outcome]) -> Outcome:
    """Return the outcome of work in several parts, given in order. `main` provides its name and own result keys."""
    worst_first: tuple[UnitState, ...] = ("failed", "progressing", "converged")
    failures = [part.failure for part in parts if part.failure]
    return main._replace(
        changed=any(part.changed for part in parts),
        state=min((part.state for part in parts), key=worst_first.index),
        pending=_concatenate(part.pending for part in parts),
        conditions=_union(part.conditions for part in parts),
        steps=_concatenate(part.steps for part in parts),
        notes=_union(part.notes for part in parts),
        diff=_concatenate(part.diff for part in parts),
        failure=failures[0] if len(failures) == 1 else combine_failures(failures),
        needs=_union(part.needs for part in parts),
        warnings=_union(part.warnings for part in parts),
        step_notes=_concatenate(part.step_notes for part in parts),
        is_new=any(part.is_new for part in parts),
    )


def _concatenate(groups: Iterable[Iterable[T]]) -> tuple[T, ...]:
    """Return the items of all groups in order."""
    return tuple(item for group in groups for item in group)


def _union(groups: Iterable[Iterable[T]]) -> tuple[T, ...]:
    """Return the items of all groups in order, without repeats."""
    return tuple(dict.fromkeys(_concatenate(groups)))


def combine_failures(failures: list[Failure]) -> Failure | None:
    """Merge the failures of several step groups. The result is retryable if any of them is."""
    if not failures:
        return None
    messages = merge_gpu_messages(failure.message for failure in failures)
    return Failure("StepFailed", join_texts(*messages), any(failure.retryable for failure in failures))


def describe_bug(error: Exception) -> str:
    """Return the message for an unexpected exception, with the file and line that raised it."""
    import traceback

    frames = traceback.extract_tb(error.__traceback__)
    place = f"{frames[-1].filename.rpartition('/')[2]} line {frames[-1].lineno}" if frames else "unknown location"
    return (
        f"Unexpected {type(error).__name__}: {error} ({place}). This is a bug in bettercompute.bcd. Please report it."
    )


def read_back(host: Host, step: Step) -> File | None:
    """Return the current content of the step's file or kernel value, or None for a run step."""
    if step.kind == "run":
        return None
    if step.kind == "set":
        try:
            text = host.read(step.path)
        except Unreadable:  # some kernel values are unreadable until they are set
            return None
        return None if text is None else File(text)
    return host.file(step.path)


def kernel_value(file: File | None) -> str:
    """Return a kernel value from `read_back` without surrounding white space."""
    return "" if file is None else file.text.strip()


def diff_entry(step: Step, before: File | None, after: File | None) -> Mapping[str, str]:
    """Return one entry of Ansible's diff. A changed mode appears in the headers.

    The text of a file that is not world-readable is hidden, because results reach logs and the helper's clients.
    Of a foreign file, only the change is shown.
    """
    headers = [step.path, step.path]
    if before and after and before.mode != after.mode:
        headers = [f"{step.path} (mode {before.mode:04o})", f"{step.path} (mode {after.mode:04o})"]
    old = "" if before is None else before.text
    new = "" if after is None else after.text
    is_private = any(file is not None and not file.mode & 0o004 for file in (before, after))
    if step.path == PROXY_CONFIG or (is_private and not step.path.startswith(CONFIG_DIRECTORY)):
        old = old and HIDDEN_TEXT
        new = new and f"{HIDDEN_TEXT}(content changed)\n"
    elif step.kind != "set":
        from ..formats.foreign_diff import shown_change

        old, new = shown_change(step.path, old, new)
    return {"before_header": headers[0], "after_header": headers[1], "before": old, "after": new}

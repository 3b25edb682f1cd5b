# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather a unit: choose the settings that describe the host and that a pass would apply without disturbing it.

The unit proposes settings (see engine/findings.py), and its own planner judges them. They are taken if a predicted pass
waits for nothing and has only steps that change no live value. Nothing here writes or takes the lock.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from functools import reduce
from typing import Any

from ..engine import host as machine
from ..engine.cached_host import CachedHost
from ..engine.codes import StepKind, UnitState
from ..engine.findings import TEMPLATE, Applied, Findings, Part, left_out
from ..engine.outcome import Outcome
from ..engine.plan import Hook, Plan, Unit
from ..engine.predicted_host import PredictedHost
from ..engine.reconcile import Goal, converge
from ..engine.settings import Field, is_free_mapping
from ..engine.state_files import StateFiles
from ..engine.state_format import STATE
from ..engine.step import Step, strip_env
from ..engine.unit_names import MIG_LAYOUT, unnamed
from ..errors import BcdError, StepFailed, sentence
from .result import failed_unit, render_unit

ALWAYS_HARMLESS = ("systemctl enable", "systemctl daemon-reload")
NEEDS_ROOT = "Gathering settings needs root, because only root can read bcd's state files. Set become: true."
NEVER_HARMLESS: tuple[StepKind, ...] = ("fail", "later", "set")


def gathered_result(unit: Unit) -> dict[str, Any]:
    """Return the result of a unit's module with `state: gathered`. Never raises BcdError."""
    host = CachedHost(machine.open_machine())
    try:
        if unit.name == MIG_LAYOUT:  # any account may read the layouts, so they are not planned
            findings = propose(unit, host, None)
            settings = _merged(None, findings.parts)
            notes = findings.notes
        else:
            applied = managed_units(host).get(unit.name)
            findings = propose(unit, host, applied)
            settings, notes = choose(unit, host, findings, applied)
    except BcdError as error:
        return failed_unit(unit.name, error)
    found = {**findings.extra_results, "gathered": None if settings is None else _as_options(unit.fields, settings)}
    state: UnitState = "progressing" if findings.pending else "converged"
    outcome = Outcome(unit.name, changed=False, state=state, pending=findings.pending, notes=notes, extra_results=found)
    return dict(render_unit(outcome))


def managed_units(host: machine.Host) -> dict[str, Any]:
    """Return the settings of the units that bcd manages on the host. Raises StepFailed."""
    if host.uid() != 0:
        raise StepFailed(NEEDS_ROOT, retryable=False)
    records = StateFiles(host)
    return {**records.accepted_units(), **records.applied()}


def propose(unit: Unit, host: machine.Host, applied: Applied) -> Findings:
    """Return the unit's findings. Raises BcdError if the host cannot be read."""
    return unit.gather(host, applied) if unit.gather else Findings()


def choose(unit: Unit, host: machine.Host, findings: Findings, applied: Applied) -> tuple[Applied, tuple[str, ...]]:
    """Return the unit's wire settings, or None if the section should not have it, and the notes."""
    choice = _Choice(unit, host, findings)
    return choice.settings(applied), tuple(choice.notes)


class _Choice:
    """Selects among the findings of one unit, and collects the notes on what it leaves out."""

    def __init__(self, unit: Unit, host: machine.Host, findings: Findings) -> None:
        self._unit = unit
        self._host = host
        self._findings = findings
        self.notes = list(findings.notes)

    def settings(self, applied: Applied) -> Applied:
        findings = self._findings
        if applied is None:
            return self._observed()
        drift = self._problem(applied)
        if not (drift or findings.ignores_applied):
            return self._extended(applied)
        if not findings.keeps_applied:
            observed = self._observed()
            if observed is not None or not self._problem(None):  # a section without the unit removes it
                if drift:
                    self.notes.append(f"The last applied settings no longer describe the host. {drift}")
                return observed
        self.notes.append("Kept the last applied settings, because removing the unit would disturb the host.")
        if drift:
            self.notes.append(drift)
        return applied

    def _extended(self, applied: Mapping[str, Any]) -> Applied:
        """Return applied settings that still describe the host, with the findings that they do not cover."""
        covered = tuple(left_out(key, "") for key in applied)
        self.notes = [note for note in self.notes if not note.startswith(covered)]
        return self._add(applied, [part for part in self._findings.parts if self._is_addition(part, applied)])

    def _is_addition(self, part: Part, applied: Mapping[str, Any]) -> bool:
        if self._findings.extends_applied:
            return not part.settings.keys() & applied.keys()
        return part.adds_to_applied

    def _observed(self) -> Applied:
        base = self._findings.base
        problem = "" if base is None else self._problem(base)
        if problem:
            self.notes.append(left_out("the unit", problem))
            return None
        return self._add(base, self._findings.parts)

    def _add(self, settings: Applied, parts: Sequence[Part]) -> Applied:
        """Add the parts that cause no problem. Bisecting finds a few among thousands with few plans."""
        if not parts:
            return settings
        merged = _merged(settings, parts)
        problem = self._problem(merged)
        if not problem:
            return merged
        if len(parts) > 1:
            middle = len(parts) // 2
            return self._add(self._add(settings, parts[:middle]), parts[middle:])
        self.notes.append(left_out(parts[0].name, problem))
        return settings

    def _problem(self, settings: Applied) -> str:
        """Return why a pass with these settings (None to remove the unit) would fail, wait or disturb the host."""
        if TEMPLATE.search(json.dumps(settings)):
            return "It contains text that Ansible would treat as a template."
        plans, outcome = _predict(self._unit, self._host, settings, self._is_harmless)
        steps = [step for plan in plans for step in plan.steps if not self._is_harmless(step)]
        if outcome.failure:
            return sentence(unnamed(self._unit.name, outcome.failure.message))
        if steps:
            return sentence(steps[0].text if steps[0].kind == "fail" else f"Converging would {steps[0].phrase}")
        for wait in (*(wait for plan in plans for wait in plan.pending), *outcome.pending):
            return sentence(f"Converging would wait: {unnamed(self._unit.name, wait.message)}")
        return "Its effect cannot be predicted." if outcome.steps and not plans else ""

    def _is_harmless(self, step: Step) -> bool:
        if step.kind in NEVER_HARMLESS or step.disruption != "none":
            return False
        command = " ".join(strip_env(step.argv))
        return step.path.startswith(f"{STATE}/") or any(
            name in (step.group, step.path) or f"{command} ".startswith(f"{name} ")
            for name in (*self._findings.harmless, *ALWAYS_HARMLESS)
        )


def _predict(
    unit: Unit, host: machine.Host, settings: Applied, is_harmless: Callable[[Step], bool]
) -> tuple[list[Plan], Outcome]:
    """Return the plan of each round and the outcome of a predicted pass, which stops at a plan that is not harmless."""
    hook = _StopUnlessHarmless(is_harmless)
    predicted = PredictedHost(host)
    outcome = converge(Goal(unit.with_hook(hook), settings), predicted, StateFiles(predicted))
    return hook.plans, outcome


class _StopUnlessHarmless(Hook):
    """Collects the plans, and ends the loop at the first one that has a harmful step."""

    def __init__(self, is_harmless: Callable[[Step], bool]) -> None:
        self._is_harmless = is_harmless
        self.plans: list[Plan] = []

    def revise_plan(self, plan: Plan) -> Plan:
        if self.plans:  # what the harmless steps have made unknown was judged before them
            plan = plan._replace(steps=tuple(step for step in plan.steps if step.kind != "later"))
        self.plans.append(plan)
        if all(map(self._is_harmless, plan.steps)):
            return plan
        return Plan()


def _merged(settings: Applied, parts: Sequence[Part]) -> Applied:
    return reduce(_merge, (part.settings for part in parts), settings)


def _merge(old: Any, new: Any) -> Any:
    """Merge mappings and join lists, without repeating an item. Any other value replaces the old one."""
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        return {**old, **{key: _merge(old.get(key), value) for key, value in new.items()}}
    if isinstance(old, list):
        return old + [item for item in new if item not in old]
    return new


def _as_options(fields: tuple[Field, ...], value: Any) -> Any:
    """Convert wire settings to the options of the unit's module."""
    if is_free_mapping(fields):
        return {fields[0].option: value}
    if fields and isinstance(value, list):
        return [_as_options(fields, item) for item in value]
    if fields and isinstance(value, Mapping):
        return {field.option: _as_options(field.fields, value[field.wire]) for field in fields if field.wire in value}
    return value

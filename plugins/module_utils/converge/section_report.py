# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The result of a pass over a section, and its result keys."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from ..engine import unit_names
from ..engine.codes import STALE_GENERATION
from ..engine.outcome import Condition, Outcome
from ..engine.results import UnitResult
from ..errors import BcdError, StaleGeneration
from . import summary
from .result import failed_outcome, render, render_unit


class SectionRun(NamedTuple):
    """The result of a pass: each unit's outcome in the order that they ran, or the error that came before any."""

    outcomes: tuple[Outcome, ...]
    error: BcdError | None
    state: str
    label: str
    observed: int | None
    inventory: dict[str, Any] | None = None  # the host's facts, if the pass changed it
    agent: dict[str, Any] | None = None  # the agent's unreported repairs
    declined: bool = False  # the run has no section, or the precondition `if_converged` was not met
    warnings: tuple[str, ...] = ()
    health: dict[str, Any] | None = None  # the health check of a monitored host
    rollout: Mapping[str, Any] | None = None  # an unfinished or failed rollout
    only: Sequence[str] | None = None  # the units that the pass was limited to
    kept: Collection[str] = ()  # the applied units that the pass left alone, which have no outcome
    dropped: Collection[str] = ()  # those of them that the run's writer has set
    others: Sequence[Mapping[str, Any]] = ()  # what other writers have set, from `list_claims`
    conditions: tuple[Condition, ...] = ()  # those of the host that belong to no unit
    settings: Mapping[str, Any] = {}  # the section's, by unit
    superseded: Sequence[str] = ()  # in a rollout's plan: the units for which the host remembers other settings
    has_protected_env: bool = False  # the pass has taken the holds' env files from other accounts


def deciding_results(outcomes: tuple[Outcome, ...], error: BcdError | None) -> list[UnitResult]:
    """Return the unit results that decide the section's state."""
    if error is not None:
        return [render(failed_outcome("host", error))]
    return [render(outcome) for outcome in outcomes]


def report(
    finished: SectionRun,
    fail_on: str | None,
    only: Sequence[str] | None = None,
    may_change: bool = True,
    for_secrets: bool = False,
    unmet: str = "",
) -> dict[str, Any]:
    """Return the result keys. `msg` is set, and fails the task, as `fail_on` says, or with `unmet` (see success.py).

    With `for_secrets`, a unit that waits for a secret fails the task too. A failing result has no `ansible_facts`,
    because Ansible would drop them and print them.
    """
    by_unit = {outcome.unit: render_unit(outcome) for outcome in finished.outcomes}
    results = [by_unit[unit] for unit in unit_names.in_order(by_unit)]
    if finished.error is None:
        deciding = [result for result in results if only is None or result["unit"] in only]
        message = summary.message_of(results)
        failure_message = summary.message_of(deciding)
    else:
        deciding = deciding_results(finished.outcomes, finished.error)
        message = failure_message = finished.error.message
    reasons = summary.reboot_reasons(results)
    needed = _needed_secrets(finished.outcomes, deciding)
    health = finished.health or {"changed": False, "conditions": []}
    has_changed = finished.has_protected_env or any(result["changed"] for result in (*results, health))
    status: dict[str, Any] = {
        "changed": may_change and has_changed,
        "state": finished.state.lower(),
        "units": results,
        **_unit_lists(results, by_unit.values()),
        "secrets_needed": needed,
        "reboot_required": bool(reasons),
        "reboot_now": any(result["reboot_now"] for result in results),
        "section": {
            "state": finished.state,
            "message": message,
            "observed_generation": finished.observed,
            "conditions": [
                *summary.conditions_of(results),
                *(it._asdict() for it in finished.conditions),
                *health["conditions"],
            ],
        },
        **_optional_keys(finished),
    }
    if isinstance(finished.error, StaleGeneration):
        status["section"]["reason"] = STALE_GENERATION
    if summary.fails(deciding, fail_on or "failed"):
        status["msg"] = failure_message
    elif for_secrets and needed:
        status["msg"] = (
            f"This task stopped so that the next one can supply {', '.join(needed)} and continue. {failure_message}"
        )
    elif unmet:
        status["msg"] = unmet
    return _with_ansible_keys(status, finished.label, reasons)


def _unit_lists(results: Sequence[UnitResult], in_run_order: Iterable[UnitResult]) -> dict[str, list[str]]:
    return {
        "unconverged": [result["unit"] for result in results if result["state"] != "converged"],
        "todo": [result["unit"] for result in in_run_order if summary.steps_left(result)],
        "removed": [result["unit"] for result in results if result["removal"] in ("done", "planned")],
        "removing": [result["unit"] for result in results if result["removal"] in ("waiting", "failed")],
    }


def _optional_keys(finished: SectionRun) -> dict[str, Any]:
    values = {
        "inventory": finished.inventory,
        "agent": finished.agent,
        "declined": finished.declined or None,
        "health": finished.health,
        "rollout": finished.rollout,
        "unlisted": unit_names.in_order(finished.kept) or None,
        "dropped": unit_names.in_order(finished.dropped) or None,
        "others": list(finished.others) or None,
        "superseded": finished.superseded or None,
    }
    return {key: value for key, value in values.items() if value is not None}


def _with_ansible_keys(status: dict[str, Any], label: str, reasons: dict[str, str]) -> dict[str, Any]:
    result = {**status, "diff": [entry for unit in status["units"] for entry in unit["diff"]]}
    if "msg" not in status:
        result["ansible_facts"] = {"bcd_converge_status": status}
    result["ansible_stats"] = _stats(label, reasons)
    return result


def _stats(label: str, reasons: dict[str, str]) -> dict[str, Any]:
    """Add only hosts that wait for a reboot, because Ansible copies the whole mapping for each addition."""
    waiting = {label: reasons} if reasons else {}
    return {"data": {"bcd_converge_reboot_required": waiting}, "per_host": False, "aggregate": True}


def _needed_secrets(outcomes: Iterable[Outcome], results: Iterable[UnitResult]) -> list[str]:
    """Return the references of the secrets that these units wait for."""
    units = {result["unit"] for result in results}
    return sorted({need for outcome in outcomes if outcome.unit in units for need in outcome.needs})

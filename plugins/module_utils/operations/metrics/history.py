# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""metrics.json: the results of earlier passes, which the metrics need and the host cannot be probed for."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ...converge.finished import DEVICES, HOST, Pass
from ...converge.result import error_result
from ...engine.state_format import STATE, Fields, StateFile
from ...engine.unit_names import ORDER

RECORD = f"{STATE}/metrics.json"
CONVERGED, PROGRESSING, FAILED, REFUSED = RESULTS = ("converged", "progressing", "failed", "refused")
SHAPE = {
    "file": str,
    "sections": {str: {"result": str, "at": int, "converged_at": int, "passes": {str: int}}},
    "units": {str: str},
    "conditions": {str: [str]},
    "repairs": int,
}

Result = Mapping[str, Any]


class History(NamedTuple):
    """The state file. `file` is where the metrics were last written, and `conditions` are by unit or DEVICES."""

    file: str = ""
    sections: Mapping[str, Any] = {}
    units: Mapping[str, str] = {}
    conditions: Mapping[str, Sequence[str]] = {}
    repairs: int = 0


def _decode(fields: Fields) -> History:
    return History(*(fields[name] for name in History._fields))


FILE = StateFile(RECORD, shape=SHAPE, decode=_decode, encode=History._asdict, if_lost="the counters then restart at 0")


def with_pass(history: History, finished: Pass, now: int) -> History:
    """Return the history after a pass. One that reached no unit leaves the units and conditions as they were."""
    results = finished.results if finished.error is None else [error_result(finished.error)]
    result = max(map(_result_of, results), key=RESULTS.index, default=CONVERGED)
    before = history.sections.get(finished.section, {"converged_at": 0, "passes": {}})
    section = {
        "result": result,
        "at": now,
        "converged_at": now if result == CONVERGED else before["converged_at"],
        "passes": {**before["passes"], result: before["passes"].get(result, 0) + 1},
    }
    history = history._replace(
        sections={**history.sections, finished.section: section}, repairs=history.repairs + finished.repairs
    )
    return history if finished.error else _with_results(history, finished)


def _result_of(result: Result) -> str:
    """Return FAILED also for a failure that a retry may fix, which a section's state calls progressing."""
    if result.get("reason") == "Refused":
        return REFUSED
    return FAILED if "reason" in result or result.get("failures") else str(result["state"])


def _subject(finished: Pass, result: Result) -> str:
    return DEVICES if finished.section == DEVICES else str(result["unit"])


def _with_results(history: History, finished: Pass) -> History:
    by_name = {_subject(finished, result): result for result in finished.results}
    replaced = set(ORDER) - set(finished.kept) if finished.section == HOST else set(by_name)
    current = {
        name: result
        for name, result in by_name.items()
        # A label is never a user's text, such as a misspelled unit.
        if name in (*ORDER, DEVICES) and not (result.get("absent") and result["removal"] in (None, "done"))
    }
    units = {name: state for name, state in history.units.items() if name not in replaced}
    conditions = {name: types for name, types in history.conditions.items() if name not in replaced}
    for name, result in current.items():
        conditions[name] = sorted({entry["type"] for entry in result["conditions"] if entry["status"] == "true"})
        if name != DEVICES:
            units[name] = _result_of(result)
    return history._replace(units=units, conditions=conditions)

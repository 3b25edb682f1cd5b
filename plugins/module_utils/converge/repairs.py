# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The agent's state file, agent.json: its last outcome and its repairs, kept for the next Ansible run to report.

`last` is the outcome of the last pass, `repairs` holds the newest repairs, each with a `number`, and `told` is the
highest number that has been reported. The file is written only after a repair or a change of outcome: systemd
already knows when the last pass ran.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.state_format import AGENT as RECORD
from ..engine.state_format import Fields, StateFile
from ..errors import BcdError, NotKnownYet
from ..formats.text import shorten

AGENT = RECORD
MAX_REPAIRS = 100
MAX_TEXT_LENGTH = 1000  # characters of a stored message or action
OUTCOME_SHAPE = ({"state": str, "message": str}, None)
SHAPE = {
    "last": ({"at": int, "boot_id": str, "host": OUTCOME_SHAPE, "devices": OUTCOME_SHAPE}, None),
    "repairs": [{"number": int, "at": int, "unit": str, "action": str, "kind": (str, None)}],
    "told": int,
}
FILE: StateFile[Fields] = StateFile(
    AGENT,
    shape=SHAPE,
    decode=lambda fields: {"last": None, **fields},
    encode=dict,
    if_lost="only the agent's history is lost",
)


class Repair(NamedTuple):
    """A change that an unattended pass made: the unit and the step's description.

    `kind` is empty for a repair of drift. Otherwise it is "removing" (a step of a removal), "removed" or "released".
    """

    unit: str
    action: str
    kind: str = ""


def pending_report(host: Host) -> dict[str, Any] | None:
    """Return `last` and the unreported `repairs`, or None if the host has converged and everything is reported.

    `last` has `at` (the Unix time of its last update), `boot_id`, `host` and `devices`. Each section has a `state`
    and a `message`, or is None if the agent does not maintain it.
    """
    record = _read_or_empty(host)
    unreported = [repair for repair in record["repairs"] if repair["number"] > record["told"]]
    if record["last"] is None or not (unreported or any(map(_is_unconverged, _outcomes(record["last"])))):
        return None
    return {
        "last": record["last"],
        "repairs": [
            {key: repair[key] for key in ("at", "unit", "action", "kind") if key in repair} for repair in unreported
        ],
    }


def mark_reported(host: Host) -> None:
    """Mark all repairs as reported. If the file cannot be written, they are reported again."""
    record = _read_or_empty(host)
    newest = max((repair["number"] for repair in record["repairs"]), default=0)
    if newest > record["told"]:
        with suppress(BcdError):
            FILE.save(host, {**record, "told": newest})


def take_report(host: Host, settles: bool) -> dict[str, Any] | None:
    """Return the agent's report. With `settles`, which a run's last pass sets, also mark it as reported."""
    report = pending_report(host)
    if report and settles and not host.predicted:
        mark_reported(host)
    return report


def read_record(host: Host) -> dict[str, Any]:
    """Return the whole record; `last` is None before the first pass. Raises StepFailed if it is damaged."""
    return FILE.read(host) or _empty()


def record_pass(host: Host, section: str, state: str, message: str, repairs: Iterable[Repair]) -> None:
    """Record the outcome and repairs of the section "host" or "devices". An empty `state` means not maintained."""
    record = read_record(host)
    now = host.time()
    before = {key: value for key, value in (record["last"] or {}).items() if key != "at"}
    outcome = {"state": state, "message": shorten(message, MAX_TEXT_LENGTH)} if state else None
    last = {"host": None, "devices": None, **before, "boot_id": host.boot_id(), section: outcome}
    first = 1 + max((repair["number"] for repair in record["repairs"]), default=record["told"])
    added = [_entry(repair, number, now) for number, repair in enumerate(repairs, first)]
    if added or last != before:
        kept = [*record["repairs"], *added][-MAX_REPAIRS:]
        record = {"last": {"at": now, **last}, "repairs": kept, "told": record["told"]}
        host.write(FILE.path, FILE.render(record), FILE.mode)


def _entry(repair: Repair, number: int, time: int) -> Fields:
    entry = {"number": number, "at": time, "unit": repair.unit, "action": shorten(repair.action, MAX_TEXT_LENGTH)}
    if repair.kind:
        entry["kind"] = repair.kind
    return entry


def _read_or_empty(host: Host) -> dict[str, Any]:
    """Return the record, or an empty one if it is damaged or this account cannot read it."""
    try:
        return read_record(host)
    except (BcdError, NotKnownYet):
        return _empty()


def _empty() -> dict[str, Any]:
    return {"last": None, "repairs": [], "told": 0}


def _outcomes(last: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    return [section for section in (last.get("host"), last.get("devices")) if section is not None]


def _is_unconverged(outcome: Mapping[str, Any]) -> bool:
    return bool(outcome["state"] != "CONVERGED")

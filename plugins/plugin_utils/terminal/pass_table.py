# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Collect the results of the collection's modules during a run, and summarize each host as a table or as JSON."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from typing import Any, cast

from ...module_utils.converge import summary
from ...module_utils.converge.notices import describe_running_work, parts_of
from ...module_utils.converge.summary import describe_agent_action, describe_releases, describe_removals, with_removal
from ...module_utils.engine import unit_names
from ...module_utils.engine.codes import NEXT_BOOT_BROKEN, Removal
from ...module_utils.engine.results import UnitResult, WaitEntry
from ...module_utils.engine.unit_names import MIG_LAYOUT
from ...module_utils.formats.text import counted, join_first
from ...module_utils.holds.assignment import UNIT as DEVICES
from ...module_utils.system.maintenance.rollout_status import state_with_rollout
from ..next_command import complete_job_commands
from ..report.document import normalize_unit
from ..report.host_facts import after_release, as_unit, devices_of, is_devices_result, is_events_result, rollout_of
from ..report.messages import describe_progress, describe_rollout, mask_host_name, name_units, unmask_host_name
from ..report.shapes import TEXT, Each, Maybe, maybe
from ..sentences import sentences
from .changes import describe_removed_settings
from .layout import HANGING_INDENT, format_table, wrap
from .other_settings import OtherSettings
from .plans import describe_plan, planned_steps
from .text import sanitize, truncate
from .waits import IS_LOCAL, Caller, Remedy, planned_remedy_of, remedy_of

KIND = "PassReport"
VERSION = 1

HEADER = ("host", "state", "changed", "waits for", "failed")
PLAN_HEADER = ("host", "state", "would change", "would wait for", "failed")
MAX_HOST_NAMES = 5  # named for a shared message

RETRYABLE = "A retry may help."
NOT_RETRYABLE = "Fix this before retrying."
IGNORED = "The play ignored or rescued this error."

GPU_UUID = re.compile(r"\b(GPU|MIG)-[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
WAIT_HINTS = ("blocked", "by_hold", "by_site", "details", "drainable", "running_work", "way_back")
MAX_NOTE_LENGTH = 300  # characters; the result has the full note
MAX_CELL_WIDTH = 120  # columns of a cell of the table
MAX_LINE_WIDTH = 4000  # columns of a message below the table


class _Unit(UnitResult):
    predicted: bool
    raised: bool  # the task failed
    devices: Mapping[str, Any]
    caller: Caller


class PassReport:
    """The results of one run so far. A later result of a unit replaces an earlier one."""

    def __init__(self) -> None:
        self._units: dict[str, dict[str, _Unit]] = {}
        self._changed: dict[str, list[str]] = {}
        self._would_change: dict[str, list[str]] = {}
        self._removed: dict[str, list[str]] = {}
        self._removed_settings: dict[str, list[str]] = {}  # by host, a line for each unit's result
        self._others: defaultdict[str, OtherSettings] = defaultdict(OtherSettings)
        self._released: dict[str, list[str]] = {}
        self._task_errors: dict[str, list[str]] = {}
        self._survivors: set[str] = set()  # hosts whose errors were all ignored or rescued
        self._used_collection = False  # whether the run used this collection
        self._unresolved: set[str] = set()  # hosts with a task error and no section result after it
        self._planned: dict[str, bool] = {}  # whether all results of the host came in check mode
        self._repaired: dict[str, list[str]] = {}  # by host, the actions of bcd agent since the last run
        self._layout_waits: dict[str, str] = {}  # by host, which MIG layout waits while its GPUs are in use
        self._blocked_by: dict[str, Any] = {}  # by host, who uses those GPUs
        self._rollouts: dict[str, dict[str, Any] | None] = {}  # by host, an unfinished or failed rollout
        self._broken_boots: dict[str, str] = {}  # by host, the message of NextBootBroken, which belongs to no unit

    def add(
        self,
        host: str,
        result: Mapping[str, Any],
        planned: bool = False,
        is_plan: bool = False,
        failed: bool = False,
        *,
        is_role: bool = True,
    ) -> bool:
        """Record a unit or section result, and return whether it was one.

        `planned`: the task ran in check mode. `is_plan`: its module never applies anything. `failed`: the task
        failed. `is_role`: it is a role's, not a module's own.
        """
        if is_events_result(result) and not result.get("reason"):
            self._used_collection = True  # the previous result for the holds is still valid
            return True
        predicted = planned or is_plan
        units: list[Mapping[str, Any]]
        devices = {}
        if is_devices_result(result):
            units = [as_unit(result)]
            devices = devices_of(result)
            if not planned:
                self._note_releases(host, result)
            if not predicted:
                _extend(self._released, host, devices["released"])
        elif isinstance(result.get("section"), Mapping):
            units = self._add_section(host, result)
        elif _is_unit(result):
            units = [result]
        else:
            return False
        self._add_host(host, result, units, planned)
        self._add_writers(host, result, units, predicted)
        normalized = list(map(_normalize_with_hints, units))
        caller = Caller(is_role, bool(result.get(IS_LOCAL))).after({"units": normalized, "rollout": rollout_of(result)})
        for unit in normalized:
            self._add_unit(
                host, {**unit, "predicted": predicted, "raised": failed, "devices": devices, "caller": caller}
            )
        return True

    def _add_host(self, host: str, result: Mapping[str, Any], units: list[Mapping[str, Any]], planned: bool) -> None:
        """Record the parts of a result that concern the whole host."""
        self._used_collection = True
        self._units.setdefault(host, {})
        self._planned[host] = planned and self._planned.get(host, True)
        for part in (result, *units):
            if part.get("blocked_by"):
                self._blocked_by[host] = part["blocked_by"]
                break
        if repaired := _agent_actions(result):
            self._repaired[host] = repaired

    def _add_writers(
        self, host: str, result: Mapping[str, Any], units: list[Mapping[str, Any]], predicted: bool
    ) -> None:
        """Record the settings that a result removes, and those that its input lacks."""
        self._others[host].add(result, [str(unit["unit"]) for unit in units])
        for unit in units:
            if names := maybe(unit.get("removed_settings"), Each(TEXT)):
                _extend(self._removed_settings, host, [describe_removed_settings(str(unit["unit"]), names, predicted)])

    def _add_unit(self, host: str, unit: _Unit) -> None:
        name = unit["unit"]
        self._units[host][name] = _merge_results(self._units[host].get(name), unit)
        if unit["changed"] and unit["predicted"]:
            _extend(self._would_change, host, [name])
        elif unit["changed"]:
            _extend(self._changed, host, [name])
        if unit.get("removal") == "done":
            _extend(self._removed, host, [name])

    def _add_section(self, host: str, result: Mapping[str, Any]) -> list[Mapping[str, Any]]:
        """Record the state of a whole section, and return its units."""
        self._unresolved.discard(host)
        self._rollouts[host] = rollout_of(result)
        self._broken_boots[host] = summary.broken_boot_message(result["section"].get("conditions") or ())
        units = [unit for unit in result.get("units") or () if isinstance(unit, Mapping) and _is_unit(unit)]
        if not units and result["section"].get("state") != summary.CONVERGED:
            self.add_error(host, str(result["section"].get("message")))
        return units

    def _note_releases(self, host: str, result: Mapping[str, Any]) -> None:
        """Holds are converged after the units, so the layout may no longer wait for the holds that it named."""
        blocked_by = self._blocked_by.get(host)
        self._layout_waits[host] = after_release(self._layout_waits.get(host, ""), blocked_by, result)
        layout = self._units.get(host, {}).get(MIG_LAYOUT)
        if layout is not None:
            pending: list[WaitEntry] = [
                {**wait, "message": after_release(wait["message"], blocked_by, result)} for wait in layout["pending"]
            ]
            self._units[host][MIG_LAYOUT] = {**layout, "pending": pending}

    def add_status(self, host: str, status: Mapping[str, Any], planned: bool = False) -> bool:
        """Record a result of the role bcd_converge. Its `msg` may be a later error, such as a lookup's."""
        message = str(status.get("msg") or "")
        section = status.get("section")
        section_message = section.get("message") if isinstance(section, Mapping) else None
        taken = self.add(host, status, planned, failed=bool(status.get("failed")))
        units = self._units_of(host)
        if taken and message and message != section_message and not any("reason" in unit for unit in units):
            self.add_error(host, message)
        return taken

    def add_error(self, host: str, message: str, is_bcd_task: bool = True) -> None:
        """Record why a task produced no result. `is_bcd_task` is false for another collection's task."""
        self._used_collection = self._used_collection or is_bcd_task
        _extend(self._task_errors, host, [" ".join(message.split())])
        self._unresolved.add(host)

    def survived(self, hosts: Iterable[str]) -> None:
        """Record the hosts that Ansible's recap counts as neither failed nor unreachable."""
        self._survivors.update(hosts)

    def layout_waits(self, host: str, message: str) -> None:
        """Record the MIG layout that waits for busy GPUs, which no unit reports. "" means none."""
        self._layout_waits[host] = unit_names.named("mig-layout", message) if message else ""

    def lines(self) -> list[str]:
        """Return the table and the details, or nothing if the run did not use this collection."""
        if not self._used_collection:
            return []
        names = self._hosts()
        header = PLAN_HEADER if self._planned and all(self._planned.values()) else HEADER
        lines = format_table([header, *(self._row(name, header) for name in names)])
        for detail in self.details():
            lines += wrap(complete_job_commands(detail))
        return lines

    def details(self) -> list[str]:
        """Return the failures, waits and notes in full, then each distinct plan. No line has a control sequence."""
        names = self._hosts()
        messages = [
            (name, message)
            for describe in (self._failures, self._rollout, self._removals, self._waits, self._conditions, self._notes)
            for name in names
            for message in describe(name)
        ]
        plans = [(name, "\n".join(map(sanitize, describe_plan(self._planned_units(name))))) for name in names]
        details = []
        for hosts, message in _group_by_message(messages):
            cause, *rest = message.split("\n")
            details += [f"{_first_hosts(hosts)}: {cause}", *(HANGING_INDENT + line for line in rest)]
        for hosts, plan in _group_plans(plans):
            if plan:
                details += wrap(sanitize(f"{', '.join(hosts)} would:"), indent="")
                details += plan.split("\n")
        return [truncate(sanitize(line), MAX_LINE_WIDTH) for line in details]

    def _hosts(self) -> list[str]:
        return sorted({*self._units, *self._task_errors}, key=lambda name: (not self._is_failing(name), name))

    def document(self) -> dict[str, Any]:
        """Return the report as a JSON value, without hosts if the run did not use this collection.

        `kind` "PassReport", `version` 1, and `hosts` by name, each with

        * `state`: "converged", "progressing", "failed", "ignored" or "no result"; `planned`: nothing was done,
        * `removed`, `released`: units and holds, or those that would be; `removing`, `releasing`: unfinished ones,
        * `changed`: units that changed, or would; `waits_for` and `failed`: units by reason,
        * `failures`, `waits`, `conditions`, `notes`: the lines below the table; `steps`: the planned steps.

        It has no timestamp, so runs with equal results give identical documents.
        """
        names = sorted({*self._units, *self._task_errors}) if self._used_collection else []
        return {"kind": KIND, "version": VERSION, "hosts": {name: self._entry(name) for name in names}}

    def _entry(self, host: str) -> dict[str, Any]:
        waits, failed = self._reasons(host)
        planned = self._planned.get(host, False)
        devices = self._devices(host).get("devices", {})
        changed, removed = self._changed_and_removed(host, planned)
        return {
            "state": self._state(host),
            "planned": planned,
            "changed": list(changed),
            "removed": list(removed),
            "removing": self._with_removal(host, "waiting", "failed"),
            "released": list(devices.get("released", ()) if planned else self._released.get(host, ())),
            "releasing": list(devices.get("releasing", ())),
            "waits_for": waits,
            "failed": failed,
            "failures": self._failures(host),
            "waits": [*self._rollout(host), *self._waits(host, in_parts=False)],
            "conditions": self._conditions(host),
            "notes": self._remarks(host, str),
            "steps": [line for unit in self._planned_units(host) for line in planned_steps(unit)],
        }

    def _units_of(self, host: str) -> list[_Unit]:
        return list(self._units.get(host, {}).values())

    def _devices(self, host: str) -> Mapping[str, Any]:
        return self._units.get(host, {}).get(DEVICES, {})

    def _with_removal(self, host: str, *values: Removal) -> list[str]:
        return [unit["unit"] for unit in self._units_of(host) if unit.get("removal") in values]

    def _is_ignored(self, host: str, unit: _Unit) -> bool:
        """Whether the unit failed its task, and the play ignored or rescued that."""
        return "reason" in unit and unit["raised"] and host in self._survivors

    def _has_only_ignored_errors(self, host: str) -> bool:
        """Whether the host's task errors were ignored or rescued. They still count if it has no result at all."""
        return host in self._survivors and bool(self._units_of(host))

    def _is_failing(self, host: str) -> bool:
        units = self._units_of(host)
        if any("reason" in unit and not self._is_ignored(host, unit) for unit in units):
            return True
        return not self._has_only_ignored_errors(host) and (
            host in self._unresolved or (host in self._task_errors and not units)
        )

    def _reasons(self, host: str) -> tuple[dict[str, list[str]], dict[str, list[str]]]:
        """Return the waiting units and the failed units, each grouped by reason."""
        waits: dict[str, list[str]] = {}
        failed: dict[str, list[str]] = {}
        for unit in self._units_of(host):
            for reason in dict.fromkeys(wait["reason"] for wait in unit["pending"]):
                waits.setdefault(reason, []).append(unit["unit"])
            if "reason" in unit:
                failed.setdefault(unit["reason"], []).append(unit["unit"])
        return waits, failed

    def _row(self, host: str, header: tuple[str, ...]) -> tuple[str, ...]:
        waits, failed = self._reasons(host)
        all_units = [unit["unit"] for unit in self._units_of(host)]
        cells = (
            host,
            self._describe_state(host),
            ", ".join(self._changes(host, planned=header == PLAN_HEADER)) or "-",
            _grouped(waits, all_units),
            _grouped(failed, all_units),
        )
        return tuple(truncate(sanitize(cell), MAX_CELL_WIDTH) for cell in cells)

    def _describe_state(self, host: str) -> str:
        if rollout := self._rollouts.get(host):
            return describe_rollout(rollout, self._units_of(host))
        state = self._state(host)
        if state == "progressing":
            state = describe_progress(self._units_of(host))
        if self._broken_boots.get(host):
            state += ", next boot broken"
        return state

    def _changes(self, host: str, planned: bool) -> list[str]:
        """The units that changed, or would if `planned`. A removal is marked, and counts even if it took no step."""
        changed, removed = self._changed_and_removed(host, planned)
        mark = {"removal": "planned" if planned else "done"}
        labels = {name: name for name in changed}
        for name in removed:
            labels[name] = with_removal(name, mark)
        return list(labels.values())

    def _changed_and_removed(self, host: str, planned: bool) -> tuple[list[str], list[str]]:
        if planned:
            return self._would_change.get(host, []), self._with_removal(host, "planned")
        return self._changed.get(host, []), self._removed.get(host, [])

    def _state(self, host: str) -> str:
        """Return the host's state. One failed unit makes it failed, even while another unit waits."""
        units = self._units_of(host)
        if not units and host in self._task_errors:
            return "no result"
        if self._is_failing(host):
            return "failed"
        state = "ignored" if any("reason" in unit for unit in units) else summary.state_of(units).lower()
        return state_with_rollout(state, self._rollouts.get(host))

    def _rollout(self, host: str) -> list[str]:
        rollout = self._rollouts.get(host)
        return [rollout["message"]] if rollout else []

    def _failures(self, host: str) -> list[str]:
        def failure(unit: _Unit) -> list[str]:
            if self._is_ignored(host, unit):
                return [sentences(unit["msg"], IGNORED)]
            return [_failure(unit)] if "reason" in unit else []

        errors = [] if self._has_only_ignored_errors(host) else self._task_errors.get(host, [])
        return errors + self._merged(host, failure)

    def _removals(self, host: str) -> list[str]:
        """Describe the run's removals and releases, then those that the latest results leave pending."""
        removed = [{"unit": name, "removal": "done"} for name in self._removed.get(host, ())]
        left = [unit for unit in self._units_of(host) if unit.get("removal") != "done"]
        latest = self._devices(host)
        devices = latest.get("devices", {})
        is_plan = bool(self._planned.get(host) or self._planned_units(host))
        return [
            *describe_removals([*removed, *left]),
            *self._removed_settings.get(host, ()),
            *self._others[host].describe(self._units.get(host, {}), is_plan),
            *describe_releases({"released": self._released.get(host)}, planned=False),
            *describe_releases(devices if latest.get("predicted") else {**devices, "released": []}, planned=True),
        ]

    def _waits(self, host: str, in_parts: bool = True) -> list[str]:
        """Return why units are not converged. Planned steps are listed separately."""

        def waits(unit: _Unit) -> list[str]:
            if unit["predicted"] and not unit["pending"]:
                return []
            texts = {wait["message"]: "\n".join(parts_of(wait)) for wait in unit["pending"] if in_parts}
            reasons = [
                texts.get(message, message)
                for message in summary.unconverged_reasons(unit)
                if "reason" not in unit or message != unit["msg"]
            ]
            return [*reasons, *describe_running_work(unit)]

        return self._merged(host, waits)

    def _conditions(self, host: str) -> list[str]:
        """Return the conditions of the host and of units without waits. A wait covers its unit's conditions."""

        def of_unit(unit: _Unit) -> Iterable[str]:
            return [] if unit["pending"] else map(_condition, unit.get("conditions") or ())

        conditions = self._merged(host, of_unit)
        if boot := self._broken_boots.get(host):
            conditions.append(f"{NEXT_BOOT_BROKEN}: {boot}")
        return conditions

    def _notes(self, host: str) -> list[str]:
        return [f"note: {message}" for message in self._remarks(host, _short)]

    def _remarks(self, host: str, describe: Callable[[str], str]) -> list[str]:
        messages = [message for message in (*self._repaired.get(host, ()), self._layout_waits.get(host)) if message]
        if host in self._unresolved and self._has_only_ignored_errors(host):
            messages += [sentences(describe(error), IGNORED) for error in self._task_errors[host]]
        return messages + self._merged(host, lambda unit: map(describe, unit.get("notes") or ()))

    def _merged(self, host: str, get_messages: Any) -> list[str]:
        """Return each distinct message of the host's units once, prefixed with the units that report it."""
        units = self._units_of(host)
        all_units = [unit["unit"] for unit in units]
        messages = [(unit["unit"], message) for unit in units for message in get_messages(unit)]
        return [
            unit_names.named(name_units(names, all_units), message)
            for names, message in summary.group_by_text(messages)
        ]

    def _planned_units(self, host: str) -> list[_Unit]:
        return [unit for unit in self._units_of(host) if unit["predicted"]]

    def remedies(self, becomes: bool = False) -> list[str]:
        """Return each command that would end a wait, once for all its hosts."""
        hosts: dict[Remedy, dict[str, None]] = {}
        for name in self._hosts():
            for unit in self._units_of(name):
                find_remedy = planned_remedy_of if unit["predicted"] else remedy_of
                for wait in unit["pending"]:
                    if remedy := find_remedy(wait["reason"], unit, unit["caller"]):
                        hosts.setdefault(remedy, {})[name] = None
        texts = [remedy.describe(waiting, becomes) for remedy, waiting in hosts.items()]
        return [sanitize(line) for text in texts for line in text.split("\n")]


def _normalize_with_hints(result: Mapping[str, Any]) -> UnitResult:
    """Normalize a unit, but keep the keys of its waits that select a remedy. The fleet report has no use for them."""
    unit = normalize_unit(result)
    if unit["pending"]:
        originals = [wait for wait in result["pending"] if isinstance(wait, Mapping)]
        for wait, original in zip(unit["pending"], originals):
            wait.update(cast(WaitEntry, {key: original[key] for key in WAIT_HINTS if key in original}))
    return unit


def _group_by_message(messages: list[tuple[str, str]]) -> list[tuple[list[str], str]]:
    """Group hosts by message. Messages that differ only in the host's name count as one."""
    merged = summary.group_by_text((host, mask_host_name(host, text)) for host, text in messages)
    return [(hosts, unmask_host_name(hosts, text)) for hosts, text in merged]


def _group_plans(plans: list[tuple[str, str]]) -> list[tuple[list[str], str]]:
    """Group hosts by plan. No two hosts have the same GPUs, so a shared plan has placeholders for their UUIDs."""
    own = dict(plans)
    grouped = _group_by_message([(host, GPU_UUID.sub(r"\1-<UUID>", plan)) for host, plan in plans])
    groups = []
    for hosts, shared in grouped:
        plan = own[hosts[0]] if len(hosts) == 1 else shared
        groups.append((hosts, plan))
    return groups


def _merge_results(earlier: _Unit | None, unit: _Unit) -> _Unit:
    """Return the later result, keeping an earlier failure if its steps remain and were not retried."""
    if earlier is None or "reason" not in earlier or "reason" in unit or not summary.steps_left(unit):
        return unit
    kept = {key: value for key, value in earlier.items() if key in ("reason", "retryable", "msg", "raised", "removal")}
    return cast(_Unit, {**unit, **kept})


def _extend(by_host: dict[str, list[str]], host: str, names: Iterable[str]) -> None:
    by_host[host] = list(dict.fromkeys((*by_host.get(host, ()), *names)))


def _failure(unit: _Unit) -> str:
    """Return why a unit failed, and whether a retry may help."""
    return sentences(unit["msg"], RETRYABLE if unit.get("retryable") else NOT_RETRYABLE)


def _agent_actions(result: Mapping[str, Any]) -> list[str]:
    """Describe bcd agent's actions since the previous run: one line for repairs, and one for each removal or
    release.
    """
    agent = maybe(result.get("agent"), {"repairs": Each({"unit": TEXT, "action": Maybe(TEXT), "kind": Maybe(TEXT)})})
    entries = agent["repairs"] if agent else []
    removed = {entry["unit"] for entry in entries if entry["kind"] == "removed"}
    lines = [
        f"bcd agent {describe_agent_action(entry)}"
        for entry in entries
        if entry["kind"] and not (entry["kind"] == "removing" and entry["unit"] in removed)
    ]
    repairs = [entry["unit"] for entry in entries if not entry["kind"]]
    if repairs:
        steps = counted(len(repairs), "step")
        lines.append(f"bcd agent repaired drift since the last run: {', '.join(dict.fromkeys(repairs))} ({steps}).")
    return lines


def _condition(each: Mapping[str, Any]) -> str:
    return f"{each['type']}: {each['message']}"


def _is_unit(result: Mapping[str, Any]) -> bool:
    return {"unit", "state", "pending", "steps"} <= result.keys()


def _short(note: str) -> str:
    """Cut a long note between words, because half a version or a path would pass for a whole one."""
    return note if len(note) <= MAX_NOTE_LENGTH else note[: MAX_NOTE_LENGTH - 3].rsplit(" ", 1)[0] + " ..."


def _first_hosts(hosts: list[str]) -> str:
    if len(hosts) <= MAX_HOST_NAMES:
        return ", ".join(hosts)
    return join_first(hosts, MAX_HOST_NAMES - 1, rest=", {} more")


def _grouped(groups: Mapping[str, list[str]], all_units: list[str]) -> str:
    return "; ".join(f"{reason}: {name_units(units, all_units)}" for reason, units in groups.items()) or "-"

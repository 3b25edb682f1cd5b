# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state files in /var/lib/bcd-hostconfig, which carry information from one pass to the next.

Each is a JSON object with a `version` (see state_format.py), and is written only when its content changes.

* applied.json: the last applied settings of each unit, so that a unit that leaves the section can be removed.
* owed.json: pending follow-ups, such as running a generator, restarting a service or holding a package again.
* tried.json: the tries that fell short in this boot, and the output of those that had no effect.
* reboot.json: the units that wait for a reboot, the boot in which they reported it, and the waits of the boot before.
* asked.json: the last requested configuration (asked.py), which the agent maintains on a host without signed specs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from ..errors import NotKnownYet, StepFailed, Unreadable
from ..formats import released_wording
from .asked import SHAPE, Asked, decode, encode
from .host import Host
from .outcome import Pending
from .plan import History
from .predicted_host import PredictedHost
from .state_format import STATE, VERSION, Fields, StateFile, has_shape

TEXT = (str, None)
NUMBER = (int, None)


def _declare(name: str, shape: Fields, if_lost: str, version: int = VERSION) -> StateFile[Fields]:
    """Declare a file in which a mapping at the top may be missing, but not null."""
    empty: Fields = {key: {} for key, inner in shape.items() if isinstance(inner, dict)}
    return StateFile(
        f"{STATE}/{name}",
        is_valid=lambda fields: has_shape({**empty, **fields}, shape),
        decode=dict,
        encode=dict,
        if_lost=if_lost,
        version=version,
    )


APPLIED = _declare(
    "applied.json",
    {
        "units": {str: dict},  # a unit validates its own settings when it is applied
        "before": {str: (dict, None)},
        "observed_generation": NUMBER,
    },
    "a unit that a NodeSpec or a FleetConfig drops will not be removed unless you list it in `known`, or in "
    "bcd_converge_known for playbooks",
)
FOLLOW_UPS = _declare(
    "owed.json",
    {"units": {str: [str]}},
    "the pending follow-ups of an interrupted pass will be lost: run update-grub and systemctl daemon-reload "
    "manually, and check that stopped services are running, unloaded modules are loaded and packages are locked",
)
TRIES = _declare(
    "tried.json",
    {"units": {str: {str: str}}, "quotes": {str: {str: str}}, "boot_id": TEXT},
    "passes ignore it until then",
)
REBOOTS = _declare(
    "reboot.json",
    {"units": {str: str}, "ineffective": ([str], None), "earlier": ({str: str}, None), "boot_id": TEXT},
    "nothing is lost: the next pass reports pending reboots again",
)
ACCEPTED_INPUT = _declare(
    "asked.json",
    SHAPE,
    "the agent's disruption limit and the latest generation will be lost: converge with the latest input "
    "immediately afterwards",
    version=2,  # a program that reads only version 1 would apply other defaults, and undo a run
)
SHARED = _declare(  # format version 1 had the writers of single settings here; it is only read
    "shared.json",
    {"units": {str: {"section": {str: str}, "shared": {str: str}}}},
    "the next converge then drops the settings of tasks from the units that it lists",
)
PASS_FILES = (APPLIED, FOLLOW_UPS, TRIES, REBOOTS, ACCEPTED_INPUT)


def _with_entry(by_unit: Fields, unit: str, key: str, value: str | None) -> Fields:
    """Return a copy with one entry of a unit set, or removed for None. A unit without entries is left out."""
    units = dict(by_unit)
    entries = {name: saved for name, saved in units.pop(unit, {}).items() if name != key}
    if value is not None:
        entries[key] = value
    if entries:
        units[unit] = entries
    return units


class StateFiles:
    """The state files of one host. On a predicted host, changes stay in memory."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._cache: dict[StateFile[Fields], Fields] = {}
        self._ignored: dict[StateFile[Fields], str] = {}  # the error of each damaged file that a pass can do without
        self._asked: Asked | None = None
        self._stored: Fields = {}  # what asked.json has, in today's shape
        self._boot: str | None = None
        self.keeps_reboots = False  # whether the pass leaves reboot.json unchanged
        self.with_accepted: Callable[[Asked, str], Asked] | None = None  # adds what is saved with a unit's settings
        self.if_killed: Callable[[Asked], Asked] | None = None  # takes out what must not outlast a killed run

    @property
    def notes(self) -> tuple[str, ...]:
        """A message for each damaged file that the pass can safely ignore."""
        return tuple(self._ignored.values())

    def in_memory(self) -> StateFiles:
        """Return the same state files, for work whose follow-ups and tries must not reach the host."""
        return StateFiles(PredictedHost(self._host))

    def remove(self, file: StateFile[Any]) -> None:
        """Remove another state file, and keep the pass's cached answers, such as a resolver's. Raises StepFailed."""
        file.save(self._host, None)

    # Follow-ups and tries

    def history(self, unit: str) -> History:
        """Return the saved part of a unit's history. Tries from an earlier boot are ignored."""
        boot = self._boot_id()
        tries = self._tries_of_this_boot().get("units", {}).get(unit, {})
        follow_ups = self._load(FOLLOW_UPS).get("units", {}).get(unit, ())
        return History(boot_id=boot, follow_ups=frozenset(follow_ups), tried=dict(tries), applied=self.applied())

    def add_follow_ups(self, unit: str, follow_ups: tuple[str, ...]) -> None:
        """Save pending follow-ups. Call this before the step that schedules them."""
        units = dict(self._load(FOLLOW_UPS).get("units", {}))
        units[unit] = sorted({*units.get(unit, ()), *follow_ups})
        self._save(FOLLOW_UPS, {"units": units})

    def clear_follow_ups(self, unit: str, follow_ups: tuple[str, ...]) -> None:
        """Remove completed follow-ups."""
        units = dict(self._load(FOLLOW_UPS).get("units", {}))
        remaining = [name for name in units.pop(unit, ()) if name not in follow_ups]
        if remaining:
            units[unit] = remaining
        self._save(FOLLOW_UPS, {"units": units})

    def record_try(self, unit: str, name: str, result: str | None, group: str = "", quote: str = "") -> None:
        """Save the result of a try for this boot (see `History.tried`), and the quote of its group. None removes it."""
        earlier = self._tries_of_this_boot()
        record = {"boot_id": self._boot_id(), "units": _with_entry(earlier.get("units", {}), unit, name, result)}
        if quotes := _with_entry(earlier.get("quotes", {}), unit, group, quote or None):
            record["quotes"] = quotes
        self._save(TRIES, record)

    def quotes(self, unit: str) -> Mapping[str, str]:
        """Return, by step group, the sentence that quotes its last try in this boot, if that had no effect."""
        return dict(self._tries_of_this_boot().get("quotes", {}).get(unit, {}))

    def _tries_of_this_boot(self) -> Fields:
        record = self._load_optional(TRIES)
        return record if record.get("boot_id") == self._boot_id() else {}

    # The last applied configuration

    def applied(self) -> dict[str, Any]:
        """Return the last applied wire settings, by unit."""
        return dict(self._load(APPLIED).get("units", {}))

    def apply(self, unit: str, settings: Mapping[str, Any] | None) -> None:
        """Save a unit's settings before its first step, or None once the unit is removed."""
        record = self._load(APPLIED)
        units = {name: saved for name, saved in record.get("units", {}).items() if name != unit}
        if settings is not None:
            units[unit] = dict(settings)
        if units != record.get("units", {}):
            self._save(APPLIED, {**record, "units": units})

    def before_waiting(self) -> dict[str, Any]:
        """Return the earlier settings, or None, of each unit whose applied ones have waited ever since."""
        return dict(self._load(APPLIED).get("before", {}))

    def begin_waiting(self, unit: str, earlier: Mapping[str, Any] | None) -> None:
        """Save the settings that the host still has, unless those were waiting too."""
        self._save(APPLIED, {**self._load(APPLIED), "before": {unit: earlier, **self.before_waiting()}})

    def end_waiting(self, unit: str) -> None:
        """Forget the unit's earlier settings."""
        before = self.before_waiting()
        if unit not in before:
            return
        del before[unit]
        record = {**self._load(APPLIED), "before": before}
        if not before:
            del record["before"]
        self._save(APPLIED, record)

    def generation(self) -> int | None:
        """Return the generation of the last section that converged or failed."""
        generation = self._load(APPLIED).get("observed_generation")
        return generation if isinstance(generation, int) and not isinstance(generation, bool) else None

    def observe(self, generation: int) -> None:
        """Save the generation of a section that converged or failed."""
        self._save(APPLIED, {"units": {}, **self._load(APPLIED), "observed_generation": generation})

    # The last requested configuration

    def asked(self) -> Asked:
        """Return the content of asked.json. Raises StepFailed."""
        if self._asked is None:
            fields = self._load(ACCEPTED_INPUT)
            self._asked = decode(fields, self._read_shared, self.before_waiting) if fields else Asked()
            self._stored = encode(self._asked)
        return self._asked

    def _read_shared(self) -> Fields:
        return dict(self._read(SHARED).get("units", {}))

    def save_asked(self, record: Asked) -> None:
        """Write asked.json if its content changes. Only converge/accepted_input.py calls this. Raises StepFailed."""
        self.asked()
        fields = encode(self.if_killed(record) if self.if_killed else record)
        if fields != self._stored:
            self._save(ACCEPTED_INPUT, fields)
        self._asked = record
        self._stored = fields

    def accepted_units(self) -> dict[str, Any]:
        """Return the last accepted wire settings, by unit. Raises StepFailed."""
        units = self.asked().units
        return self.applied() if units is None else dict(units)

    def enforced_units(self) -> dict[str, Any]:
        """Return those of the accepted units that their writers have not dropped. Raises StepFailed."""
        return {unit: settings for unit, settings in self.accepted_units().items() if self.asked().is_enforced(unit)}

    def require_readable(self) -> None:
        """Raise StepFailed, before any step, if a file that every unit updates is damaged or from a newer release."""
        self.asked()
        self._load(REBOOTS)

    def is_requested(self, unit: str, settings: Mapping[str, Any] | None) -> bool:
        """Return whether these settings, or None for a removal, are already saved as requested."""
        units = self.asked().units
        return units is not None and units.get(unit) == settings

    # Reboots

    def reboot_reasons(self) -> dict[str, str]:
        """Return, by unit, why it waits for a reboot, as of the last pass in this boot."""
        record = self._load(REBOOTS)
        return dict(record.get("units", {})) if record.get("boot_id") == self._boot_id() else {}

    def rebooted_for(self) -> dict[str, str]:
        """Return the reboot reasons of an earlier boot, if no pass has run since the reboot."""
        record = self._load(REBOOTS)
        return {} if record.get("boot_id") in (None, self._boot_id()) else dict(record.get("units", {}))

    def ineffective_reboots(self) -> list[str]:
        """Return the units of `reboot_reasons` for which the last reboot should have been enough."""
        reasons = self.reboot_reasons()
        units = self._load(REBOOTS).get("ineffective")
        if units is None:
            return released_wording.ineffective_reboots(reasons)
        return [unit for unit in reasons if unit in units]

    def has_survived_reboot(self, unit: str) -> bool:
        """Return whether the unit waits for the same reason as in an earlier boot, and has changed nothing since."""
        reason = self.reboot_reasons().get(unit)
        return reason is not None and reason == self._earlier_reasons().get(unit)

    def _earlier_reasons(self) -> dict[str, str]:
        """Return the reboot reasons of an earlier boot that no pass has found outdated."""
        record = self._load(REBOOTS)
        if record.get("boot_id") != self._boot_id():
            return self.rebooted_for()
        return dict(record.get("earlier") or {})

    def save_reboot_waits(self, unit: str, pending: Iterable[Pending], has_changed: bool = False) -> None:
        """Save those of the unit's waits that need a reboot, in place of the earlier ones."""
        waits = [wait for wait in pending if wait.reason == "RebootRequired"]
        message = " ".join(wait.message for wait in waits)
        self.need_reboot(unit, message, any(wait.ineffective for wait in waits), has_changed)

    def need_reboot(self, unit: str, message: str, ineffective: bool = False, has_changed: bool = False) -> None:
        """Save why the unit waits for a reboot. An empty message clears the reason."""
        record = self._load(REBOOTS)
        units = {name: why for name, why in self.reboot_reasons().items() if name != unit}
        if message:
            units[unit] = message
        if self.keeps_reboots or not (units or record.get("units") or record.get("earlier")):
            return
        marked = [name for name in self.ineffective_reboots() if name != unit]
        if ineffective:
            marked.append(unit)
        earlier = self._earlier_reasons()
        if has_changed or earlier.get(unit) != message:
            earlier.pop(unit, None)
        saved = {"boot_id": self._boot_id(), "units": units, "ineffective": sorted(marked)}
        self._save(REBOOTS, {**saved, "earlier": earlier} if earlier else saved)

    def _boot_id(self) -> str:
        if self._boot is None:
            self._boot = self._host.boot_id()
        return self._boot

    # Files

    def _load(self, file: StateFile[Fields]) -> Fields:
        if file in self._cache:
            return self._cache[file]
        try:
            self._cache[file] = self._read(file)
        except Unreadable:
            raise
        except StepFailed:
            raise self._damage_error() from None
        return self._cache[file]

    def _read(self, file: StateFile[Fields]) -> Fields:
        try:
            return file.read(self._host) or {}
        except NotKnownYet:  # check mode without root
            return {}

    def _load_optional(self, file: StateFile[Fields]) -> Fields:
        """Load a file that a pass can do without. A damaged one reads as empty and adds a note."""
        if file not in self._cache:
            try:
                self._cache[file] = self._read(file)
            except Unreadable:
                raise
            except StepFailed as error:
                self._ignored[file] = error.message
                self._cache[file] = {}
        return self._cache[file]

    def _damage_error(self) -> StepFailed:
        """Return one error that names every damaged file, so that the operator can fix them all at once."""
        errors = []
        for file in PASS_FILES:
            try:
                self._read(file)
            except Unreadable:  # not a sign of damage
                continue
            except StepFailed as error:
                errors.append(error.message)
        return StepFailed(" ".join(errors), retryable=False)

    def _save(self, file: StateFile[Fields], record: Fields) -> None:
        record = {**record, "version": file.version}
        if record == self._load(file):
            return
        if not (self._host.predicted or file in self._ignored):  # a damaged file is never overwritten
            file.save(self._host, record)
        self._cache[file] = record

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state files in /var/lib/bcd-hostconfig, which carry information from one pass to the next.

Each is a JSON object with a `version` (see state_format.py), and is written only when its content changes.

* applied.json: the last applied settings of each unit, so that a unit that leaves the section can be removed.
* owed.json: pending follow-ups, such as running a generator, restarting a service or holding a package again.
* tried.json: the tries that fell short in this boot.
* reboot.json: the units that wait for a reboot, and the boot in which they reported it.
* asked.json: the last requested configuration, which the agent maintains on a host without signed specs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from ..errors import NotKnownYet, StepFailed, Unreadable
from ..formats import released_wording
from .host import Host, fix_hint
from .outcome import Pending
from .plan import History
from .predicted_host import PredictedHost
from .state_format import STATE, VERSION, has_shape, parse, render

TEXT, NUMBER = (str, None), (int, None)
# The shape of each record (see state_format.has_shape). A unit validates its own settings when it is applied.
SHAPES: dict[str, dict[str, Any]] = {
    "applied": {"units": {str: dict}, "observed_generation": NUMBER},
    "owed": {"units": {str: [str]}},
    "tried": {"units": {str: {str: str}}, "boot_id": TEXT},
    "reboot": {"units": {str: str}, "ineffective": ([str], None), "boot_id": TEXT},
    "asked": {
        "units": {str: dict},
        "limits": {str: str},
        "owners": {str: str},
        "newest": {str: NUMBER},
        "listed": ([str], None),
        "own": ([str], None),
        "numbering": ({str: [str]}, None),
        "selections": ({str: {str: str}}, None),
        "host": {"generation": NUMBER, "max_disruption": TEXT, "node_id": TEXT, "site": TEXT},
        "devices": {
            "assignments": ([{"allocation_id": str}], None),
            "passthrough": ([{"gpu": str, "instance": str}], None),
            "instances": ([dict], None),
            **dict.fromkeys(("generation", "slot_count"), NUMBER),
            **dict.fromkeys(("max_cdi_version", "signing_key", "node_id"), TEXT),
        },
    },
}

# The cost of moving each file away, for the message about a damaged one.
COST_OF_LOSS = {
    "applied": (
        "units that are no longer in the section will not be removed unless you list them in `known`, or in "
        "bcd_converge_known for playbooks"
    ),
    "owed": (
        "the pending follow-ups of an interrupted pass will be lost: run update-grub and systemctl daemon-reload "
        "manually, and check that stopped services are running, unloaded modules are loaded and packages are locked"
    ),
    "tried": "nothing is lost: the next pass tries again",
    "reboot": "nothing is lost: the next pass reports pending reboots again",
    "asked": (
        "the agent's disruption limit and the latest generation will be lost: converge with the latest input "
        "immediately afterwards"
    ),
}


class StateFiles:
    """The state files of one host. On a predicted host, changes stay in memory."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._cache: dict[str, dict[str, Any]] = {}
        self._ignored: dict[str, str] = {}  # by name: the error of each damaged file that a pass can do without
        self._options: Callable[[str], Mapping[str, Any]] = lambda _unit: {}
        self._boot: str | None = None
        self.keeps_reboots = False  # whether the pass leaves reboot.json unchanged

    @property
    def notes(self) -> tuple[str, ...]:
        """A message for each damaged file that the pass can safely ignore."""
        return tuple(self._ignored.values())

    def in_memory(self) -> StateFiles:
        """Return the same state files, for work whose follow-ups and tries must not reach the host."""
        return StateFiles(PredictedHost(self._host))

    # Follow-ups and tries

    def history(self, unit: str) -> History:
        """Return the saved part of a unit's history. Tries from an earlier boot are ignored."""
        boot = self._boot_id()
        tried = self._load_optional("tried")
        follow_ups = self._load("owed").get("units", {}).get(unit, ())
        tries = tried.get("units", {}).get(unit, {}) if tried.get("boot_id") == boot else {}
        return History(boot_id=boot, follow_ups=frozenset(follow_ups), tried=dict(tries), applied=self.applied())

    def add_follow_ups(self, unit: str, follow_ups: tuple[str, ...]) -> None:
        """Save pending follow-ups. Call this before the step that schedules them."""
        units = dict(self._load("owed").get("units", {}))
        units[unit] = sorted({*units.get(unit, ()), *follow_ups})
        self._save("owed", {"units": units})

    def clear_follow_ups(self, unit: str, follow_ups: tuple[str, ...]) -> None:
        """Remove completed follow-ups."""
        units = dict(self._load("owed").get("units", {}))
        remaining = [name for name in units.pop(unit, ()) if name not in follow_ups]
        self._save("owed", {"units": {**units, unit: remaining} if remaining else units})

    def record_try(self, unit: str, name: str, result: str | None) -> None:
        """Save the result of a try for this boot (see `History.tried`). None removes it."""
        boot = self._boot_id()
        record = self._load_optional("tried")
        units = dict(record.get("units", {})) if record.get("boot_id") == boot else {}
        tries = {key: value for key, value in units.pop(unit, {}).items() if key != name}
        if result is not None:
            tries[name] = result
        self._save("tried", {"boot_id": boot, "units": {**units, unit: tries} if tries else units})

    # The last applied configuration

    def applied(self) -> dict[str, Any]:
        """Return the last applied wire settings, by unit."""
        return dict(self._load("applied").get("units", {}))

    def apply(self, unit: str, settings: Mapping[str, Any] | None) -> None:
        """Save a unit's settings before its first step, or None once the unit is removed."""
        record = self._load("applied")
        units = {name: saved for name, saved in record.get("units", {}).items() if name != unit}
        if settings is not None:
            units[unit] = dict(settings)
        if units != record.get("units", {}):
            self._save("applied", {**record, "units": units})

    def generation(self) -> int | None:
        """Return the generation of the last section that converged or failed."""
        generation = self._load("applied").get("observed_generation")
        return generation if isinstance(generation, int) and not isinstance(generation, bool) else None

    def observe(self, generation: int) -> None:
        """Save the generation of a section that converged or failed."""
        self._save("applied", {"units": {}, **self._load("applied"), "observed_generation": generation})

    # The last requested configuration

    def accepted_input(self) -> dict[str, Any]:
        """Return the content of asked.json, or {} before the first pass. Raises StepFailed."""
        return dict(self._load("asked"))

    def accepted_units(self) -> dict[str, Any]:
        """Return the last accepted wire settings, by unit. Raises StepFailed."""
        asked = self._load("asked")
        return dict(asked["units"]) if "units" in asked else self.applied()

    def require_readable(self) -> None:
        """Raise StepFailed, before any step, if a file that every unit updates is damaged or from a newer release."""
        self._load("asked")
        self._load("reboot")

    def options(self, parts_for: Callable[[str], Mapping[str, Any]]) -> None:
        """Set the function that returns, for a unit, the other keys of asked.json to save with its settings."""
        self._options = parts_for

    def is_requested(self, unit: str, settings: Mapping[str, Any] | None) -> bool:
        """Return whether these settings, or None for a removal, are already saved as requested."""
        asked = self._load("asked")
        return "units" in asked and bool(asked["units"].get(unit) == settings)

    def save_accepted_input(self, **parts: Any) -> None:
        """Update top-level keys of asked.json before the first step. Raises StepFailed."""
        first: dict[str, Any] = {"units": {}} if "units" in parts and not self.is_from_first_release() else {}
        self._save("asked", {**first, **self._load("asked"), **parts})

    def is_from_first_release(self) -> bool:
        """Return whether release 0.1.0 created asked.json. Raises StepFailed.

        Its only trace is the order of the keys, which every release keeps: it wrote the options before `units`.
        """
        keys = [key for key in self._load("asked") if key in ("host", "limits", "units")]
        return keys not in ([], ["limits"]) and keys[0] != "units"

    def save_requested_unit(self, unit: str, settings: Mapping[str, Any] | None) -> None:
        """Save a unit's requested settings, or None for a removal. A new file starts from the applied units."""
        if self.is_requested(unit, settings):
            return
        asked = self._load("asked").get("units")
        units = {name: saved for name, saved in (self.applied() if asked is None else asked).items() if name != unit}
        self.save_accepted_input(
            units=units if settings is None else {**units, unit: dict(settings)}, **self._options(unit)
        )

    # Reboots

    def reboot_reasons(self) -> dict[str, str]:
        """Return, by unit, why it waits for a reboot, as of the last pass in this boot."""
        record = self._load("reboot")
        return dict(record.get("units", {})) if record.get("boot_id") == self._boot_id() else {}

    def rebooted_for(self) -> dict[str, str]:
        """Return the reboot reasons of an earlier boot, if no pass has run since the reboot."""
        record = self._load("reboot")
        return {} if record.get("boot_id") in (None, self._boot_id()) else dict(record.get("units", {}))

    def ineffective_reboots(self) -> list[str]:
        """Return the units of `reboot_reasons` for which the last reboot should have been enough."""
        reasons, units = self.reboot_reasons(), self._load("reboot").get("ineffective")
        return released_wording.ineffective_reboots(reasons) if units is None else [it for it in reasons if it in units]

    def save_reboot_waits(self, unit: str, pending: Iterable[Pending]) -> None:
        """Save those of the unit's waits that need a reboot, in place of the earlier ones."""
        waits = [wait for wait in pending if wait.reason == "RebootRequired"]
        self.need_reboot(unit, " ".join(wait.message for wait in waits), any(wait.ineffective for wait in waits))

    def need_reboot(self, unit: str, message: str, ineffective: bool = False) -> None:
        """Save why the unit waits for a reboot. An empty message clears the reason."""
        record = self._load("reboot")
        units = {name: why for name, why in self.reboot_reasons().items() if name != unit}
        if message:
            units[unit] = message
        if (units or record.get("units")) and not self.keeps_reboots:
            marked = [name for name in self.ineffective_reboots() if name != unit] + ([unit] if ineffective else [])
            self._save("reboot", {"boot_id": self._boot_id(), "units": units, "ineffective": sorted(marked)})

    def _boot_id(self) -> str:
        if self._boot is None:
            self._boot = self._host.boot_id()
        return self._boot

    # Files

    def _load(self, name: str) -> dict[str, Any]:
        if name in self._cache:
            return self._cache[name]
        try:
            self._cache[name] = self._read(name)
        except Unreadable:
            raise
        except StepFailed:
            raise self._damage_error() from None
        return self._cache[name]

    def _read(self, name: str, cost: str = "") -> dict[str, Any]:
        try:
            text = self._host.read(_path(name))
        except NotKnownYet:  # check mode without root
            return {}
        return {} if text is None else parse(_path(name), text, lambda record: _is_valid(name, record), cost)

    def _load_optional(self, name: str) -> dict[str, Any]:
        """Load a file that a pass can do without. A damaged one reads as empty and adds a note."""
        if name not in self._cache:
            try:
                self._cache[name] = self._read(name, "passes ignore it until then")
            except Unreadable:
                raise
            except StepFailed as error:
                self._ignored[name] = error.message
                self._cache[name] = {}
        return self._cache[name]

    def _damage_error(self) -> StepFailed:
        """Return one error that names every damaged file, so that the operator can fix them all at once."""
        errors = []
        for name in SHAPES:
            try:
                self._read(name, COST_OF_LOSS[name])
            except Unreadable:  # not a sign of damage
                continue
            except StepFailed as error:
                errors.append(error.message)
        return StepFailed(" ".join(errors), retryable=False)

    def _save(self, name: str, record: dict[str, Any]) -> None:
        record = {**record, "version": VERSION}
        if record == self._load(name):
            return
        if not (self._host.predicted or name in self._ignored):  # a damaged file is never overwritten
            try:
                self._host.write(_path(name), render(record), 0o600)
            except OSError as error:
                raise StepFailed(f"Cannot write {_path(name)}: {error.strerror or error}{fix_hint(error)}.") from None
        self._cache[name] = record


def _path(name: str) -> str:
    return f"{STATE}/{name}.json"


def _is_valid(name: str, record: dict[str, Any]) -> bool:
    """Return whether the record has its shape. A mapping at the top may be missing, but not null."""
    empty: dict[str, Any] = {key: {} for key, shape in SHAPES[name].items() if isinstance(shape, dict)}
    return has_shape({**empty, **record}, SHAPES[name])

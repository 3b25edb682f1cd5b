# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file patch.json: the progress of a requested reboot, and the requests that the host has finished."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from ...engine.state_format import STATE, Fields, StateFile, is_unix_time

if TYPE_CHECKING:
    from ...engine.host import Host
    from .updates import LeftOut, Versions

PATH = f"{STATE}/patch.json"
IDLE = "idle"
UNPATCHED = "unpatched"  # the reboot is next, and the run has no patch tasks
PATCHING = "patching"  # the patch tasks, or the checks after them, have not succeeded yet
PATCHED = "patched"
PHASES = (IDLE, UNPATCHED, PATCHING, PATCHED)
SHAPE = {"phase": str, "request": str, "boot_id": str, "driver": str, "causes": [str], "finished": [str]}
TASKS_SHAPE = {
    "tasks": (str, None),
    "updates_driver": (bool, None),
    "updates_system": (bool, None),
    "is_of_patch_playbook": (bool, None),
    "is_reboot_manual": (bool, None),
    "packages_digest": (str, None),
}
DATES_SHAPE = {
    "finished_at": (int, None),
    "patched_at": (int, None),
    "updated_at": (int, None),
    "installed_at": (int, None),
    "system_patched_at": (int, None),
}
VERSIONS_SHAPE = ({"kernel": str, "driver": str}, None)
RESULT_SHAPE = {
    "reboots": ([str], None),
    "unfinished": (str, None),
    "left_out": ([{"cause": str, "packages": [str], "message": str}], None),
    "before": VERSIONS_SHAPE,
    "after": VERSIONS_SHAPE,
    "known": ([str], None),
    "failed": VERSIONS_SHAPE,
    "sickness": (str, None),
    "abandoned_kernel": (str, None),
    "uninstallable_kernel": (str, None),
    "is_ignored": (bool, None),
}
# The file's keys for the fields that have another name.
KEYS = {"verified_at": "updated_at", "any_patch": "patched_at", "system_update": "system_patched_at"}
PLAIN = re.compile(r"[\w./:+-]+", re.ASCII)  # Ansible would evaluate or split other values of -e
AWAITS_REBOOT = "AwaitsReboot"
REBOOT_BY_HAND = (
    "It has its updates, but Ansible cannot reboot its own machine. Reboot it yourself, then run patch on it, which "
    "verifies it."
)
IF_REMOVED = "the host then repeats a finished bcd_reboot_request, and may return to service half patched"


class Attempt(NamedTuple):
    """The requested reboot that is in progress, with its patch. The phase is IDLE if there is none."""

    phase: str = IDLE
    request: str = ""
    boot_id: str = ""  # in which the phase began
    driver: str = ""  # loaded before the work
    causes: Sequence[str] = ()  # which the reboot must remove
    tasks: str = ""  # the path of the patch tasks on the controller
    updates_driver: bool = False
    updates_system: bool = False
    is_of_patch_playbook: bool = False
    is_reboot_manual: bool = False  # the host is the controller
    packages_digest: str = ""  # after the patch, if that is to show whether a repair has undone it

    @property
    def has_installed(self) -> bool:
        """Whether it has run its update or its tasks."""
        return self.phase == PATCHED and bool(self.tasks or self.updates_system or self.updates_driver)

    def awaits_manual_reboot(self, boot_id: str) -> bool:
        """Return whether a run has updated its own machine, which nobody has rebooted since."""
        return self.is_reboot_manual and self.boot_id == boot_id

    @property
    def playbook(self) -> str:
        """The playbook that finishes it. Up to release 1.7.0, reboot also began updates."""
        return "patch" if self.is_of_patch_playbook or self.updates_system or self.updates_driver else "reboot"

    def settings(self) -> list[str]:
        """Return NAME=VALUE for each variable that its playbook needs to finish it, under reboot's names."""
        values = self._values_for_patch() if self.playbook == "patch" else self._values_for_reboot()
        return [f"bcd_reboot_{name}={value}" for name, value in values.items() if PLAIN.fullmatch(value)]

    def _values_for_reboot(self) -> dict[str, str]:
        if self.phase != PATCHING:
            return {"request": self.request}
        return {"request": self.request, "patch_tasks": self.tasks, "if_needed": "" if self.request else "true"}

    def _values_for_patch(self) -> dict[str, str]:
        """By default, patch updates the system, and the driver whenever it updates the system."""
        values = {"patch_tasks": self.tasks, "request": self.request}
        if not self.updates_system:
            values.update(update_system="false", if_needed="" if self.tasks or self.updates_driver else "true")
        if self.updates_driver != self.updates_system:
            values.update(update_driver=str(self.updates_driver).lower())
        return values

    def settings_to_repeat(self) -> list[str]:
        """Also override another request and other tasks, which the command or the inventory may have."""
        settings = self.settings()
        if self.is_of_patch_playbook or self.phase != PATCHING or not self.tasks:
            return settings
        if not self.request:
            settings.insert(0, "bcd_reboot_request=")
        if not PLAIN.fullmatch(self.tasks):
            settings.append("bcd_reboot_patch_tasks=ITS_TASK_FILE")
        return settings


class LastPatch(NamedTuple):
    """The last patch, complete or not."""

    installed_at: int = 0
    verified_at: int = 0
    before: Versions | None = None  # running
    after: Versions | None = None  # installed
    left_out: Sequence[LeftOut] = ()
    known: Sequence[str] = ()  # the symptoms that predate it


class CompleteDates(NamedTuple):
    """When the host last lacked no update."""

    any_patch: int = 0
    system_update: int = 0  # the site's own tasks do not count


class FinishedRequests(NamedTuple):
    """The latest requests for which the host was verified."""

    finished: Sequence[str] = ()
    finished_at: int = 0  # of the last one
    reboots: Sequence[str] = ()  # those since the last patch, none of which had one
    unfinished: str = ""  # a request whose kept drain the last patch has ended

    @property
    def last(self) -> str:
        """The name of the last one, or ""."""
        return self.finished[-1] if self.finished else ""


class CanaryResult(NamedTuple):
    """What the host has shown to be wrong with a kernel or a driver."""

    failed: Versions | None = None  # it fell sick with these, or went back from them
    sickness: str = ""
    abandoned_kernel: str = ""  # it went back from this one, or has it although it is excluded
    uninstallable_kernel: str = ""  # it or a module failed to install or to build, and no patch has ended since
    is_ignored: bool = False  # by bcd_reboot_ignore_failed, until its next patch


class PatchRecord(NamedTuple):
    """The parts of the file. Its dates are Unix times, or 0 if unknown, as in a record of release 1.3.0."""

    attempt: Attempt = Attempt()
    last: LastPatch = LastPatch()
    complete_as_of: CompleteDates = CompleteDates()
    requests: FinishedRequests = FinishedRequests()
    canary: CanaryResult = CanaryResult()

    def has_booted_patch(self, boot_id: str) -> bool:
        """Return whether the host has rebooted since it installed its last patch."""
        if self.last.after is None or self.attempt.phase == PATCHING:
            return False
        return self.attempt.phase != PATCHED or self.attempt.boot_id != boot_id

    def with_sickness(self, running: Versions, findings: Sequence[str]) -> PatchRecord:
        """Return the record with the first new finding under the patch's versions. Each is named "ADDRESS CODE"."""
        new = [name for name in findings if name not in self.last.known]
        is_recorded = self.canary.sickness and self.canary.failed == running
        if not new or running != self.last.after or is_recorded:
            return self
        return self._replace(canary=self.canary._replace(failed=running, sickness=new[0].strip()))

    def with_uninstallable_kernel(self, release: str) -> PatchRecord:
        """Return the record with a kernel that has failed in service, or for "" without one."""
        return self._replace(canary=self.canary._replace(uninstallable_kernel=release))

    def history(self) -> PatchRecord:
        """Return the record without its attempt."""
        return self._replace(attempt=Attempt())


def to_fields(record: PatchRecord) -> Fields:
    """Return the record as the flat mapping of the file, which the controller and the host also exchange."""
    return {KEYS.get(name, name): value for part in record for name, value in part._asdict().items()}


def from_fields(fields: Mapping[str, Any]) -> PatchRecord:
    """Return the record for a flat mapping, which may lack any key."""

    def read(part: Any) -> Any:
        values = {name: fields.get(KEYS.get(name, name)) for name in part._fields}
        return part._replace(**{name: value for name, value in values.items() if value is not None})

    return PatchRecord(*map(read, PatchRecord()))


def _decode(fields: Fields) -> PatchRecord:
    record = from_fields(fields)
    requests = record.requests
    # In a record of release 1.4.0, only the dates show that the last request had no patch.
    was_reboot = requests.finished_at > max(record.complete_as_of.any_patch, record.last.verified_at)
    if was_reboot and requests.last not in requests.reboots:
        return record._replace(requests=requests._replace(reboots=[*requests.reboots, requests.last]))
    return record


def _is_valid(fields: Fields) -> bool:
    return fields["phase"] in PHASES and all(is_unix_time(fields.get(name) or 0) for name in DATES_SHAPE)


def _encode(record: PatchRecord) -> Fields:
    return {name: value for name, value in to_fields(record).items() if value or name in SHAPE}


FILE = StateFile(
    PATH,
    shape={**SHAPE, **TASKS_SHAPE, **DATES_SHAPE, **RESULT_SHAPE},
    is_valid=_is_valid,
    decode=_decode,
    encode=_encode,
    if_lost=IF_REMOVED,
)


def read_record(host: Host) -> PatchRecord:
    """Return the record, which is idle without a file. Raises StepFailed."""
    return FILE.read(host) or PatchRecord()

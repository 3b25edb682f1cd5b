# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file rollout.json: how far a rollout got on this host, and the configuration to roll back to."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from ...engine.state_format import STATE, Fields, StateFile
from .unverified import BASELINE_SHAPE

if TYPE_CHECKING:  # the controller imports this file
    from ...engine.host import Host

PATH = f"{STATE}/rollout.json"
DRAINING, APPLYING, FAILED, ROLLING_BACK, ROLLED_BACK, DONE = PHASES = (
    "draining",
    "applying",
    "failed",
    "rolling_back",
    "rolled_back",
    "done",
)
MID_CHANGE = (APPLYING, FAILED, ROLLING_BACK)  # the host may have neither the old configuration nor the new one
SHAPE = {
    "phase": str,
    "drained": bool,
    "reason": str,
    "driver": ({"version": str, "flavour": str}, None),
    "ignore_processes": (bool, None),
    "ignore_slurm": (bool, None),
    "clients": ([str], None),
    "pinning": ({"driver": str, "is_locked": bool, "package": str, "locks": [str]}, None),
    "toolkit": ({"version": str, "is_locked": bool}, None),
    "is_retry": (bool, None),
    "packager": (str, None),
    "substitute": (str, None),
    "returned": ({"run": str, "known": [str], "ready": [str], "baseline": BASELINE_SHAPE}, None),
    "accepted": {"units": {str: dict}, "host": dict, "limits": {str: str}, "newest": dict},
}
FACTS = ("phase", "drained", "reason", "driver")
IF_REMOVED = "bcd then forgets a failed rollout and the driver to roll back to"


class Pinning(NamedTuple):
    """What kept the `driver` of this version in place: package locks, and NVIDIA's pinning `package` or ""."""

    driver: str
    is_locked: bool
    package: str
    locks: list[str]  # the names of all locked packages, also those that belong to no driver


class Record(NamedTuple):
    """`driver` was loaded before the rollout, and `accepted` are the section's parts of asked.json from then.

    `returned` is the host's condition at the end of a successful rollout, with the `run` of its mark.
    """

    phase: str
    drained: bool
    reason: str
    driver: dict[str, str] | None
    accepted: dict[str, Any]
    ignore_processes: bool = False
    ignore_slurm: bool = False
    returned: dict[str, Any] | None = None
    clients: tuple[str, ...] = ()  # the processes that had a GPU open without computing before the change
    pinning: Pinning | None = None  # before the first attempt; releases up to 1.2.0 saved none
    is_retry: bool = False
    toolkit: dict[str, Any] | None = None  # its packages before the change; releases up to 1.3.0 saved none
    packager: str = ""  # of `driver`, where the distribution has several; releases up to 1.3.0 saved none
    substitute: str = ""  # the version that a rollback has chosen, because that of `driver` is no longer offered

    @property
    def rollback_driver(self) -> dict[str, str] | None:
        """The driver that a rollback installs."""
        if self.driver and self.substitute:
            return {**self.driver, "version": self.substitute}
        return self.driver


def _decode(fields: Fields) -> Record:
    head = (fields["phase"], fields["drained"], fields["reason"], fields.get("driver"))
    waivers = (fields.get("ignore_processes") is True, fields.get("ignore_slurm") is True)
    record = Record(*head, fields["accepted"], *waivers, fields.get("returned"), tuple(fields.get("clients") or ()))
    if pinning := fields.get("pinning"):
        record = record._replace(pinning=Pinning(*(pinning[name] for name in Pinning._fields)))
    record = record._replace(packager=fields.get("packager") or "", substitute=fields.get("substitute") or "")
    return record._replace(is_retry=fields.get("is_retry") is True, toolkit=fields.get("toolkit"))


def _encode(record: Record) -> Fields:
    return {**record._asdict(), "pinning": record.pinning._asdict() if record.pinning else None}


FILE = StateFile(
    PATH,
    shape=SHAPE,
    is_valid=lambda fields: fields["phase"] in PHASES,
    decode=_decode,
    encode=_encode,
    if_lost=IF_REMOVED,
)


def read_record(host: Host) -> Record | None:
    """Return the record, if there is one. Raises StepFailed."""
    return FILE.read(host)


def save_record(host: Host, record: Record | None) -> None:
    """Write the record, or remove it for None. Raises StepFailed."""
    FILE.save(host, record)


def record_facts(record: Record | None) -> dict[str, Any]:
    """Return the record for the host's facts, without the settings."""
    return {name: value for name, value in record._asdict().items() if name in FACTS} if record else {}

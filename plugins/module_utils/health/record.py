# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Findings, and the state file that carries them from one health check to the next."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, NamedTuple

from ..engine.state_format import HEALTH_RECORD, Fields, StateFile
from .verdicts import IGNORE, VERDICTS, Verdict

if TYPE_CHECKING:  # the controller imports this file
    from ..engine.host import Host

RECORD = HEALTH_RECORD

# The sources of findings.
LOG = "kernel-log"
SMI = "nvidia-smi"
RDMA = "rdma"

IF_REMOVED = "cleared findings of this boot then return, and those of earlier boots are lost"


class Finding(NamedTuple):
    """One kind of problem of one device.

    `uuid` is "" for an NVSwitch, and for a GPU that never told it. `count` is the number of lines in the kernel log,
    and `boot_id` the boot in which the problem was last seen. A reading that a user has cleared stays here, marked as
    `cleared`, until nvidia-smi reports something else.
    """

    code: str
    pci: str
    uuid: str
    message: str
    source: str
    boot_id: str
    verdict: Verdict = IGNORE
    count: int = 1  # type: ignore[assignment]  # tuple.count is not used
    logged_as_fatal: bool = False
    cleared: bool = False

    @property
    def is_of_switch(self) -> bool:
        """Whether the device is an NVSwitch."""
        return self.code.startswith("sxid-")


class Record(NamedTuple):
    """The state file.

    `position` is the time of the last error that was read from the kernel log of `boot_id`. `gpus` has the UUID of
    every GPU seen so far, by PCI address. `monitored` is false while only gpu_reset has written the file. `expected`
    is the number of GPUs that the host must have, or 0. `link_downs` has the counter of each RDMA port in that boot.
    """

    boot_id: str = ""
    position: int = -1
    gpus: Mapping[str, str] = {}
    findings: tuple[Finding, ...] = ()
    monitored: bool = False
    expected: int = 0
    link_downs: Mapping[str, int] = {}


FINDING_SHAPE = {**dict.fromkeys(Finding._fields, str), "count": int, "logged_as_fatal": bool, "cleared": bool}
SHAPE = {
    "boot_id": str,
    "position": int,
    "gpus": {str: str},
    "findings": [FINDING_SHAPE],
    "monitored": bool,
    "expected": (int, None),
    "link_downs": ({str: int}, None),
}


def _has_known_verdicts(fields: Fields) -> bool:
    return all(finding["verdict"] in VERDICTS for finding in fields["findings"])


def _decode(fields: Fields) -> Record:
    findings = tuple(Finding(*(finding[name] for name in Finding._fields)) for finding in fields["findings"])
    return Record(
        fields["boot_id"],
        fields["position"],
        fields["gpus"],
        findings,
        fields["monitored"],
        fields.get("expected") or 0,
        fields.get("link_downs") or {},
    )


def _encode(record: Record) -> Fields:
    fields = {key: value for key, value in record._asdict().items() if key not in ("expected", "link_downs") or value}
    return {**fields, "findings": [finding._asdict() for finding in record.findings]}


FILE = StateFile(RECORD, shape=SHAPE, is_valid=_has_known_verdicts, decode=_decode, encode=_encode, if_lost=IF_REMOVED)


def read_record(host: Host) -> Record:
    """Return the result of the last health check, which is empty before the first. Raises StepFailed."""
    return FILE.read(host) or Record()


def save_record(host: Host, record: Record) -> None:
    """Write the state file if it differs, and add any sickness to the patch record. Raises StepFailed."""
    FILE.update(host, record)
    if fatal := [finding for finding in open_findings(record) if finding.verdict != IGNORE]:
        from .since_patch import save_sickness

        save_sickness(host, [f"{finding.pci} {finding.code}" for finding in fatal])


def open_findings(record: Record) -> tuple[Finding, ...]:
    """Return the findings that no user has cleared, the worst first."""
    findings = (finding for finding in record.findings if not finding.cleared)
    return tuple(sorted(findings, key=lambda finding: (-VERDICTS.index(finding.verdict), finding.pci, finding.code)))

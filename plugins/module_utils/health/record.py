# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Findings, and the state file that carries them from one health check to the next."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from ..engine.state_format import HEALTH_RECORD, Fields, StateFile
from .verdicts import IGNORE, VERDICTS, Verdict

if TYPE_CHECKING:  # the controller imports this file
    from ..engine.host import Host

RECORD = HEALTH_RECORD

# The sources of findings.
LOG = "kernel-log"
SMI = "nvidia-smi"
RDMA = "rdma"
TEST = "test"
HISTORY = "history"

IF_REMOVED = "cleared findings of this boot then return, and those of earlier boots are lost"


class Finding(NamedTuple):
    """One kind of problem of one device.

    `uuid` is "" for an NVSwitch, and for a GPU that never told it. `count` is the number of lines in the kernel log,
    and `boot_id` the boot in which the problem was last seen. A reading that a user has cleared stays here, marked as
    `cleared`, until nvidia-smi reports something else. A test's finding has no `boot_id` from a repair until its next
    test. `level` is that of DCGM's diagnostic.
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
    level: int = 0

    @property
    def awaits_test(self) -> bool:
        """Whether the GPU has been repaired since it failed this test."""
        return self.source == TEST and not self.boot_id

    @property
    def is_of_switch(self) -> bool:
        """Whether the device is an NVSwitch."""
        return self.code.startswith("sxid-")


class Record(NamedTuple):
    """The state file.

    `position` is the time of the last error that was read from the kernel log of `boot_id`. `gpus` has the UUID of
    every GPU seen so far, by PCI address. `monitored` is false until gpu_health has run. `expected`
    is the number of GPUs that the host must have, or 0. `link_downs` has the counter of each RDMA port in that boot.
    `faults` keep CUDA from GPUs that may themselves be healthy. `repairs` has the times of those under `driver`, by
    UUID, and `machine` is the firmware's UUID of the host. `complete_in` is the last boot in which a pass saw all GPUs.
    """

    boot_id: str = ""
    position: int = -1
    gpus: Mapping[str, str] = {}
    findings: tuple[Finding, ...] = ()
    monitored: bool = False
    expected: int = 0
    link_downs: Mapping[str, int] = {}
    faults: tuple[Finding, ...] = ()
    repairs: Mapping[str, Sequence[int]] = {}
    driver: str = ""
    machine: str = ""
    complete_in: str = ""

    @property
    def has_problems(self) -> bool:
        """Whether a GPU was unfit for work at the last check."""
        return bool(self.faults) or any(finding.verdict != IGNORE for finding in open_findings(self))


FINDING_SHAPE = {
    **dict.fromkeys(Finding._fields, str),
    "count": int,
    "logged_as_fatal": bool,
    "cleared": bool,
    "level": (int, None),
}
# These are left out while they are empty.
OPTIONAL = (
    "expected",
    "link_downs",
    "faults",
    "repairs",
    "driver",
    "machine",
    "complete_in",
    "level",
)
SHAPE = {
    "boot_id": str,
    "position": int,
    "gpus": {str: str},
    "findings": [FINDING_SHAPE],
    "monitored": bool,
    "expected": (int, None),
    "link_downs": ({str: int}, None),
    "faults": ([FINDING_SHAPE], None),
    "repairs": ({str: [int]}, None),
    "driver": (str, None),
    "machine": (str, None),
    "complete_in": (str, None),
}


def _has_known_verdicts(fields: Fields) -> bool:
    return all(finding["verdict"] in VERDICTS for finding in fields["findings"])


def _given(fields: Fields, names: Sequence[str]) -> dict[str, Any]:
    return {name: fields[name] for name in names if name not in OPTIONAL or fields.get(name)}


def _decode(fields: Fields) -> Record:
    given = _given(fields, Record._fields)
    for name in given.keys() & {"findings", "faults"}:
        given[name] = tuple(Finding(**_given(finding, Finding._fields)) for finding in given[name])
    return Record(**given)


def _encode(record: Record) -> Fields:
    fields = _given(record._asdict(), Record._fields)
    for name in fields.keys() & {"findings", "faults"}:
        fields[name] = [_given(finding._asdict(), Finding._fields) for finding in fields[name]]
    return fields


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

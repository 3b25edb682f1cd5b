# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Assess a host's GPUs: the last check's findings, updated with the kernel log and nvidia-smi.

This is the one source of findings. It changes nothing, so `status`, the doctor and hold admission call it as it is,
and a health check saves its result.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from ..engine.codes import ConditionReason
from ..engine.host import Host
from ..engine.outcome import Condition
from ..engine.root_config import read_host_config
from ..errors import Refused, StepFailed, Unreadable
from ..formats.pci_address import normalize_pci_address
from ..formats.text import join_within
from ..nvidia.driver import loaded_driver
from . import kernel_log
from .description import describe
from .inventory import take_inventory
from .kernel_log import LoggedError
from .policy import Policy, read_policy
from .readings import Readings, read_gpus
from .record import LOG, RDMA, SMI, TEST, Finding, Record, open_findings, read_record
from .repairs import Repairs, find_worn, own_faults, recent_repairs, with_repair
from .tests import Tested, still_failing, with_results
from .verdicts import (
    CANNOT_COMPUTE,
    ECC_ERRORS,
    FLAP,
    IGNORE,
    REBOOT,
    REPLACE,
    RESET,
    RESIZED,
    WORN,
    Verdict,
    verdict_of,
)

CONDITION: Final = "GpuUnhealthy"
REASONS: dict[Verdict, ConditionReason] = {
    RESET: "ResetRequired",
    REBOOT: "RebootRequired",
    REPLACE: "ReplacementRequired",
}


class Health(NamedTuple):
    """An assessment. `events` are the log's errors since the last check; `errors` name what could not be read.

    `missing` are the addresses of the known GPUs that have left the bus.
    """

    record: Record = Record()
    policy: Policy = Policy()
    events: tuple[LoggedError, ...] = ()
    errors: tuple[str, ...] = ()
    missing: tuple[str, ...] = ()

    @property
    def findings(self) -> tuple[Finding, ...]:
        """The open findings, the worst first."""
        return open_findings(self.record)

    @property
    def fatal(self) -> tuple[Finding, ...]:
        """The open findings that call for an action."""
        return tuple(finding for finding in self.findings if finding.verdict != IGNORE)

    @property
    def to_repair(self) -> tuple[Finding, ...]:
        """The fatal findings, except those that only a test can end now."""
        return tuple(finding for finding in self.fatal if not finding.awaits_test)

    @property
    def against_work(self) -> tuple[Finding, ...]:
        """All that makes a GPU unfit for work: the fatal findings, and the faults of its driver or fabric."""
        return (*self.fatal, *self.record.faults)

    @property
    def is_resized(self) -> bool:
        """Whether this virtual machine has started with fewer GPUs."""
        return any(finding.code == RESIZED for finding in self.findings)

    @property
    def fault(self) -> str:
        """Why CUDA cannot use GPUs that may be healthy, or ""."""
        return " ".join(dict.fromkeys(fault.message for fault in self.record.faults))

    @property
    def conditions(self) -> tuple[Condition, ...]:
        """GpuUnhealthy with the worst verdict as its reason, or nothing."""
        if not self.against_work:
            return ()
        message = join_within(list(dict.fromkeys(map(describe, self.against_work))))
        reason = REASONS[self.fatal[0].verdict] if self.fatal else "CannotCompute"
        return (Condition(CONDITION, "true", reason, message),)


def is_monitored(host: Host) -> bool:
    """Return whether passes check this host's health. It reads two files and runs nothing. Raises StepFailed."""
    with suppress(Refused, Unreadable):  # every pass reports that by itself
        read_host_config(host)
        if (monitor := read_policy(host).monitor) is not None:
            return monitor
    record = read_record(host)
    return record.monitored or record.has_problems


def is_assessed(host: Host) -> bool:
    """Return whether the agent, and all that report or hand out GPUs, consult the health. Raises StepFailed."""
    if is_monitored(host):
        return True
    return is_allowed(host) and (loaded_driver(host) is not None or bool(read_record(host).gpus))


def is_allowed(host: Host) -> bool:
    """Return whether root has left the checks on. Raises StepFailed."""
    try:
        read_host_config(host)
    except (Refused, Unreadable):  # every pass reports that by itself
        return False
    return read_policy(host).monitor is not False


def assess(host: Host, expected: int | None = None, tested: Sequence[Tested] = ()) -> Health:
    """Return the current health, with the results of the tests that have just run.

    `expected` replaces the recorded number of GPUs that the host must have. Raises StepFailed for an invalid policy or
    a damaged state file.
    """
    from .rdma import with_flaps  # a pass over holds imports this file, also on a host that is not monitored

    policy = read_policy(host)
    last = read_record(host)
    boot_id = host.boot_id()
    readings = read_gpus(host)
    expected = last.expected if expected is None else expected
    gpus, lost, missing, machine = take_inventory(host, last, readings.uuids, readings.problems, expected)
    readings = readings._replace(problems={**readings.problems, **lost})
    log = _read_log(host, last)
    errors = (*readings.errors, *log.errors)
    loaded = loaded_driver(host)
    driver = loaded.version if loaded else last.driver

    earlier = _judged(_with_events(last.findings, log.late, last.gpus, last.boot_id), policy)
    findings, repairs = _after_repairs(host, last, earlier, driver)
    findings = [finding for finding in findings if not _is_resolved(finding, boot_id, gpus.values())]
    link_downs = last.link_downs if last.boot_id == boot_id else {}
    try:
        findings, link_downs = with_flaps(host, findings, link_downs, boot_id)
    except StepFailed as error:  # an error keeps a cordon in place, so it counts only if a flap would
        if verdict_of(FLAP, False, policy.verdicts) != IGNORE:
            errors += (error.message,)
    findings = _with_readings(_with_events(findings, log.events, gpus, boot_id), readings, gpus, boot_id)
    of_tests = [fault for fault in last.faults if fault.source == TEST and fault.uuid in readings.uuids.values()]
    findings = with_results(still_failing(host, [*findings, *of_tests]), tested, boot_id)
    of_tests = [finding for finding in findings if finding.code == CANNOT_COMPUTE]
    findings = _judged((finding for finding in findings if finding not in of_tests), policy)

    known = {(it.pci, it.code) for it in earlier} - {(event.pci, event.code) for event in log.events}
    new = [it for it in own_faults(findings, gpus) if (it.pci, it.code) not in known]
    findings = _with_worn(findings, _judged(find_worn(host, new, repairs), policy), gpus)
    faults = _read_faults(host, findings, of_tests, gpus)
    record = Record(boot_id, log.position, gpus, tuple(findings), last.monitored, expected, link_downs, faults)
    record = record._replace(repairs=repairs, driver=driver, machine=machine, complete_in=last.complete_in)
    return Health(record, policy, (*log.late, *log.events), errors, missing)


class _Log(NamedTuple):
    """The kernel's errors since the last check. `late` are those at the end of an earlier boot."""

    events: tuple[LoggedError, ...]
    late: tuple[LoggedError, ...]
    position: int
    errors: tuple[str, ...]


def _read_log(host: Host, last: Record) -> _Log:
    position = last.position if last.boot_id == host.boot_id() else -1
    events: tuple[LoggedError, ...] = ()
    errors: tuple[str, ...] = ()
    try:
        events = _after(position, kernel_log.read_errors(host, position))
    except StepFailed as error:
        errors = (error.message,)
    late: tuple[LoggedError, ...] = ()
    if last.boot_id not in ("", host.boot_id()):
        with suppress(StepFailed):  # only a persistent journal has the end of the last boot
            late = _after(last.position, kernel_log.read_journal(host, last.boot_id))
    return _Log(events, late, max((position, *(event.time for event in events))), errors)


def _after(position: int, events: Iterable[LoggedError]) -> tuple[LoggedError, ...]:
    return tuple(event for event in events if event.time > position)


def _judged(findings: Iterable[Finding], policy: Policy) -> list[Finding]:
    return [
        it._replace(verdict=verdict_of(it.code, it.logged_as_fatal, policy.verdicts, it.message)) for it in findings
    ]


def _after_repairs(host: Host, last: Record, findings: list[Finding], driver: str) -> tuple[list[Finding], Repairs]:
    """Account for a boot or a new driver since the last check. The driver may have caused the earlier faults."""
    if last.driver not in ("", driver):
        return [_awaiting_test(finding) for finding in findings if finding.code != WORN], {}
    repairs = last.repairs
    if last.boot_id != host.boot_id():
        if faults := own_faults((finding for finding in findings if not finding.awaits_test), last.gpus):
            repairs = with_repair(repairs, faults, host.time() - (host.uptime() or 0))
        findings = [*map(_awaiting_test, findings)]
    return findings, repairs and recent_repairs(repairs, host.time())


def _awaiting_test(finding: Finding) -> Finding:
    return finding._replace(boot_id="") if finding.source == TEST else finding


def _is_resolved(finding: Finding, boot_id: str, uuids: Collection[str]) -> bool:
    """A reboot ends every finding except those that need a test or another GPU."""
    if finding.verdict == REPLACE or finding.source == TEST:
        return bool(finding.uuid) and finding.uuid not in uuids
    return finding.boot_id != boot_id


def _with_worn(findings: list[Finding], new: list[Finding], gpus: Collection[str]) -> list[Finding]:
    """Add these findings of worn GPUs. No fault of such a GPU calls for another repair."""
    marked = {finding.uuid for finding in findings if finding.code == WORN}
    findings = [*findings, *(finding for finding in new if finding.uuid not in marked)]
    worn = {finding.uuid for finding in findings if (finding.code, finding.verdict) == (WORN, REPLACE)}
    useless = [fault for fault in own_faults(findings, gpus) if fault.uuid in worn]
    return [finding._replace(verdict=REPLACE) if finding in useless else finding for finding in findings]


def _read_faults(
    host: Host, findings: Iterable[Finding], of_tests: Iterable[Finding], gpus: Mapping[str, str]
) -> tuple[Finding, ...]:
    """Return the faults. One that the host shows by itself explains those that a test has found."""
    from .driver_fault import read_driver_fault

    has_lost_gpu = any(it.verdict in (REBOOT, REPLACE) and not it.cleared for it in findings)  # a query could hang
    message, uuids = ("", ()) if has_lost_gpu else read_driver_fault(host)
    if not message:
        return tuple(fault._replace(verdict=REBOOT) for fault in of_tests)
    fault = Finding(CANNOT_COMPUTE, "", "", message, SMI, host.boot_id(), REBOOT)
    return tuple(fault._replace(pci=pci, uuid=uuid) for pci, uuid in gpus.items() if uuid in uuids) or (fault,)


def _with_events(
    findings: Iterable[Finding], events: Iterable[LoggedError], gpus: Mapping[str, str], boot_id: str
) -> list[Finding]:
    by_key = {(finding.pci, finding.code): finding for finding in findings}
    for event in events:
        finding = Finding(event.code, event.pci, gpus.get(event.pci, ""), event.message, LOG, boot_id)
        earlier = by_key.get((event.pci, event.code), finding._replace(count=0))
        if earlier.logged_as_fatal and not event.fatal:
            finding = earlier
        fatal = event.fatal or earlier.logged_as_fatal
        by_key[event.pci, event.code] = finding._replace(count=earlier.count + 1, logged_as_fatal=fatal)
    return list(by_key.values())


def _with_readings(findings: list[Finding], readings: Readings, gpus: Mapping[str, str], boot_id: str) -> list[Finding]:
    """Replace the earlier readings. A GPU that cannot be read keeps them, so that silence never counts as health."""
    cleared = {(finding.pci, finding.code, finding.message) for finding in findings if finding.cleared}
    current = [
        Finding(code, pci, gpus.get(pci, ""), message, SMI, boot_id, cleared=(pci, code, message) in cleared)
        for pci, problems in readings.problems.items()
        for code, message in problems.items()
    ]
    kept = [
        finding for finding in findings if finding.source not in (SMI, RDMA) or finding.pci not in readings.problems
    ]
    return [*kept, *current]


def cleared_by_user(health: Health, addresses: Collection[str]) -> Record:
    """Return the record without the findings of these devices. A GPU that has left the bus is no longer expected."""
    record = health.record
    gone = {address for address in health.missing if address in addresses}
    findings = []
    for finding in record.findings:
        if finding.pci not in addresses:
            findings.append(finding)
        elif finding.source == SMI and finding.pci not in gone:
            findings.append(finding._replace(cleared=True))
    gpus = {address: uuid for address, uuid in record.gpus.items() if address not in gone}
    faults = tuple(fault for fault in record.faults if fault.source != TEST or fault.pci not in addresses)
    trusted = {record.gpus.get(address) for address in addresses}
    repairs = {uuid: times for uuid, times in record.repairs.items() if uuid not in trusted}
    return record._replace(findings=tuple(findings), gpus=gpus, faults=faults, repairs=repairs)


def cleared_by_reset(record: Record, addresses: Collection[str], now: int) -> Record:
    """Return the record after these GPUs were reset.

    nvidia-smi shows by itself whether a reading has gone, except for a count of past errors, which may survive.
    """
    findings = []
    for finding in record.findings:
        is_cured = finding.pci in addresses and finding.verdict in (IGNORE, RESET)
        if finding.pci in addresses and finding.source == TEST:
            findings.append(_awaiting_test(finding))
        elif not (is_cured and finding.source == LOG):
            findings.append(finding._replace(cleared=True) if is_cured and finding.code == ECC_ERRORS else finding)
    faults = [it for it in own_faults(record.findings, record.gpus) if it.pci in addresses and not it.awaits_test]
    return record._replace(findings=tuple(findings), repairs=with_repair(record.repairs, faults, now))


def findings_against_holds(host: Host) -> tuple[Finding, ...]:
    """Return the findings that keep new holds off their GPUs. Raises StepFailed."""
    return assess(host).against_work if is_assessed(host) and not read_policy(host).allow_holds else ()


def affects(finding: Finding, uuid: str, pci: str) -> bool:
    """Return whether the finding makes this GPU sick. Every GPU of a board depends on each NVSwitch."""
    if finding.is_of_switch or (finding.code == CANNOT_COMPUTE and not finding.pci):
        return True
    if finding.uuid:
        return finding.uuid == uuid
    return finding.pci == normalize_pci_address(pci)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Assess a host's GPUs: the last check's findings, updated with the kernel log and nvidia-smi.

This is the one source of findings. It changes nothing, so `status`, the doctor and hold admission call it as it is,
and a health check saves its result.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from ..engine.codes import ConditionReason
from ..engine.host import Host
from ..engine.outcome import Condition
from ..engine.root_config import read_host_config
from ..errors import Refused, StepFailed, Unreadable
from ..formats.pci_address import kernel_address, normalize_pci_address
from ..formats.text import join_within
from ..nvidia.driver import loaded_driver
from ..nvidia.pci import BUS, list_display_devices
from . import kernel_log
from .description import describe
from .kernel_log import LoggedError
from .policy import Policy, read_policy
from .readings import Problems, Readings, read_gpus
from .record import LOG, SMI, Finding, Record, open_findings, read_record
from .verdicts import ECC_ERRORS, FLAP, IGNORE, LOST, REBOOT, REPLACE, RESET, TOO_FEW, Verdict, verdict_of

CONDITION: Final = "GpuUnhealthy"
REASONS: dict[Verdict, ConditionReason] = {
    RESET: "ResetRequired",
    REBOOT: "RebootRequired",
    REPLACE: "ReplacementRequired",
}
MISSING = "The GPU is no longer on the PCI bus."
UNBOUND = "The GPU is on the PCI bus, but the driver has not taken it. The kernel log says why."
WHOLE_HOST = ""  # in the place of an address

Bus = Mapping[str, tuple[str, str]]  # the model and the driver of each display device, by address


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
    def conditions(self) -> tuple[Condition, ...]:
        """GpuUnhealthy with the worst verdict as its reason, or nothing."""
        fatal = self.fatal
        if not fatal:
            return ()
        message = join_within([describe(finding) for finding in fatal])
        return (Condition(CONDITION, "true", REASONS[fatal[0].verdict], message),)


def is_monitored(host: Host) -> bool:
    """Return whether passes check this host's health. It reads two files and runs nothing. Raises StepFailed."""
    try:
        read_host_config(host)
    except (Refused, Unreadable):  # every pass reports that by itself
        return read_record(host).monitored
    monitor = read_policy(host).monitor
    return read_record(host).monitored if monitor is None else monitor


def is_assessed(host: Host) -> bool:
    """Return whether the doctor and a new hold consult the health, which needs no earlier check. Raises StepFailed."""
    if is_monitored(host):
        return True
    try:
        read_host_config(host)
    except (Refused, Unreadable):  # every pass reports that by itself
        return False
    return read_policy(host).monitor is None and loaded_driver(host) is not None


def assess(host: Host, expected: int | None = None) -> Health:
    """Return the current health. `expected` replaces the recorded number of GPUs that the host must have.

    Raises StepFailed for an invalid policy or a damaged state file.
    """
    from .rdma import with_flaps  # a pass over holds imports this file, also on a host that is not monitored

    policy = read_policy(host)
    last = read_record(host)
    boot_id = host.boot_id()
    readings = read_gpus(host)
    expected = last.expected if expected is None else expected
    gpus, lost, missing = _inventory(host, last.gpus, readings, expected)
    readings = readings._replace(problems={**readings.problems, **lost})
    position = last.position if last.boot_id == boot_id else -1
    errors = readings.errors
    try:
        events = _after(position, kernel_log.read_errors(host, position))
    except StepFailed as error:
        events = ()
        errors = (*errors, error.message)
    late: tuple[LoggedError, ...] = ()
    if last.boot_id not in ("", boot_id):
        with suppress(StepFailed):  # only a persistent journal has the end of the last boot
            late = _after(last.position, kernel_log.read_journal(host, last.boot_id))

    def unresolved(findings: Iterable[Finding]) -> list[Finding]:
        judged = (
            finding._replace(
                verdict=verdict_of(finding.code, finding.logged_as_fatal, policy.verdicts, finding.message)
            )
            for finding in findings
        )
        return [finding for finding in judged if not _is_resolved(finding, boot_id, gpus.values())]

    findings = unresolved(_with_events(last.findings, late, last.gpus, last.boot_id))
    link_downs = last.link_downs if last.boot_id == boot_id else {}
    try:
        findings, link_downs = with_flaps(host, findings, link_downs, boot_id)
    except StepFailed as error:  # an error keeps a cordon in place, so it counts only if a flap would
        if verdict_of(FLAP, False, policy.verdicts) != IGNORE:
            errors += (error.message,)
    findings = unresolved(_with_readings(_with_events(findings, events, gpus, boot_id), readings, gpus, boot_id))
    position = max((position, *(event.time for event in events)))
    record = Record(boot_id, position, gpus, tuple(findings), last.monitored, expected, link_downs)
    return Health(record, policy, (*late, *events), errors, tuple(missing))


def _after(position: int, events: Iterable[LoggedError]) -> tuple[LoggedError, ...]:
    return tuple(event for event in events if event.time > position)


def _inventory(
    host: Host, known: Mapping[str, str], readings: Readings, expected: int
) -> tuple[dict[str, str], dict[str, Problems], list[str]]:
    """Return the UUIDs by address, the problems that only the bus shows, and the addresses of missing GPUs."""
    bus = {normalize_pci_address(name) or name: (model, driver) for name, model, driver in list_display_devices(host)}
    present = {*bus, *readings.uuids}
    unlisted = {address: uuid for address, uuid in known.items() if uuid not in readings.uuids.values()}
    missing = []
    # GPUs are missing only if the host has fewer than before, because a virtual machine can start with other addresses.
    if len(present - _foreign_gpus(bus, known)) < len(known):
        missing = [address for address in unlisted if address not in present]
    kept = {address: uuid for address, uuid in unlisted.items() if address in present or address in missing}
    problems: dict[str, Problems] = {WHOLE_HOST: {}}
    if len(present) < expected:
        problems[WHOLE_HOST] = {TOO_FEW: f"It has {len(present)} of the {expected} expected GPUs."}
    for address in _unbound_gpus(host, bus, readings):
        problems[address] = {LOST: UNBOUND}
    for address in missing:
        problems[address] = {LOST: MISSING}
    return dict(sorted({**kept, **readings.uuids}.items())), problems, missing


def _foreign_gpus(bus: Bus, known: Collection[str]) -> set[str]:
    """Return the new GPUs that another driver has, such as vfio-pci. They do not stand in for a known one."""
    return {pci for pci, (_model, driver) in bus.items() if driver not in ("", "nvidia") and pci not in known}


def _unbound_gpus(host: Host, bus: Bus, readings: Readings) -> list[str]:
    """Return the GPUs that the driver should have taken. It may not support a model that it has no GPU of."""
    models = {model for pci, (model, _driver) in bus.items() if pci in readings.problems}
    unbound = [pci for pci, (model, driver) in bus.items() if not driver and model in models and is_offered(host, pci)]
    return [pci for pci in unbound if pci not in readings.problems]


def is_offered(host: Host, pci: str) -> bool:
    """Return whether the kernel offers the device to its driver, and has not been told to keep it for another."""
    return (host.read(f"{BUS}/{kernel_address(pci)}/driver_override") or "").strip() in ("", "(null)", "nvidia")


def _is_resolved(finding: Finding, boot_id: str, uuids: Collection[str]) -> bool:
    """A reboot ends every finding except those that need another GPU."""
    if finding.verdict == REPLACE:
        return bool(finding.uuid) and finding.uuid not in uuids
    return finding.boot_id != boot_id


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
    kept = [finding for finding in findings if finding.source == LOG or finding.pci not in readings.problems]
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
    return record._replace(findings=tuple(findings), gpus=gpus)


def cleared_by_reset(record: Record, addresses: Collection[str]) -> Record:
    """Return the record after these GPUs were reset.

    nvidia-smi shows by itself whether a reading has gone, except for a count of past errors, which may survive.
    """
    findings = []
    for finding in record.findings:
        is_cured = finding.pci in addresses and finding.verdict in (IGNORE, RESET)
        if not (is_cured and finding.source == LOG):
            findings.append(finding._replace(cleared=True) if is_cured and finding.code == ECC_ERRORS else finding)
    return record._replace(findings=tuple(findings))


def findings_against_holds(host: Host) -> tuple[Finding, ...]:
    """Return the findings that keep new holds off their GPUs. Raises StepFailed."""
    return assess(host).fatal if is_assessed(host) and not read_policy(host).allow_holds else ()


def affects(finding: Finding, uuid: str, pci: str) -> bool:
    """Return whether the finding makes this GPU sick. Every GPU of a board depends on each NVSwitch."""
    if finding.is_of_switch:
        return True
    if finding.uuid:
        return finding.uuid == uuid
    return finding.pci == normalize_pci_address(pci)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run a health check: assess the GPUs, save the findings, and cordon or uncordon the host if root asks for that.

The module gpu_health, a whole section and the agent all run this check.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ...converge.result import error_result, with_warnings
from ...converge.session import NO_ROOT, condition_journal, needs_helper, open_host
from ...engine.host import Host
from ...engine.state_files import StateFiles
from ...errors import BcdError, NotKnownYet, Refused, StepFailed
from ...health.assessment import Health, assess, cleared_by_user, is_assessed, is_monitored
from ...health.record import Finding, read_record, save_record
from ...health.retest import with_due_tests
from ...health.verdicts import IGNORE, REBOOT, VERDICTS
from ...nvidia.driver import driver_gpus
from ...nvidia.gpu import EVERY_GPU, Gpu, describe_unmatched, matches, parse_selects
from ...nvidia.pci import with_pci_ids
from ..helper_client.client import call_helper
from .pools import IN_INVENTORY, describe_capped
from .quarantine import Quarantine, has_marks, service_outcomes, update_quarantine
from .text import AWAITED_LEVEL, DRIVER_FAULT, cannot_compute, describe_finding, format_health

NAME = "gpu-health"
CLEAR_NEEDS_ROOT = "Only root can clear findings; the helper cannot. Set become: true for this task."
LOWER_NEEDS_ROOT = "Only root can lower expected_gpus; the helper cannot. Set become: true for this task."
CAP_NEEDS_ROOT = "Without root this check is not saved, and the next pass may cordon the host."
FINDING_KEYS = ("code", "verdict", "uuid", "pci", "message", "count", "source")
MAX_EVENTS = 100  # in one result


def health_result(
    check_mode: bool,
    clear: Sequence[str] = (),
    expected_gpus: int | None = None,
    may_lower: bool = True,
    may_cordon: bool | None = None,
) -> dict[str, Any]:
    """Return the module's result. From the first check on, passes monitor the host, and expect as many GPUs."""
    try:
        if expected_gpus is not None and expected_gpus < 0:
            raise Refused(f"Invalid expected_gpus {expected_gpus}: use the number of GPUs, or 0 to expect none.")
        if needs_helper():
            if clear:
                raise StepFailed(CLEAR_NEEDS_ROOT, retryable=False)
            expectation = {} if expected_gpus is None else {"expected_gpus": expected_gpus}
            if may_cordon is False:
                return _without_cordon(call_helper("host.health", check=True, **expectation))
            return call_helper("host.health", check=check_mode, **expectation)
        with open_host(check_mode, NAME, outside=True) as (host, records):
            if host.uid() != 0:  # in check mode
                raise StepFailed(NO_ROOT)
            if not may_lower and expected_gpus is not None and expected_gpus < read_record(host).expected:
                raise StepFailed(LOWER_NEEDS_ROOT, retryable=False)
            assessed = with_due_tests(host, assess(host, expected_gpus))
            record = cleared_by_user(assessed, _addresses(clear, assessed, host))
            health = assessed._replace(record=record._replace(monitored=True))
            result = _save_and_act(health, host, records, may_cordon)
    except BcdError as error:
        return error_result(error)
    cleared = len(assessed.findings) - len(health.findings)
    result = {**result, "cleared": cleared, "changed": result["changed"] or bool(cleared)}
    failure = {"msg": result["error"], "reason": "StepFailed", "retryable": True} if result["error"] else {}
    from ..metrics.export import export_metrics  # a pass imports this file too

    warnings = [] if check_mode else export_metrics(None, host)
    return with_warnings({**result, **failure, "report": format_health(result)}, warnings)


def _without_cordon(predicted: dict[str, Any]) -> dict[str, Any]:
    """Return a check that saved nothing, as an account may not make the host set root's policy aside."""
    if predicted.get("cordon_state") != "due":
        return {**predicted, "changed": False}
    capped = f"{describe_capped(IN_INVENTORY, predicted['max_cordons'])} {CAP_NEEDS_ROOT}"
    result = {**predicted, "changed": False, "steps": [], "cordon_state": "capped", "capped": capped}
    return {**result, "report": format_health(result)}


def _addresses(clear: Sequence[str], health: Health, host: Host) -> set[str]:
    """Return the PCI addresses of the devices to clear. Raises Refused for a GPU that the host does not have."""
    devices = {**{finding.pci: finding.uuid for finding in health.record.findings}, **health.record.gpus}
    listed = {gpu.pci: (index, gpu.model) for index, gpu in enumerate(driver_gpus(host) if clear else ())}
    gpus = [
        Gpu(index, uuid, pci, model) for pci, uuid in devices.items() for index, model in [listed.get(pci, (-1, ""))]
    ]
    gpus = [with_pci_ids(host, gpu) for gpu in gpus if clear]
    addresses: set[str] = set()
    for select in parse_selects(clear, "clear"):
        named = {gpu.pci for gpu in gpus if matches(select, gpu)}
        if not (named or select.kind == "pci" or select == EVERY_GPU):  # a switch is known only while it has findings
            raise Refused(describe_unmatched("clear", select, [gpu for gpu in gpus if gpu.pci in health.record.gpus]))
        addresses |= named
    return addresses


def failure_message(result: Mapping[str, Any], fail_on: str) -> str:
    """Return the problems that fail the task, or "". A driver that cannot compute ranks with the verdict reboot."""
    verdicts = VERDICTS[VERDICTS.index(fail_on) :] if fail_on in VERDICTS else ()
    failing = [describe_finding(finding) for finding in result.get("findings", ()) if finding["verdict"] in verdicts]
    if REBOOT in verdicts and cannot_compute(result):
        failing += ["The installed driver cannot compute.", *result["unreadable"], *result["notes"]]
    return " ".join((*failing, result.get("msg", ""))).strip()


def current_health(predicted: Host) -> dict[str, Any] | None:
    """Return the result that a check would have now, or None if the host is not assessed."""
    result = check_in_pass(predicted, StateFiles(predicted), is_assessed)
    return result and {**result, "changed": False}


def check_host(predicted: Host) -> dict[str, Any]:
    """Return the result that a check would have now, whether or not the host is monitored. Raises BcdError."""
    return _save_and_act(assess(predicted), predicted, StateFiles(predicted))


def check_in_pass(
    host: Host, records: StateFiles, is_due: Callable[[Host], bool] = is_monitored
) -> dict[str, Any] | None:
    """Check a host that `is_due` as part of a pass, and return None for any other. An error never fails the pass."""
    try:
        if is_due(host):
            return _save_and_act(with_due_tests(host, assess(host)), host, records)
        if has_marks(host):  # monitoring was turned off
            return _result(Health(), update_quarantine(Health(), host, records))
    except NotKnownYet:  # check mode without root
        pass
    except BcdError as error:
        return _result(Health(), Quarantine(error=error.message), known=False)
    return None


def _save_and_act(health: Health, host: Host, records: StateFiles, may_cordon: bool | None = None) -> dict[str, Any]:
    unsaved = ""
    try:
        save_record(host, health.record)
    except StepFailed as error:  # a full disk must not hide the findings
        unsaved = error.message
    quarantine = update_quarantine(health, host, records, may_cordon)
    if journal := condition_journal(host, records):
        notes = journal.observe_health(health.conditions, is_conclusive=not (health.errors or unsaved))
        if health.policy.cordon:  # the check has then looked at the services too
            notes += journal.observe_units(service_outcomes(host), is_whole=False)
        quarantine = quarantine._replace(notes=(*quarantine.notes, *dict.fromkeys(notes)))
    quarantine = quarantine._replace(error=f"{unsaved} {quarantine.error}".strip())
    return _result(health, quarantine)


def _result(health: Health, quarantine: Quarantine, known: bool = True) -> dict[str, Any]:
    findings = health.findings
    notes = [health.fault] if health.fault and health.fault not in health.errors else []
    return {
        "changed": quarantine.changed,
        "healthy": not health.against_work if known else None,
        "verdict": findings[0].verdict if findings else IGNORE,
        "findings": [*map(_finding_result, findings)],
        "events": [{"code": it.code, "pci": it.pci, "message": it.message} for it in health.events[-MAX_EVENTS:]],
        "conditions": [condition._asdict() for condition in health.conditions],
        "unreadable": list(health.errors),
        "cordon_reasons": list(quarantine.reasons),
        "cordon_state": quarantine.state,
        "max_cordons": health.policy.max_cordons,
        "capped": quarantine.capped,
        "steps": [{"action": it.action, "disruption": it.disruption, "done": it.done} for it in quarantine.steps],
        "notes": [*notes, *quarantine.notes],
        "error": quarantine.error,
        **({DRIVER_FAULT: [fault.pci for fault in health.record.faults]} if health.fault else {}),
    }


def _finding_result(finding: Finding) -> dict[str, Any]:
    awaited = {AWAITED_LEVEL: finding.level} if finding.awaits_test else {}
    return {**{key: getattr(finding, key) for key in FINDING_KEYS}, **awaited}

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`bcd agent`: reapply the last accepted configuration at boot and every ten minutes, without a controller.

On a host that requires signatures, that is the last accepted signed spec, which every pass verifies again. On any
other host it is asked.json (converge/accepted_input.py). The agent uses the same code and lock as an Ansible run,
stays within the disruption that was allowed then, and never reboots.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Mapping
from signal import SIGTERM, signal
from typing import Any, NamedTuple, cast

from ...converge import join_token, summary
from ...converge.devices.all_holds import converge_holds, report, with_signed_options
from ...converge.exit_status import CONVERGED, FAILED, PROGRESSING
from ...converge.finished import HOST, Pass
from ...converge.node_spec.desired import accepted_config
from ...converge.options import HoldsOptions, SectionOptions
from ...converge.repairs import AGENT, Repair, record_pass
from ...converge.result import as_valid_utf8, render_unit
from ...converge.session import open_for_holds
from ...converge.summary import describe_removals
from ...engine import host
from ...engine.codes import WaitReason
from ...engine.lock import LockHeld
from ...engine.outcome import Outcome, describe_bug
from ...engine.results import UnitResult
from ...engine.state_files import StateFiles
from ...engine.state_format import IMAGE_MARKER
from ...errors import BcdError, Refused, StepFailed
from ...health.assessment import is_assessed, is_monitored
from ...health.record import RECORD as HEALTH_RECORD
from ...operations.health.check import NAME as HEALTH
from ...operations.health.check import check_in_pass
from ...operations.health.text import format_health
from ...operations.metrics.export import export_metrics
from ...operations.passes.section import converge_section
from ...operations.reset.plan import NAME as RESET
from ...operations.reset.restore import finish_reset
from ...trust.config import config_warnings, manages_units
from ..console import write_stream
from .limits import limited_units, maintenance_reason

Logger = Callable[[str], None]

EXTERNAL_WAITS: tuple[WaitReason, ...] = ("Busy", "RebootRequired", "HeldBack")  # another pass cannot resolve them


class SectionOutcome(NamedTuple):
    """The outcome of one section: the exit status, the section's state and message, and the repairs.

    The metrics need its `results`, or the `error` that came before any.
    """

    status: int
    state: str
    message: str
    repairs: tuple[Repair, ...] = ()
    results: tuple[Mapping[str, Any], ...] = ()
    error: BcdError | None = None
    warnings: tuple[str, ...] = ()


# -- a pass


def run(log: Logger | None = None) -> int:
    """Run one pass and return the exit status. `log` receives a line for each repair and each section's outcome.

    The agent yields to a pass that holds the lock for long, since that pass does the work. A stream of short lock
    holders, such as a hostile account's helper requests, must not starve it.
    """
    emit = log_line if log is None else log
    try:
        with _IgnoreSigterm(), open_for_holds(False, "bcd agent") as (host, records):
            if host.exists(IMAGE_MARKER):  # the pass would write the builder's hardware into the image
                emit(f"Skipped until the next boot, after a run with target: image. To resume, remove {IMAGE_MARKER}.")
                return CONVERGED
            return reapply(host, records, emit)
    except LockHeld as error:
        emit(f"Skipped because another pass is running. {error.message}")
        return CONVERGED
    except (Refused, StepFailed) as error:
        emit(error.message)
        _export(Pass(HOST, error=error), None, emit)
        return _error_outcome(error).status


def reapply_devices(what: str, log: Logger) -> None:
    """Reapply only the devices section for another service, such as "bcd device-plugin". Raises BcdError.

    agent.json is left alone, because a host without the agent would report its outcome forever.
    """
    with open_for_holds(False, what) as (host, records):
        config = accepted_config(host)
        if config.devices is None:
            raise StepFailed("This host has no accepted assignments to reapply. Converge it to complete the release.")
        _log_outcome(host, "devices", _apply_or_fail(_apply_devices, config.devices, host, records), log)


class _IgnoreSigterm:
    """Ignore SIGTERM until the pass ends, because a killed package manager leaves a broken database."""

    def __enter__(self) -> None:
        self._before = signal(SIGTERM, lambda _number, _frame: None)  # commands do not inherit a handler

    def __exit__(self, *_error: object) -> None:
        signal(SIGTERM, self._before)


def reapply(host: host.Host, records: StateFiles, log: Logger) -> int:
    """Finish an interrupted GPU reset, reapply the sections and check the health. Return the exit status."""
    if manages_units(host):
        _finish_interrupted_reset(host, records, log)
    status = _reapply_sections(host, records, log)
    _check_health(host, records, log)
    if host.exists(HEALTH_RECORD):
        _export(None, host, log)
    return status


def _finish_interrupted_reset(host: host.Host, records: StateFiles, log: Logger) -> None:
    """Restore the services and settings of a gpu_reset that was killed. That run has allowed the disruption."""
    for outcome in finish_reset(host, records, "gpu"):
        problems = [it.message for it in (*outcome.pending, outcome.failure) if it]
        for line in (*(step.action for step in outcome.steps if step.done), *problems):
            log(f"{RESET}: {line}")


def _check_health(host: host.Host, records: StateFiles, log: Logger) -> None:
    """Check a host with GPUs, and only log the result: a sick GPU is not a failure of the agent."""
    result = check_in_pass(host, records, is_assessed)
    lines = format_health(result) if result else []
    for line in lines if lines != ["healthy"] or is_monitored(host) else ():
        log(f"{HEALTH}: {line}")


def _reapply_sections(host: host.Host, records: StateFiles, log: Logger) -> int:
    """Reapply the host section, then the devices section even if the first failed. Return the worse exit status."""
    for warning in config_warnings(host):
        log(f"warning: {warning}")
    try:
        config = accepted_config(host)
    except BcdError as error:
        failure = _error_outcome(error)
        _record_and_log(host, "host", failure, log)
        return failure.status
    if config.host is None and config.devices is None:
        log(f"Nothing to do. {config.why}")
    statuses = []
    for section, options, apply in (("host", config.host, _apply_host), ("devices", config.devices, _apply_devices)):
        outcome = None if options is None else _apply_or_fail(apply, options, host, records)
        _record_and_log(host, section, outcome, log)
        statuses += [] if outcome is None else [outcome.status]
    return next((status for status in (FAILED, PROGRESSING) if status in statuses), CONVERGED)


def _apply_or_fail(
    apply: Callable[..., SectionOutcome], options: SectionOptions | HoldsOptions, host: host.Host, records: StateFiles
) -> SectionOutcome:
    try:
        return apply(options, host, records)
    except BcdError as error:
        return _error_outcome(error)
    except Exception as error:  # noqa: BLE001 - a bug in one section must not stop the other
        return _error_outcome(StepFailed(describe_bug(error), retryable=False))


def _error_outcome(error: BcdError) -> SectionOutcome:
    if isinstance(error, StepFailed) and error.retryable:
        return SectionOutcome(PROGRESSING, summary.PROGRESSING, error.message, error=error)
    return SectionOutcome(FAILED, summary.FAILED, error.message, error=error)


def _apply_host(options: SectionOptions, host: host.Host, records: StateFiles) -> SectionOutcome:
    maintenance = maintenance_reason(host)
    if maintenance:  # also for the features around a unit, such as Slurm's drain
        options = options._replace(max_disruption="none")
    finished = converge_section(join_token.with_token(host, options), host, records, limited_units(maintenance))
    if finished.error is not None:
        return _error_outcome(finished.error)
    results = [render_unit(outcome) for outcome in finished.outcomes]
    join_token.delete_if_unneeded(host, results)
    unfinished = describe_removals(result for result in results if result["removal"] != "done")
    message = " ".join(filter(None, (summary.message_of(results), *(f"({line})" for line in unfinished))))
    warnings = tuple(condition.message for condition in finished.conditions)
    return SectionOutcome(
        _status(finished.outcomes, results),
        finished.state,
        message,
        _repairs(results),
        tuple(results),
        warnings=warnings,
    )


def _apply_devices(options: HoldsOptions, host: host.Host, records: StateFiles) -> SectionOutcome:

    finished = converge_holds(with_signed_options(options, host), host, records)
    result = report(finished)
    state = result["section"]["state"]
    as_unit = cast(UnitResult, result)
    status = FAILED if state == summary.FAILED else _status([finished.outcome], [as_unit])
    if _waits_for_pods(as_unit):  # also beside a failed assignment, which may want the same GPU
        status = PROGRESSING
    return SectionOutcome(status, state, result["section"]["message"], _repairs([result]), (result,))


def _waits_for_pods(result: UnitResult) -> bool:
    """Whether a Kubernetes release, known or lost, keeps GPUs claimed until pods end."""
    lost = any(condition["type"] == "KubernetesReleasesUnreadable" for condition in result["conditions"])
    return lost or bool(result.get("releasing"))


def _status(outcomes: Iterable[Outcome], results: Iterable[UnitResult]) -> int:
    """Return FAILED if a unit needs an operator, PROGRESSING if another pass may help, otherwise CONVERGED."""
    status = CONVERGED
    for outcome, result in zip(outcomes, results):
        if result["state"] == "failed":
            return FAILED
        if _retry_may_help(outcome, result):
            status = PROGRESSING
    return status


def _retry_may_help(outcome: Outcome, result: UnitResult) -> bool:
    """Return whether an early retry may make progress. It cannot while a secret is missing."""
    if "reason" in result:
        return bool(result["retryable"])
    if outcome.needs or result["state"] == "converged":
        return False
    reasons = [wait["reason"] for wait in result["pending"]]
    return any(reason not in EXTERNAL_WAITS for reason in reasons) or not reasons


def _repairs(results: Iterable[Mapping[str, Any]]) -> tuple[Repair, ...]:
    """Return the changes in these results. Steps that had no effect, which may recur in every pass, do not count."""
    repairs = []
    for result in results:
        unit = result["unit"]
        kind = "removing" if result.get("absent") else ""
        if result["changed"]:
            repairs += [Repair(unit, step["action"], kind) for step in result["steps"] if step["done"]]
        if result.get("removal") == "done":
            repairs.append(Repair(unit, "removed", "removed"))
        if result.get("released"):
            repairs.append(Repair(unit, f"released {', '.join(result['released'])}", "released"))
    return tuple(repairs)


# -- reporting


def _record_and_log(host: host.Host, section: str, outcome: SectionOutcome | None, log: Logger) -> None:
    """Record and log a section's outcome. None means that the section is not maintained."""
    try:
        record_pass(
            host,
            section,
            outcome.state if outcome else "",
            outcome.message if outcome else "",
            outcome.repairs if outcome else (),
        )
    except (BcdError, OSError) as error:
        log(f"Cannot write {AGENT}: {getattr(error, 'strerror', None) or error}. Later runs will not report this pass.")
    if outcome is not None:
        _log_outcome(host, section, outcome, log)


def _log_outcome(host: host.Host, section: str, outcome: SectionOutcome, log: Logger) -> None:
    """Log a section's repairs and state, and export its metrics."""
    for repair in outcome.repairs:
        log(f"{repair.unit}: {repair.action}")
    log(f"{section} {outcome.state}" + (f": {outcome.message}" if outcome.message else ""))
    for warning in outcome.warnings:
        log(f"warning: {warning}")
    repairs = sum(not repair.kind for repair in outcome.repairs)
    _export(Pass(section, outcome.results, outcome.error, repairs), host, log)


def _export(finished: Pass | None, host: host.Host | None, log: Logger) -> None:
    for warning in export_metrics(finished, host):
        log(f"warning: {warning}")


def log_line(line: str) -> None:
    """Print the text as one line. A write error is ignored, so that it cannot abort the pass."""

    write_stream(sys.stdout, " ".join(str(as_valid_utf8(line)).split()) + "\n")

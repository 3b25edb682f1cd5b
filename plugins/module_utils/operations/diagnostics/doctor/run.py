# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Diagnose a host for host_doctor, `bcd doctor` and the helper.

The doctor takes one snapshot (state.py, probe.py) and runs a table of checks over it. A check is a pure function
that takes the snapshot and yields results, each with a way to fix the problem. Checks that need data this account
may not read are listed in a single finding.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from ....converge import repairs
from ....converge.maintenance_status import read_rollout
from ....converge.session import needs_helper
from ....converge.summary import FAILED
from ....engine import host as machine
from ....engine.predicted_host import PredictedHost, deferred, is_known
from ....errors import BcdError, NotKnownYet, Refused, StepFailed
from ....formats.text import with_reboot_postponed
from ....installation import VERSION, VERSION_MISMATCH_FIX
from ....limits import check_verify_options
from ...helper_client.client import call_helper
from ..text import format_doctor
from .gpu_checks import GPU_CHECKS
from .gpu_requests import daemon_reload, gpu_requests
from .host_checks import HOST_CHECKS
from .probe import probe
from .state import FAILURE, OK, WARNING, Agent, CheckResult, Finding, Snapshot
from .state_files import state_errors
from .trust import probe_trust
from .trust_checks import TRUST_CHECKS
from .upgrades import UPGRADE_CHECKS

LEVELS = (FAILURE, WARNING, OK)  # the worst first
ACCOUNT_CHECK = "account"  # the finding that lists the checks this account could not run

Check = Callable[[Snapshot], Iterable[CheckResult]]
CHECKS: dict[str, Check] = {
    **TRUST_CHECKS,
    **HOST_CHECKS,
    **GPU_CHECKS,
    **UPGRADE_CHECKS,
    "gpu-requests": gpu_requests,
    "daemon-reload": daemon_reload,
    "runtimes": lambda snapshot: snapshot.runtimes,
    "boot-order": lambda snapshot: snapshot.boot_order,
}


def doctor_result(
    expected_rdma_ports: int | None = None, expected_rdma_rate: int | None = None, findings: tuple[Finding, ...] = ()
) -> dict[str, Any]:
    """Return the findings, worst first, and the worst level as `state`. Nothing is changed.

    The checks run as root, directly or through the helper, or else as this account. Invalid options give only `msg`.
    `findings` are about the calling process, so the helper's result lacks them.
    """
    given = {"expected_rdma_ports": expected_rdma_ports, "expected_rdma_rate": expected_rdma_rate}
    try:
        check_verify_options(given)
    except Refused as error:
        return {"changed": False, "msg": error.message}
    try:
        if needs_helper():
            return call_helper("host.doctor", **{name: value for name, value in given.items() if value})
    except BcdError as error:  # report it, and still run the checks that do not need root
        findings += (Finding("helper", FAILURE, error.message),)
    return diagnose(PredictedHost(machine.open_machine()), findings, expected_rdma_ports or 0, expected_rdma_rate or 0)


def diagnose(
    host: machine.Host,
    findings: tuple[Finding, ...] = (),
    rdma_ports: int = 0,
    rdma_rate: int = 0,
) -> dict[str, Any]:
    """Like `doctor_result`, for a predicted host."""
    snapshot = take_snapshot(host, rdma_ports, rdma_rate)
    results = sort_findings((*findings, *run_checks(snapshot)))
    if is_known(snapshot.next_boot) and snapshot.next_boot.problems:
        results = tuple(finding._replace(message=with_reboot_postponed(finding.message)) for finding in results)
    result = {
        "changed": False,
        "state": worst_level(results),
        "findings": [dict(finding._asdict()) for finding in results],
    }
    return {**result, "report": format_doctor(result)}


def take_snapshot(host: machine.Host, rdma_ports: int = 0, rdma_rate: int = 0) -> Snapshot:
    """Probe a predicted host, and add trust, the agent's record, a rollout and damaged state files."""

    observed = probe(host, rdma_ports, rdma_rate)
    program: Any = deferred(lambda: observed.program._replace(own=VERSION))
    agent: Any = deferred(_with_last_error, host, observed)
    records: Any = deferred(lambda: observed.records._replace(errors=(*observed.records.errors, *state_errors(host))))
    trust = deferred(probe_trust, host)
    rollout = deferred(read_rollout, host)
    return observed._replace(trust=trust, program=program, agent=agent, records=records, rollout=rollout)


def _with_last_error(host: machine.Host, observed: Snapshot) -> Agent:
    if not observed.agent.installed:
        return observed.agent

    try:
        last = repairs.read_record(host)["last"] or {}
    except StepFailed:  # the records check reports it
        return observed.agent
    ends = [last[part] for part in ("host", "devices") if last.get(part)]
    # Waiting for a reboot or a busy GPU is not an error; the status reports it.
    return observed.agent._replace(last_error=" ".join(end["message"] for end in ends if end["state"] == FAILED))


def failure_message(result: dict[str, Any], fail_on: str) -> str:
    """Return the message with which a result fails the task, or ""."""

    try:
        results = [Finding(finding["check"], finding["level"], finding["message"]) for finding in result["findings"]]
    except (KeyError, TypeError):
        error = StepFailed(f"bcd helper's response has no findings. To fix this, {VERSION_MISMATCH_FIX}.")
        return "" if fail_on == "never" else error.message
    return verdict(results, fail_on)


def doctor_text(result: Mapping[str, Any]) -> str:
    """Format the findings for a terminal."""

    return "\n".join(format_doctor(result)) + "\n"


def run_checks(observed: Snapshot) -> tuple[Finding, ...]:
    """Run every check and return the sorted findings. A probe error becomes a warning of each check that needs it."""
    results: list[Finding] = []
    hidden: list[str] = []
    for name, check in CHECKS.items():
        try:
            results += [Finding(name, level, message) for level, message in check(observed)]
        except NotKnownYet:
            hidden.append(name)
        except BcdError as error:
            results.append(Finding(name, WARNING, f"This check could not run. {error.message}"))
    results += _account_findings(hidden)
    return sort_findings(results)


def sort_findings(results: Iterable[Finding]) -> tuple[Finding, ...]:
    """Deduplicate the findings and sort them by level (worst first), check and message."""
    return tuple(
        sorted(set(results), key=lambda finding: (LEVELS.index(finding.level), finding.check, finding.message))
    )


def _account_findings(hidden: list[str]) -> Iterator[Finding]:
    if hidden:
        yield Finding(
            ACCOUNT_CHECK,
            WARNING,
            f"These checks need root and were skipped: {', '.join(sorted(hidden))}. Set become: true, or enroll the "
            "host with the helper.",
        )


def worst_level(results: Iterable[Finding]) -> str:
    """Return the worst level, or ok if there are no findings."""
    return min((finding.level for finding in results), key=LEVELS.index, default=OK)


def verdict(results: Iterable[Finding], fail_on: str) -> str:
    """Return the message with which the findings fail a run, or "". `fail_on` is failure, warning or never."""
    levels = {"failure": (FAILURE,), "warning": (FAILURE, WARNING), "never": ()}[fail_on]
    return " ".join(f"{finding.check}: {finding.message}" for finding in results if finding.level in levels)

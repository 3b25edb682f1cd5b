# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How systemd's services are doing."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

from ...engine.host import Host
from ...errors import StepFailed
from ...system.maintenance.paused import Entry
from ...system.systemd.model import ADMIN_UNIT_DIR, SYSTEMD_RUN_DIR, show_query
from .model import Process, WorkloadStatus
from .services import RUNNING_STATES

BOOT_TARGET = "multi-user.target"
STARTED = "InactiveExitTimestampMonotonic"
VITALS = f"ActiveState,SubState,NRestarts,{STARTED},WantedBy,Job,ConditionTimestampMonotonic"
MICROSECONDS = 1e6


def read_status(host: Host, entry: Entry) -> WorkloadStatus:
    """Return how the service is doing. Raises StepFailed."""
    return _read_all_status(host, [entry.name])[entry.name]


def find_stable(host: Host, processes: Sequence[Process]) -> list[str]:
    """Return the site's services that work, with the enabled ones that have no process. Raises StepFailed."""
    if not host.exists(SYSTEMD_RUN_DIR):
        return []
    units = {process.service for process in processes if not (process.pod or process.container)}
    units.update(host.names(f"{ADMIN_UNIT_DIR}/{BOOT_TARGET}.wants"))
    names = sorted(name for name in units if re.fullmatch(r"(?!bcd-).*[^@]\.service", name))
    return [name for name, it in _read_all_status(host, names).items() if it.is_stable and not it.is_starting]


def is_any_starting(host: Host, names: Sequence[str]) -> bool:
    """Return whether systemd has yet to finish the start of one of the services. Raises StepFailed."""
    return any(status.is_starting for status in _read_all_status(host, names).values())


def having_crashed(host: Host, names: Sequence[str]) -> list[str]:
    """Return the services that have failed, or may be in a crash loop. Raises StepFailed."""
    status = _read_all_status(host, names)
    return [name for name, it in status.items() if it.has_crashed or (it.is_running and not it.is_stable)]


def rests_between_runs(host: Host, name: str) -> bool:
    """Return whether the service has ended without an error, and waits for its restart. Raises StepFailed."""
    values = _read_properties(host, [name], "SubState,Result")[name]
    return "auto-restart" in values.get("SubState", "") and values.get("Result") == "success"


def _read_all_status(host: Host, names: Sequence[str]) -> dict[str, WorkloadStatus]:
    return {name: _to_status(host, name, values) for name, values in _read_properties(host, names, VITALS).items()}


def _read_properties(host: Host, names: Sequence[str], keys: str) -> dict[str, dict[str, str]]:
    if not names:
        return {}
    answer = host.ask(show_query(tuple(names), keys))
    blocks = answer.out.strip().split("\n\n")
    if answer.rc or len(blocks) != len(names):
        raise StepFailed(f"Cannot read the state of the services: {answer.err.strip()}")
    return {name: dict(re.findall(r"(\w+)=(.*)", text)) for name, text in zip(names, blocks)}


def _to_status(host: Host, name: str, values: Mapping[str, str]) -> WorkloadStatus:
    state = values.get("ActiveState")
    started = values.get(STARTED) or "0"
    is_queued = state in ("inactive", "failed") and bool(values.get("Job"))
    awaits_restart = "auto-restart" in values.get("SubState", "")  # also while it is "failed-before-auto-restart"
    has_failed = state == "failed" and not (is_queued or awaits_restart)
    if state == "inactive" and BOOT_TARGET in values.get("WantedBy", "") and not is_queued:
        has_failed = values.get("ConditionTimestampMonotonic") == "0"  # it was never tried, for a failed dependency
    has_crashed = has_failed or awaits_restart
    status = WorkloadStatus(
        is_running=awaits_restart or state in (*RUNNING_STATES, "deactivating"),
        has_crashed=has_crashed,
        logs=f"journalctl -u {name}",
        is_starting=not has_crashed and (is_queued or state == "activating"),
        has_failed=has_failed,
    )
    if has_crashed or not status.is_running:
        return status
    age = max(host.clock() - int(started) / MICROSECONDS, 0)
    return status._replace(run=started, age=age, restarts=int(values.get("NRestarts") or 0))

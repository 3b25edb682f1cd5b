# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The result key `patch`, in which the status and the report show a host's requests and what it waits for."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, TypedDict

from ...engine.host import Host
from ...engine.lease import read_lease
from . import early_kernel, kept_drain, last_update, patch_watch, pool_notes
from .future_dates import note_as_of, record_as_of, watch_as_of
from .kept_drain import KeptDrain
from .patch_record import AWAITS_REBOOT, PATCHED, PATCHING, REBOOT_BY_HAND, UNPATCHED, PatchRecord, read_record
from .patch_waits import IN_PROGRESS, KEPT_DRAIN, TAKEN_OUT, UNFINISHED
from .unverified import read_unverified

if TYPE_CHECKING:
    from .updates import LeftOut


class Wait(TypedDict):
    """`request` is set if the wait is known to apply only to that request."""

    code: str
    message: str
    request: str | None


class PoolNote(TypedDict):
    """What the report can still say of another host while that one is unreachable."""

    noted_at: int
    in_maintenance: bool
    overdue_at: int | None
    overdue: bool


class PatchStatus(TypedDict):
    """The result key `patch`, which host_status documents."""

    last_request: str | None
    finished_at: int | None
    patched_at: int | None
    overdue_at: int | None
    overdue: bool
    finished: list[str]
    reboots: list[str]
    left_out: list[LeftOut]
    cutoff: int | None
    last_update: dict[str, Any] | None
    pending: list[str]
    wait: Wait | None
    leased: bool
    pool_notes: dict[str, PoolNote]


def read_patch_status(host: Host) -> PatchStatus:
    """Return the host's patch state. Raises StepFailed."""
    now = host.time()
    record = record_as_of(read_record(host), now)
    drain = kept_drain.FILE.read(host)
    watch = watch_as_of(patch_watch.FILE.read(host), now) or patch_watch.PatchWatch(since=0, overdue_days=0)
    overdue_at = watch.overdue_at(record)
    requests = {record.attempt.request, record.requests.unfinished, drain.request if drain else "", watch.request}
    return {
        "last_request": record.requests.last or None,
        "finished_at": record.requests.finished_at or None,
        "patched_at": watch.patched_at(record) or None,
        "overdue_at": overdue_at,
        "overdue": overdue_at is not None and now >= overdue_at,
        "finished": list(record.requests.finished),
        "reboots": list(record.requests.reboots),
        "left_out": list(record.last.left_out),
        "cutoff": watch.cutoff or None,
        "last_update": last_update.FILE.read(host),
        "pending": sorted(requests - {"", *record.requests.finished}),
        "wait": _wait(host, record, drain, watch),
        "leased": read_lease(host) is not None,
        "pool_notes": _read_pool_notes(host, watch.overdue_days),
    }


def _read_pool_notes(host: Host, overdue_days: int) -> dict[str, PoolNote]:
    """Return this host's notes on its pool. The notes have no limit of their own, so this host's applies."""
    notes = {}
    now = host.time()
    for name, stored in (pool_notes.FILE.read(host) or {}).items():
        note = note_as_of(stored, now)
        overdue_at = None
        if note.unpatched_since and overdue_days:
            overdue_at = note.unpatched_since + overdue_days * patch_watch.DAY
        notes[name] = PoolNote(
            noted_at=note.noted_at,
            in_maintenance=note.is_in_maintenance,
            overdue_at=overdue_at,
            overdue=overdue_at is not None and now >= overdue_at,
        )
    return notes


def _wait(host: Host, record: PatchRecord, drain: KeptDrain | None, watch: patch_watch.PatchWatch) -> Wait | None:
    if record.attempt.awaits_manual_reboot(host.boot_id()):
        return Wait(code=AWAITS_REBOOT, message=REBOOT_BY_HAND, request=None)
    is_rebooting = record.attempt.phase == UNPATCHED and read_unverified(host) is not None
    early = early_kernel.FILE.read(host)
    if is_rebooting or early or record.attempt.phase in (PATCHING, PATCHED):
        if lease := read_lease(host):
            return Wait(code=IN_PROGRESS, message=f"A run is working on the host ({lease.holder}).", request=None)
        message = "The patch or its reboot failed or was interrupted."
        if early:
            message = f"An interrupted patch has installed kernel {early.release}. Run patch again."
        return Wait(code=UNFINISHED, message=message, request=None)
    if release := record.canary.uninstallable_kernel:
        return Wait(code=UNFINISHED, message=f"Kernel {release} or its module has failed to install.", request=None)
    code = "" if watch.is_met(record) else watch.code
    if drain and code != TAKEN_OUT:
        return Wait(code=KEPT_DRAIN, message=drain.describe(), request=None)
    if code:
        return Wait(code=code, message=watch.message, request=watch.request or None)
    return None

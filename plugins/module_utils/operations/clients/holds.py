# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plain holds in a pause. A paused hold stays bound, and allows the work after which its devices return."""

from __future__ import annotations

from collections.abc import Sequence

from ...engine.cached_host import CachedHost
from ...engine.host import Host
from ...engine.lock import host_lock
from ...engine.state_files import StateFiles
from ...errors import BcdError, StepFailed
from ...formats.duration import format_duration
from ...holds.maintenance import missing_devices
from ...holds.probe import read_held
from ...holds.restore import restore_holds
from ...holds.slices import read_slices
from ...holds.users import Users
from ...nvidia.claims import RECORDS, read_holds
from ...system.maintenance.paused import AWAITS_WORKLOAD, GIVES_WAY, HOLD, IN_USE, Client, Entry, Work
from ...system.maintenance.rollout_record import FAILED, read_record


class HoldMissing(StepFailed):
    """A client cannot start until its hold is assigned again."""


def find_holds(host: Host) -> list[Client]:
    """Return the plain holds that can be restored from their files."""
    plain = [hold.allocation for hold in read_holds(host) if not (hold.is_for_pods or hold.error)]
    expiring = [held for held in read_held(host).values() if held.expiry] if plain else []
    users = Users(host, read_slices(host) if expiring else {})
    settings = {held.allocation: GIVES_WAY for held in expiring if held.has_expired(host.time(), host.boot_id())}
    settings.update({held.allocation: IN_USE for held in expiring if users.describe_use(held)})
    return [Client(HOLD, name, pauses=True, setting=settings.get(name, "")) for name in plain]


def waiting_holds(host: Host) -> list[Work]:
    """Return a job for each hold whose `expires` is still running. Its workload may start at any moment."""
    if not host.names(RECORDS):
        return []
    jobs = []
    for name, held in read_held(host).items():
        if held.expiry and (left := held.expiry.seconds_left(host.time(), host.boot_id())):
            evidence = f"hold {name} expires in {format_duration(left)}"
            jobs.append(Work(f"{HOLD} {name}", (), True, AWAITS_WORKLOAD, job=f"{HOLD} {name}", evidence=evidence))
    return jobs


def describe_missing(host: Host, entry: Entry, playbook: str) -> str:
    """Return the fix for a client that did not start because its hold was released, or ""."""
    devices = missing_devices(host, entry)
    if not devices:
        return ""
    return (
        f"The {entry.kind} {entry.name} cannot start, because no hold has {', '.join(devices)}. Assign its hold again "
        f"and run the converge playbook. Then run {playbook} again."
    )


def restore(host: Host, entries: Sequence[Entry]) -> dict[Entry, str]:
    """Bring the CDI specs, env files and slices up to date. Return the errors of the holds that must stay paused.

    The verification judges a hold whose devices are missing. On a failed host, it must not block their recreation.
    """
    try:
        with host_lock(host, "maintenance"):
            outcome = restore_holds(CachedHost(host), StateFiles(host))
        rollout = read_record(host)
    except BcdError as error:
        return dict.fromkeys(entries, error.message)
    if outcome.failure:
        return dict.fromkeys(entries, outcome.failure.message)
    if rollout is None or rollout.phase != FAILED:
        return {}
    waits = {wait.group: wait.message for wait in outcome.pending}
    return {entry: waits[entry.name] for entry in entries if entry.name in waits}

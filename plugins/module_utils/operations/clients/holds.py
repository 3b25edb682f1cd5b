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
from ...holds.maintenance import missing_devices
from ...holds.restore import restore_holds
from ...nvidia.claims import read_holds
from ...system.maintenance.paused import HOLD, Client, Entry
from ...system.maintenance.rollout_record import FAILED, read_record


class HoldMissing(StepFailed):
    """A client cannot start until its hold is assigned again."""


def find_holds(host: Host) -> list[Client]:
    """Return the plain holds that can be restored from their files."""
    plain = (hold for hold in read_holds(host) if not (hold.is_for_pods or hold.error))
    return [Client(HOLD, hold.allocation, pauses=True) for hold in plain]


def describe_missing(host: Host, entry: Entry, playbook: str) -> str:
    """Return the fix for a client that did not start because its hold was released, or ""."""
    devices = missing_devices(host, entry)
    if not devices:
        return ""
    return (
        f"The {entry.kind} {entry.name} cannot start, because no hold has {', '.join(devices)}. Assign its hold again "
        f"and run the converge playbook. Then add the extra variable bcd_{playbook}_keep_holds=true "
        f"to the next {playbook}."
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

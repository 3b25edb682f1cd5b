# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file pool-notes.json: what later runs must know of each host of a pool, even while that host is down.

A controller keeps no state, so a few hosts of the pool have a copy.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ...engine.state_format import STATE, Fields, StateFile, is_unix_time

# By playbook, the field with the date since which its timer skips the host. A patch has unpatched_since instead.
SKIP_DATES = {"rollout": "rollout_skipped_since", "reboot": "reboot_skipped_since", "reset": "reset_skipped_since"}
SHAPE = {"noted_at": int, "is_in_maintenance": bool, "unpatched_since": int, "gave_way_at": int}
OPTIONAL_SHAPE = {
    "pair": (str, None),
    "idle_since": (int, None),
    "outage_since": (int, None),
    "claimed_at": (int, None),
    "role": (str, None),
    "node": (str, None),
    "is_sick": (bool, None),
    "is_drained": (bool, None),
    "is_ignored": (bool, None),
    **dict.fromkeys(SKIP_DATES.values(), (int, None)),
}
# The roles. A control node has the name of its scheduler.
KUBERNETES = "Kubernetes"
SLURM = "Slurm"
WORKER = "worker"


class Note(NamedTuple):
    """One host. The times are Unix times, or 0."""

    noted_at: int = 0
    is_in_maintenance: bool = False  # so if it does not answer, bcd's work may be the cause
    unpatched_since: int = 0
    drain_ended_at: int = 0  # it could not be emptied, and gave its place in the budget to other hosts
    versions: str = ""  # the kernel and the driver that its last patch has verified
    idle_since: int = 0  # bcd keeps it drained, although it has no job
    outage_since: int = 0  # of its package sources
    claimed_at: int = 0  # it is sick, and the run that would cure it found no place in the budget
    role: str = ""  # only in a pool with control nodes
    # A host with versions, when it last answered
    node: str = ""  # its name in its scheduler
    is_sick: bool = False  # since it got those versions
    is_drained: bool = False  # by its administrator; also without versions
    is_ignored: bool = False  # by bcd_reboot_ignore_failed, until its next patch; also without versions
    # See SKIP_DATES
    rollout_skipped_since: int = 0
    reboot_skipped_since: int = 0
    reset_skipped_since: int = 0

    def skipped_since(self, playbook: str) -> int:
        return getattr(self, SKIP_DATES[playbook]) if playbook in SKIP_DATES else 0


def merge_notes(copies: Iterable[Mapping[str, Note]]) -> dict[str, Note]:
    """Return the newest note on each host."""
    merged: dict[str, Note] = {}
    for copy in copies:
        for host, note in copy.items():
            merged[host] = max(note, merged.get(host, note))
    return merged


# The file's key for each field
KEYS = {**{name: name for name in Note._fields}, "versions": "pair", "drain_ended_at": "gave_way_at"}


def _decode(fields: Fields) -> dict[str, Note]:
    return {
        host: Note(**{name: note[key] for name, key in KEYS.items() if note.get(key)})
        for host, note in fields["hosts"].items()
    }


def _encode(notes: Mapping[str, Note]) -> Fields:
    return {"hosts": {host: dict(zip(KEYS.values(), note)) for host, note in notes.items()}}


# Disposable, because the next run restores it from another copy.
FILE = StateFile(
    f"{STATE}/pool-notes.json",
    shape={"hosts": {str: {**SHAPE, **OPTIONAL_SHAPE}}},
    is_valid=lambda fields: all(is_unix_time(note["unpatched_since"]) for note in fields["hosts"].values()),
    decode=_decode,
    encode=_encode,
    disposable=True,
)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the last update of the system has changed. Only the status reads it, because the list can be long."""

from __future__ import annotations

from ...engine.host import Host
from ...engine.state_format import STATE, Fields, StateFile
from .updates import Updates, Versions, describe_changes, list_changes

SHAPE = {"at": int, "summary": str, "packages": [str], "warnings": [str]}
FILE: StateFile[Fields] = StateFile(
    f"{STATE}/last-update.json",
    shape=SHAPE,
    decode=lambda fields: {name: fields[name] for name in SHAPE},
    encode=dict,
    disposable=True,
)


def save_changes(host: Host, updates: Updates, before: Versions | None) -> None:
    """Save what an update has done to a host that ran the versions `before`."""
    fields = {
        "at": host.time(),
        "summary": describe_changes(before or updates["versions"], updates) or "0 packages.",
        "packages": list_changes(updates),
        "warnings": updates["warnings"],
    }
    FILE.save(host, fields)

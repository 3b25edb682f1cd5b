# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The one record of who set what: `writers` in asked.json.

The accepted input has the merged settings and assignments of all writers, so the agent maintains them without knowing
who set them. This record only decides what a writer's next input removes:

- "spec" is a NodeSpec, signed or not. It removes whatever it lacks, and no other writer removes what it brought.
- "fleet" is a FleetConfig. It removes its own keys and units that it lacks.
- "inventory" is the host's variable. It removes its own keys and holds that it lacks.
- "task" is a module, or what a play passes to a role. It removes only what it names.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Union

from ...engine.state_files import StateFiles
from .options import HoldsOptions, SectionOptions, Writer

Options = Union[SectionOptions, HoldsOptions]


def writer_of(options: Options) -> Writer:
    """Return the writer of a run's input."""
    return "spec" if options.is_spec else options.writer or "task"


def hold_writers(records: StateFiles) -> dict[str, Writer]:
    """Return the writer of each allocation that has one. Format version 1 recorded only those of complete specs."""
    asked = records.accepted_input()
    stored = asked.get("writers", {}).get("holds")
    if stored is not None:
        return dict(stored)
    return dict.fromkeys(asked.get("from_spec", {}).get("devices", {}).get("owned", ()), "spec")


def holds_part(records: StateFiles, writers: Mapping[str, Writer]) -> dict[str, Any]:
    """Return the part of asked.json that has these writers of all allocations, to save with the assignments."""
    return {"writers": {**records.accepted_input().get("writers", {}), "holds": dict(writers)}}

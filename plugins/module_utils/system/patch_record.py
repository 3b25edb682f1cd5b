# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file patch.json: the progress of a requested reboot, and the requests that the host has finished."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from ..engine.host import Host
from ..engine.state_format import STATE, StateFile

PATH = f"{STATE}/patch.json"
IDLE = "idle"
UNPATCHED = "unpatched"  # the reboot is next, and the run has no patch tasks
PATCHING = "patching"  # the patch tasks, or the checks after them, have not succeeded yet
PATCHED = "patched"
PHASES = (IDLE, UNPATCHED, PATCHING, PATCHED)
SHAPE = {"phase": str, "request": str, "boot_id": str, "driver": str, "causes": [str], "finished": [str]}
IF_REMOVED = "the host then repeats a finished bcd_reboot_request, and may return to service half patched"


class PatchRecord(NamedTuple):
    """`boot_id` is the boot in which the phase began. `driver` was loaded before the work. The reboot must remove the
    `causes`. `finished` are the names of the latest requests for which the host was verified.
    """

    phase: str = IDLE
    request: str = ""
    boot_id: str = ""
    driver: str = ""
    causes: Sequence[str] = ()
    finished: Sequence[str] = ()


FILE = StateFile(
    PATH,
    shape=SHAPE,
    is_valid=lambda fields: fields["phase"] in PHASES,
    decode=lambda fields: PatchRecord(**{name: fields[name] for name in SHAPE}),
    encode=PatchRecord._asdict,
    if_lost=IF_REMOVED,
)


def read_record(host: Host) -> PatchRecord:
    """Return the record, which is idle without a file. Raises StepFailed."""
    return FILE.read(host) or PatchRecord()

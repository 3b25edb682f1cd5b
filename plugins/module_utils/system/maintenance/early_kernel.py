# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file of a kernel that a patch has installed before the outage. It exists until the update begins."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from ...engine.state_format import STATE, Fields, StateFile
from .updates import Change

SHAPE = {
    "release": str,
    "packages": [{"name": str, "version": str}],
    "default": str,
    "markers": [str],
    "changes": [{"name": str, "old": str, "new": str}],
}


class EarlyKernel(NamedTuple):
    """What an undo needs, and the `changes` that the update will report as its own."""

    release: str
    packages: Sequence[Fields]  # the name and the version of each new one
    default: str  # the kernel that was to boot next, or "" if that is unknown
    markers: Sequence[str]  # the files that ask for a reboot, while they may be the kernel's own
    changes: Sequence[Change] = ()


FILE = StateFile(
    f"{STATE}/early-kernel.json",
    shape=SHAPE,
    decode=lambda fields: EarlyKernel(**{name: fields[name] for name in SHAPE}),
    encode=EarlyKernel._asdict,
    if_lost="a kernel that an interrupted patch has installed then stays, and boots next",
)

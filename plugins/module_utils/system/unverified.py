# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file of a host that a rollout, reboot or reset has begun to change, and not yet returned to service."""

from __future__ import annotations

from typing import TypedDict

from ..engine.host import Host
from ..engine.state_format import STATE, has_shape, parse

PATH = f"{STATE}/unverified.json"
SHAPE = {"playbook": str, "boot_id": str, "subjects": [str], "known": [str]}
IF_REMOVED = "a later run may then return the host to service without verifying it"


class Unverified(TypedDict):
    """`subjects` are the units of a reboot or the GPUs of a reset. `known` names the symptoms from before the work."""

    playbook: str
    boot_id: str
    subjects: list[str]
    known: list[str]


def parse_record(text: str) -> Unverified:
    """Parse the file. Raises StepFailed if it is damaged."""
    fields = parse(PATH, text, lambda it: has_shape(it, SHAPE), IF_REMOVED)
    return Unverified(
        playbook=fields["playbook"], boot_id=fields["boot_id"], subjects=fields["subjects"], known=fields["known"]
    )


def read_unverified(host: Host) -> Unverified | None:
    """Return the record, if there is one. Raises StepFailed."""
    text = host.read(PATH)
    return None if text is None else parse_record(text)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Recognize an installed bcd program of another major release, whose agent and helper cannot work with this one."""

from __future__ import annotations

from ..engine.host import Host
from ..errors import BcdError, NotKnownYet
from ..installation import SCRIPT, SCRIPT_MARKER, SCRIPT_PROTOCOL

OTHER_RELEASE = (
    f"The program {SCRIPT} is from another major release. Its agent stops repairing this host once this release has "
    "changed its state, and its helper is refused. Run the playbook bettercompute.bcd.enroll as root, or the role "
    "bcd_program if the host is not enrolled."
)


def is_other_release(launcher: str) -> bool:
    """Return whether this is the text of a launcher that bcd installed for another major release."""
    lines = launcher.splitlines()
    return SCRIPT_MARKER in lines and SCRIPT_PROTOCOL not in lines


def program_warnings(host: Host) -> list[str]:
    """Return a warning if the host has such a program. It stops no run, because it changes nothing that a run sets."""
    try:
        return [OTHER_RELEASE] if is_other_release(host.read(SCRIPT) or "") else []
    except (BcdError, NotKnownYet):  # `doctor` reports it
        return []

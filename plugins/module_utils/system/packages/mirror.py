# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Refresh the index or download updates, and tell a mirror's outage from an error that needs a person."""

from __future__ import annotations

import re

from ...engine.host import Host
from ...engine.step import run
from ...errors import Hung, MirrorOutage, StepFailed
from . import zypper
from .upgrade import TIMEOUT

# The managers have one exit status for every cause.
OUTAGE = (
    r"(Could not|Couldn't|Unable to|Failed to) (connect|resolve ('|host|proxy))|Temporary failure|is unreachable"
    r"|Connection (failed|refused|reset)|timed out|Timeout (exceeded|was reached)|Curl error \((18|52|55|56)\)"
    r"|\s(429|50[0234])\s|temporarily unaccessible"
    r"|Hash Sum mismatch|unexpected size|checksum doesn't match|\.deb\s+404|404 for \S+\.rpm"  # during its sync
)
LASTING = r"NO_PUBKEY|KEYSIG|[Ss]ignature verif|[Cc]ertificate verif|changed its '"
FIX = "Check the mirror, the proxy and the free space in /var/cache."


def fetch_error(message: str, output: str = "") -> StepFailed:
    """Return the exception for a failed refresh or download. The message or `output` has the manager's words."""
    is_outage = re.search(OUTAGE, message + output) and not re.search(LASTING, message + output)
    return MirrorOutage(message) if is_outage else StepFailed(message)


def download_packages(host: Host, command: tuple[str, ...], what: str) -> None:
    """Run a command that only downloads. Raises StepFailed."""
    try:
        answer = host.act(run(command, f"Download {what}", timeout=TIMEOUT))
    except Hung:
        raise
    except StepFailed as error:
        reason = error.message.replace(f" {' '.join(command[1:])}", "")  # a whole driver's packages would hide it
        raise fetch_error(f"{reason} {FIX}") from None
    if command[0] != "zypper" or "download" not in command:
        return
    if missing := zypper.parse_missing(host.ask(zypper.missing_query(command)).out):
        message = f"Cannot download {what}: zypper did not get {', '.join(missing)}. {FIX}"
        raise fetch_error(message, answer.out + answer.err)

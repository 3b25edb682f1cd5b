# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Report a broken next boot at the end of a pass. That fails no unit, because the host works until it reboots."""

from __future__ import annotations

from ...engine.codes import NEXT_BOOT_BROKEN
from ...engine.host import Host
from ...engine.outcome import Condition, Outcome
from ...engine.predicted_host import PredictedHost
from ...errors import BcdError, NotKnownYet
from ...formats.text import with_reboot_postponed
from ...nvidia.next_boot.check import check_next_boot


def boot_conditions(host: Host, is_quick: bool = True) -> tuple[Condition, ...] | None:
    """Return NextBootBroken or nothing, and None if the host is unreadable. A predicted repair does not count."""
    if isinstance(host, PredictedHost):
        host = host.without_steps()
    try:
        boot = check_next_boot(host, is_quick)
    except (BcdError, NotKnownYet):  # the doctor and bcd_unreadable report it
        return None
    if not boot.problems:
        return ()
    return (Condition(NEXT_BOOT_BROKEN, "true", next(iter(boot.problems)), boot.warning),)


def postpone_reboot(outcome: Outcome) -> Outcome:
    """Return the outcome with messages that ask for the repair first."""
    waits = [
        wait._replace(
            message=with_reboot_postponed(wait.message),
            details=tuple(map(with_reboot_postponed, wait.details)),
            blocked=wait.reason == "RebootRequired",
        )
        for wait in outcome.pending
    ]
    if failure := outcome.failure:
        failure = failure._replace(message=with_reboot_postponed(failure.message))
    return outcome._replace(pending=tuple(waits), failure=failure)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The agent's work on GPU health, which it only logs: a sick GPU is not a failure of the agent."""

from __future__ import annotations

from collections.abc import Callable

from ...engine.host import Host
from ...engine.state_files import StateFiles
from ..health.check import NAME, check_in_pass
from ..health.text import format_health
from ..reset.plan import NAME as RESET
from ..reset.restore import finish_reset


def finish_interrupted_reset(host: Host, records: StateFiles, log: Callable[[str], None]) -> None:
    """Restore the services and settings of a gpu_reset that was killed. That run has allowed the disruption."""
    for outcome in finish_reset(host, records, "gpu"):
        problems = [it.message for it in (*outcome.pending, outcome.failure) if it]
        for line in (*(step.action for step in outcome.steps if step.done), *problems):
            log(f"{RESET}: {line}")


def check_health(host: Host, records: StateFiles, log: Callable[[str], None]) -> None:
    """Check a monitored host, and log the result."""
    result = check_in_pass(host, records)
    for line in format_health(result) if result else ():
        log(f"{NAME}: {line}")

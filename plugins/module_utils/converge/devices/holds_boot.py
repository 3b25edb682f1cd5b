# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The program of bcd-holds.service, which restores the holds at boot."""

from __future__ import annotations

import sys
from contextlib import suppress

from ...engine import host as machine
from ...engine.cached_host import CachedHost
from ...engine.host import QUERY_TIMEOUT, Host
from ...engine.lock import host_lock
from ...engine.outcome import Outcome
from ...engine.state_files import StateFiles
from ...engine.step import run
from ...errors import BcdError, StepFailed
from ...formats.command_output import on_one_line
from ...holds.restore import describe_problems, restore_holds, restore_without_gpus
from ...installation import HOLDS_SERVICE
from ...nvidia.cdi.boot_order import CREATE_NODES
from ..exit_status import CONVERGED, FAILED

LOCK_SECONDS = 30.0  # the lock's holder may itself wait for a runtime that waits for this service


def main() -> int:
    """Restore the holds under the host's lock, and return the exit status."""
    host = CachedHost(machine.open_machine())
    try:
        with host_lock(host, HOLDS_SERVICE, LOCK_SECONDS):
            return restore_at_boot(host)
    except BcdError as error:
        _log(error.message)
    # The containers start anyway and need their limits. Only writing a spec could undo another pass's release.
    _log_steps(restore_without_gpus(host, StateFiles(host)))
    return FAILED


def restore_at_boot(host: Host) -> int:
    """Restore first what a hung driver must not delay, then the rest. Return the exit status."""
    records = StateFiles(host)
    _log_steps(restore_without_gpus(host, records))
    with suppress(StepFailed):  # a hold reports the nodes that it lacks
        host.apply(run(("/bin/sh", "-c", CREATE_NODES), "Create NVIDIA's device nodes", timeout=QUERY_TIMEOUT))
    outcome = restore_holds(host, records)
    _log_steps(outcome)
    if outcome.state == "converged":
        return CONVERGED
    _log(*describe_problems(outcome), *outcome.notes)
    return FAILED


def _log_steps(outcome: Outcome) -> None:
    _log(*(step.action for step in outcome.steps if step.done))


def _log(*lines: str) -> None:
    sys.stderr.writelines(f"{on_one_line(line)}\n" for line in lines)

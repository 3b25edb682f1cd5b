# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The program of bcd-resume.service, which starts the paused clients after a boot unless a run comes to do that.

The host stays unverified, and keeps its drain. Clients that do not come back stay recorded for the next run.
"""

from __future__ import annotations

import sys
from contextlib import suppress

from ...engine import host as machine
from ...engine.cached_host import CachedHost
from ...engine.host import Host
from ...engine.lease import read_lease
from ...errors import BcdError, StepFailed
from ...formats.command_output import on_one_line
from ...system.maintenance import patch_record
from ...system.maintenance.paused import Pause, read_pause
from . import compose, resume_service
from .failures import is_booting
from .pause import end_pause
from .stability import ReadinessTimeouts
from .storage import find_lost_mounts

POLL_SECONDS = 5
RUN_SECONDS = 120  # a live run renews its lease within seconds of reaching the host
STABLE_SECONDS = 60
READY_SECONDS = 300  # for the boot to end and make its mounts
RETRY_SECONDS = 900  # for the API server


class Resumer:
    """Decides when to end the pause, from the service's start on."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._began = host.clock()
        self._awaits_run_until = self._began + (0 if _read_attempt(host).is_reboot_manual else RUN_SECONDS)
        self._lacked: list[str] | None = None  # the mounts that were missing at the last start

    def poll(self) -> bool:
        """Start what may start now, and return whether something is left to wait for. Raises BcdError."""
        host = self._host
        pause = read_pause(host)
        if not pause.entries or _read_attempt(host).awaits_manual_reboot(host.boot_id()):
            return False
        if read_lease(host):
            self._awaits_run_until = host.clock() + RUN_SECONDS
        if host.clock() < self._awaits_run_until:
            return True
        lost = find_lost_mounts(CachedHost(host))
        has_time = host.clock() < self._began + READY_SECONDS
        if lost == self._lacked or (has_time and (lost or is_booting(host))):
            return True
        return self._start(pause, lost)

    def _start(self, pause: Pause, lost: list[str]) -> bool:
        host = self._host
        with suppress(BcdError):  # a runtime that is down must not keep the services stopped
            compose.await_start(host, pause)
        timeouts = ReadinessTimeouts(STABLE_SECONDS, READY_SECONDS, pause.playbook)
        try:
            restored, _reloaded = end_pause(host, timeouts, is_reported=False)
        except StepFailed as error:
            _log(error.cause)
            if error.retryable and host.clock() < self._began + RETRY_SECONDS:
                return True
            self._lacked = lost
            return bool(lost)
        _log(f"Restored: {', '.join(restored.names()) or 'nothing'}. No run has verified the host yet.")
        return False


def _read_attempt(host: Host) -> patch_record.Attempt:
    with suppress(BcdError):  # the next run reports a damaged record
        return patch_record.read_record(host).attempt
    return patch_record.Attempt()


def install(host: Host) -> None:
    """Have the next boot run this program. Raises StepFailed."""
    resume_service.install(host, __name__)


def main() -> int:
    """Return the exit status once nothing is left to wait for."""
    host = machine.open_machine()
    resumer = Resumer(host)
    try:
        while resumer.poll():
            host.sleep(POLL_SECONDS)
    except BcdError as error:
        _log(error.message)
        return 1
    return 0


def _log(text: str) -> None:
    sys.stderr.write(f"{on_one_line(text)}\n")

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep a lease on a host for as long as the run lives.

Ansible's workers end with their task, and the site's own tasks may take hours. So a forked process renews the lease
over the host's connection. It gives the lease up when it is dismissed or ansible-playbook has died. If it is killed
too, the lease expires.
"""

from __future__ import annotations

import fcntl
import multiprocessing
import os
import time
from collections.abc import Callable
from contextlib import suppress

from ansible.utils.display import Display

from .ledger import Ledger

RENEWAL_SECONDS = 10
POLL_SECONDS = 0.2
RELEASE_SECONDS = 20  # how long the end of a run waits for a host that may not answer


def run_process() -> int:
    """Return the ID of the ansible-playbook process, from one of its workers."""
    parent = multiprocessing.parent_process()
    return (parent and parent.pid) or os.getpid()


class Keeper:
    """Decides when to renew and release a lease that has just been taken. `set_lease` takes "hold" or "release"."""

    def __init__(self, ledger: Ledger, host: str, set_lease: Callable[[str], object]) -> None:
        self._ledger = ledger
        self._host = host
        self._set_lease = set_lease
        self._run = run_process()
        self._renewed = time.monotonic()

    def poll(self) -> bool:
        """Renew or release the lease if that is due, and return whether it is still kept."""
        if not self._is_needed():
            self._set_lease("release")
            return False
        if time.monotonic() - self._renewed >= RENEWAL_SECONDS:
            self._set_lease("hold")
            self._renewed = time.monotonic()
        return True

    def _is_needed(self) -> bool:
        if not (_is_alive(self._run) and self._ledger.folder.exists()):
            return False
        return not (self._ledger.path("dismissed", self._host).exists() or self._ledger.path("dismissed").exists())


def start_keeper(ledger: Ledger, host: str, set_lease: Callable[[str], object]) -> None:
    """Fork a process that polls a `Keeper`."""
    keeper = Keeper(ledger, host, set_lease)
    with ledger.path("keepers").open("a") as presence:
        fcntl.flock(presence, fcntl.LOCK_SH)  # the keeper inherits it
        if os.fork():
            return
        try:
            _detach(presence.fileno())
            while keeper.poll():
                time.sleep(POLL_SECONDS)
        finally:
            os._exit(0)


def dismiss_keepers(ledger: Ledger) -> None:
    """Wait until every lease of the run has been given up."""
    ledger.write("dismissed", "", True)
    deadline = time.monotonic() + RELEASE_SECONDS
    with ledger.path("keepers").open("a") as presence:
        while time.monotonic() < deadline:
            with suppress(BlockingIOError):
                fcntl.flock(presence, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return
            time.sleep(POLL_SECONDS / 4)


def _detach(kept: int) -> None:
    """Let go of the terminal and of Ansible's pipes, whose readers would otherwise wait for this process."""
    os.setsid()
    Display().verbosity = 0
    null = os.open(os.devnull, os.O_RDWR)
    for descriptor in {*map(int, os.listdir("/dev/fd"))} - {kept, null}:
        os.dup2(null, descriptor)


def _is_alive(process: int) -> bool:
    try:
        os.kill(process, 0)
    except OSError:
        return False
    return True

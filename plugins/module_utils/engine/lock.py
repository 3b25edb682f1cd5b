# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The host lock, which lets only one pass at a time probe and change a host. Check mode does not take it.

The lock file is written when a pass begins and when it ends, so a newer file dates from the pass that runs now.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from ..errors import StepFailed
from . import rootfs
from .host import Host, fix_hint
from .lease import read_lease
from .package_lock import WAIT_SECONDS
from .polling import poll
from .state_format import STATE

PATH = STATE + "/lock"  # mode 0600, so that no other account can hold the lock


class LockHeld(StepFailed):
    """Another pass holds the lock."""


@contextmanager
def host_lock(host: Host, what: str, wait: float = WAIT_SECONDS, path: str = PATH) -> Iterator[None]:
    """Hold the lock under a name such as "host_section". After `wait` seconds, raise LockHeld naming the holder."""
    try:
        lock = rootfs.open_lock(path)
    except OSError as error:
        raise StepFailed(f"Cannot open {path}: {error.strerror}{fix_hint(error)}.") from None
    try:
        _acquire(host, lock, wait, path)
        _write_holder(lock, f"{what}, process {os.getpid()}")
        try:
            yield
        finally:
            _write_holder(lock, "")
    finally:
        os.close(lock)


def _write_holder(lock: int, holder: str) -> None:
    """Leave a name for waiting processes. Ignore errors: a full disk must not stop a pass that writes nothing."""
    with suppress(OSError):
        os.ftruncate(lock, 0)
        os.pwrite(lock, f"{holder}\n".encode(), 0)


def _acquire(host: Host, lock: int, wait: float, path: str) -> None:
    if _try_for(host, lock, wait):
        return
    lease = read_lease(host) if wait == WAIT_SECONDS else None
    if lease and lease.patience > wait:  # the agent's pass after a reboot must not fail a host in maintenance
        if _try_for(host, lock, lease.patience - wait):
            return
        wait = lease.patience
    holder = os.pread(lock, 200, 0).decode("utf-8", "replace").strip() or "unknown process"
    raise LockHeld(
        f"Another pass ({holder}) still holds {path} after {wait:g} seconds. A pass continues even if its "
        "playbook is interrupted. Retry when it has finished."
    )


def _try_for(host: Host, lock: int, seconds: float) -> bool:
    for _waited in poll(host, seconds, 0.2):
        with suppress(BlockingIOError, PermissionError):
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return True
    return False

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Follow, from another thread or process, the slow step that slow_step.py publishes.

A module and the helper can answer only when they end, so the description goes through a file. Every account may read
it, as it may read the step's command line. The writer locks the file, so the leftover of a killed pass means nothing.
"""

from __future__ import annotations

import fcntl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

PATH = "/run/bcd-running-step"
JOIN_SECONDS = 1.0  # a reader that hangs must not delay the result


def read_running_step() -> str:
    """Return the description of the slow step that this machine runs now, or ""."""
    with suppress(OSError), open(PATH, encoding="utf-8", errors="replace") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return file.read()
    return ""


@contextmanager
def following(read: Callable[[], str | None], show: Callable[[str], None], interval: float) -> Iterator[None]:
    """While the block runs, call `read` after each interval and show each new step. It returns None to give up."""

    def follow(finished: threading.Event) -> None:
        previous = ""
        while not finished.wait(interval):
            description = read()
            if description is None or finished.is_set():
                return
            if description and description != previous:
                show(f"In progress: {description}")
            previous = description

    with in_background(follow):
        yield


@contextmanager
def in_background(work: Callable[[threading.Event], None]) -> Iterator[None]:
    """Run `work` in a thread, and set its event when the block ends."""
    finished = threading.Event()
    thread = threading.Thread(target=work, args=(finished,), daemon=True)
    with suppress(RuntimeError):  # the limit on tasks is reached
        thread.start()
    try:
        yield
    finally:
        finished.set()
        if thread.is_alive():
            thread.join(JOIN_SECONDS)

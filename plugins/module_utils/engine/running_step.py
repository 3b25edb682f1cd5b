# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Publish the description of a slow step while it runs, and follow it from another thread or process.

A module and the helper can answer only when they end, so the description goes through a file. Every account may read
it, as it may read the step's command line. The writer locks the file, so the leftover of a killed pass means nothing.
"""

from __future__ import annotations

import fcntl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from ..errors import StepFailed
from . import rootfs
from .process import PACKAGE_MANAGERS
from .step import Step, strip_env

PATH = "/run/bcd-running-step"
SLOW_SECONDS = 2.0
JOIN_SECONDS = 1.0  # a reader that hangs must not delay the result
# In the names of the packages whose installation starts DKMS.
BUILD_WORDS = ("dkms", "nvidia-headless", "nvidia-driver", "nvidia-open", "cuda-drivers", "-headers", "-devel")


def describe_running(step: Step) -> str:
    """Return the description of a run step, with a warning if it may compile the driver."""
    program, *arguments = strip_env(step.argv)
    installs_sources = "install" in arguments and any(word in " ".join(arguments) for word in BUILD_WORDS)
    if program == "dkms" or (program in PACKAGE_MANAGERS and installs_sources):
        return f"(a build of the driver takes minutes) {step.action}"  # first, because a long line is cut
    return step.action


@contextmanager
def publishing(description: str) -> Iterator[None]:
    """Publish the description if the block is slow. A failure to do so is ignored."""

    def publish(finished: threading.Event) -> None:
        if finished.wait(SLOW_SECONDS):
            return
        with suppress(OSError, StepFailed):
            rootfs.write(PATH, description.encode(errors="replace"), 0o644)
            try:
                with open(PATH, "rb") as file:
                    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    finished.wait()
            finally:
                rootfs.remove(PATH)

    with _in_background(publish):
        yield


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

    with _in_background(follow):
        yield


@contextmanager
def _in_background(work: Callable[[threading.Event], None]) -> Iterator[None]:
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

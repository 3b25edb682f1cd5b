# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Publish the description of a slow step while it runs (see running_step.py)."""

from __future__ import annotations

import fcntl
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from ..errors import StepFailed
from . import rootfs, running_step
from .process import PACKAGE_MANAGERS
from .step import Step, strip_env

SLOW_SECONDS = 2.0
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
            rootfs.write(running_step.PATH, description.encode(errors="replace"), 0o644)
            try:
                with open(running_step.PATH, "rb") as file:
                    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    finished.wait()
            finally:
                rootfs.remove(running_step.PATH)

    with running_step.in_background(publish):
        yield

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Wait while another program, such as unattended-upgrades, holds a lock of the package manager.

The managers' own options cover only some locks: apt's ignores those of the index and the downloads, and dpkg and
apt-mark have none. A command takes its locks before it changes a package, so one that missed a lock can be repeated.
"""

from __future__ import annotations

import re
import signal
from collections.abc import Callable

from ..errors import Locked, sentence
from .observations import Answer
from .polling import Clock, poll
from .process import PACKAGE_MANAGERS
from .step import strip_env

PROGRAMS = PACKAGE_MANAGERS | {"apt-mark"}
WAIT_SECONDS = 600.0  # enough for another installer's kernel and its DKMS build
RETRY_SECONDS = 3.0
LOCKED = (
    r"Could not get lock ",  # apt
    r"is another process using it\?",  # apt, after its own wait
    r"^dpkg: error: .* locked by ",
    r"System management is locked",  # zypper
    r"can't create transaction lock .*temporarily unavailable",  # rpm
    r"Failed to obtain rpm transaction lock",  # older dnf5; other versions wait for each other by themselves
)


def run_when_unlocked(host: Clock, run: Callable[[], Answer], argv: tuple[str, ...], timeout: float) -> Answer:
    """Return the answer of `run`, repeating a package manager's command that finds a lock taken.

    Raises Locked once that has lasted for the command's `timeout` or for WAIT_SECONDS.
    """
    if PROGRAMS.isdisjoint(strip_env(argv)[:1]):
        return run()
    wait = min(timeout, WAIT_SECONDS)
    error = ""
    for _waited in poll(host, wait, RETRY_SECONDS):
        answer = run()
        if strip_env(argv)[0] == "apt-mark" and answer.rc == -signal.SIGPIPE:  # dpkg left before it read its input
            error = error or "dpkg refuses apt-mark's request"
        else:
            error = _lock_error(answer)
        if not error:
            return answer
    raise Locked(
        f"Another program still holds a lock of the package manager after {wait:g} seconds: {sentence(error)} "
        "Run again when it has finished."
    )


def _lock_error(answer: Answer) -> str:
    """Return the line in which a failed command reports a taken lock, or ""."""
    if answer.rc == 0:
        return ""
    lines = f"{answer.err}\n{answer.out}".splitlines()
    return next((line for line in lines if any(re.search(pattern, line) for pattern in LOCKED)), "")

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run a program in its own session and within a time limit."""

# AnsibleModule.run_command has neither process groups nor time-outs, and the bcd program runs without Ansible.
# pylint: disable=ansible-bad-function

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Mapping
from contextlib import suppress

from ..errors import Hung
from .observations import Answer
from .step import strip_env

MAX_COMMAND = 100  # characters of a command line in a message
GRACE = 10.0  # seconds that a program has to end after a signal
# Killing a package manager leaves a broken database, so it only gets SIGTERM.
PACKAGE_MANAGERS = frozenset(
    ("apt-get", "apt", "dpkg", "dnf", "yum", "rpm", "zypper", "rpm-ostree", "transactional-update")
)


def short_command(argv: tuple[str, ...]) -> str:
    """Return a command for a message. A package manager's options, a script and a long line would hide the error."""
    line = " ".join(argv)
    program = (strip_env(argv) or argv)[0]
    if program in ("apt-get", "dnf", "zypper") or "\n" in line or len(line) > MAX_COMMAND:
        return program
    return line


def run_program(
    path: str,
    argv: tuple[str, ...],
    timeout: float,
    stdin: str,
    environment: Mapping[str, str],
    launcher: tuple[str, ...] = (),
) -> Answer:
    """Run the executable `path` in / and return its status and output. A `launcher` replaces itself with it.

    Raises OSError if it cannot be started. Raises Hung, after signalling its whole process group, if it or a child that
    holds its output outlives `timeout`.
    """
    # No `with`: leaving that block waits for the process, and one that is stuck in the kernel never ends.
    process = subprocess.Popen(  # pylint: disable=consider-using-with
        (*launcher, path, *argv[1:]) if launcher else argv,
        executable=None if launcher else path,
        stdin=subprocess.PIPE if stdin else subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        cwd="/",
        env=environment,
        start_new_session=True,
    )
    try:
        out, err = process.communicate(stdin.encode(), timeout)
    except subprocess.TimeoutExpired:
        _stop(process, may_kill=strip_env(argv)[0] not in PACKAGE_MANAGERS)
        raise Hung(f"{short_command(argv)} did not end within {timeout:g} seconds. Check why it hangs.") from None
    finally:
        for pipe in filter(None, (process.stdin, process.stdout, process.stderr)):
            with suppress(BrokenPipeError):
                pipe.close()
    return Answer(process.returncode, out.decode("utf-8", "replace"), err.decode("utf-8", "replace"))


def _stop(process: subprocess.Popen[bytes], may_kill: bool) -> None:
    for number in (signal.SIGTERM, signal.SIGKILL) if may_kill else (signal.SIGTERM,):
        with suppress(ProcessLookupError, subprocess.TimeoutExpired):
            os.killpg(process.pid, number)
            process.communicate(timeout=GRACE)
            return

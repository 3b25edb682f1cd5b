# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One measured run of a command: wall time, and processor time of the controller, the hosts and what hosts ask."""

from __future__ import annotations

import os
import subprocess
import time
from pathlib import Path
from typing import NamedTuple

from tests.bench.cgroups import GROUPS, Groups

JOIN = 'for door in $1; do echo $$ >"$door"; done; shift; exec "$@"'


class Cost(NamedTuple):
    """Of one run, in seconds; the peak of the controller's memory in bytes, None where the kernel does not tell."""

    wall: float
    controller: float
    host: float
    tools: float
    peak: int | None = None


class Failed(Exception):
    """A run did not do what it is measured for; the message has what it said."""


class Meter:
    """Takes the cost of commands, by control groups or, without them, by what waited-for children used.

    Without groups, whoever starts a command on a host notes its seconds in the file `ledger` (see entry.noted), and the
    rest is the controller's. The programs that a host asks then count as the host's, and no peak of memory is known.
    """

    def __init__(self, groups: Groups | None, ledger: Path) -> None:
        self._groups, self._ledger = groups, ledger

    def run(self, argv: list[str], environment: dict[str, str], cwd: Path, is_host: bool = False) -> tuple[Cost, str]:
        """The cost and the output of a command that exits 0; `is_host`: it is itself what runs on a host."""
        command = list(argv)
        if self._groups is not None and not is_host:
            command = ["/bin/sh", "-c", JOIN, "meter", " ".join(self._groups.doors("controller")), *command]
            self._groups.forget_peak("controller")
        self._ledger.write_text("", encoding="ascii")
        before, began = self._of_groups(), time.perf_counter()
        status, out, whole = _waited_for(command, environment, cwd)
        wall = time.perf_counter() - began
        if status:
            raise Failed(f"{' '.join(argv)} exited with {status}:\n{out[-4000:]}")
        if self._groups is None:
            hosts = whole if is_host else sum(map(float, self._ledger.read_text(encoding="ascii").split()))
            return Cost(wall, whole - hosts, hosts, 0.0), out
        controller, host, tools = (late - early for late, early in zip(self._of_groups(), before))
        return Cost(wall, controller, host, tools, None if is_host else self._groups.peak("controller")), out

    def _of_groups(self) -> list[float]:
        return [] if self._groups is None else [self._groups.cpu(group) for group in GROUPS]


def _waited_for(command: list[str], environment: dict[str, str], cwd: Path) -> tuple[int, str, float]:
    """Exit status, output and seconds of processor time of a command and its children, whatever else runs meanwhile."""
    with subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=environment, cwd=cwd
    ) as child:
        assert child.stdout is not None
        out = child.stdout.read().decode(errors="replace")
        _pid, status, used = os.wait4(child.pid, 0)
        child.returncode = os.waitstatus_to_exitcode(status)
    return child.returncode, out, used.ru_utime + used.ru_stime


def clean_environment() -> dict[str, str]:
    """The caller's environment without what would change how Ansible or a host's Python runs."""
    foreign = ("ANSIBLE_", "PYTHON", "AWX_", "COVERAGE")
    return {name: value for name, value in os.environ.items() if not name.startswith(foreign)}

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run a long command beside a host's workloads, with about a tenth of their share of the CPUs and the disks."""

from __future__ import annotations

import os
from collections.abc import Callable

from .observations import Answer

# Both give a tenth. With less, jobs that use every core would starve the command.
NICE = ("nice", "-n", "10")
WEIGHTS = ("--property=CPUWeight=10", "--property=IOWeight=10")
# Niceness counts only within a cgroup, and a weight only among siblings, such as system.slice and kubepods.slice.
SCOPE = ("systemd-run", "--quiet", "--no-ask-password", "--collect", "--scope", "--slice=-.slice", *WEIGHTS)


def background_launcher(ask: Callable[[tuple[str, ...]], Answer]) -> tuple[str, ...]:
    """Return the words that precede such a command, which must have no $, because systemd would expand that.

    The command keeps off the CPUs that bcd's own slice may not use.
    """
    scope = (*SCOPE, "taskset", "--cpu-list", ",".join(map(str, sorted(os.sched_getaffinity(0)))))
    has_systemd = ask((*scope, "true")).rc == 0
    return (*scope, *NICE) if has_systemd else NICE

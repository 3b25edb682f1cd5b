# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Print the default of JOBS: the cores that this process may use, up to eight."""

from __future__ import annotations

import math
import os
from pathlib import Path

MOST_JOBS = 8  # each worker of pytest collects all tests, so more would cost memory and save little time


def read(path):
    try:
        return path.read_text(encoding="utf-8")
    except OSError:
        return ""


def cgroup_limits(root):
    """Yield the CPU quotas, in cores, of this process's cgroup and of those above it."""
    for line in read(root / "proc/self/cgroup").splitlines():
        _number, controllers, name = line.split(":", 2)
        group = Path(name.lstrip("/"))
        for level in (group, *group.parents):
            folder = root / "sys/fs/cgroup" / controllers / level
            # The first file is cgroup v2's. Without a limit, the quota is "max" or -1.
            words = read(folder / "cpu.max").split()
            words = words or [read(folder / f"cpu.cfs_{part}_us").strip() for part in ("quota", "period")]
            quota, period = words
            if quota.isdigit():
                yield math.ceil(int(quota) / int(period))


def count_jobs(root=Path("/")):
    # macOS has no affinity.
    cores = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
    return min(cores or 1, MOST_JOBS, *cgroup_limits(root))


if __name__ == "__main__":
    print(count_jobs())

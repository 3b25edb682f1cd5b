# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Recognize the machine on which Ansible runs, whatever the connection to it."""

from __future__ import annotations

from pathlib import Path

from ..model.facts import BootFacts
from ..model.options import RunLocation

PROC = Path("/proc")
INITIAL_NAMESPACE = "pid:[4026531836]"  # the kernel's PROC_PID_INIT_INO


def locate_run(boot: BootFacts) -> RunLocation:
    """Return where this process runs, as seen from a host. Containers share their machine's boot ID."""
    try:
        boot_id = (PROC / "sys/kernel/random/boot_id").read_text().strip()
        namespace = str((PROC / "self/ns/pid").readlink())
    except OSError:  # not Linux
        return "elsewhere"
    if boot.id != boot_id:
        return "elsewhere"
    if boot.pid_namespace == namespace:
        return "host"
    return "container" if boot.pid_namespace == INITIAL_NAMESPACE else "elsewhere"

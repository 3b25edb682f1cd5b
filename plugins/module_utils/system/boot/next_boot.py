# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Compare the running kernel's arguments with those of the next boot."""

from __future__ import annotations

from ...engine.host import Host
from ...engine.plan import History, PlanBuilder
from ...formats.cmdline import groups, missing_groups, unquoted
from .arguments import ensure_arguments
from .ostree import KARGS, parse_kargs
from .probe import probe_boot

NOT_IN_BOOT_LOADER = "The running kernel has its arguments, but the boot loader's entries do not."


def next_boot_lacks(host: Host, unit: str, arguments: tuple[str, ...]) -> bool:
    """Return whether the boot entries are known and none of them has all the arguments."""
    boot = probe_boot(host, unit)
    lines = ensure_arguments(PlanBuilder(), unit, arguments, boot, History()).lines
    if KARGS in boot.answers and boot.answers[KARGS].rc == 0:
        lines = (parse_kargs(boot.answers[KARGS].out),)
    return bool(lines) and all(missing_groups(unquoted(line), groups(map(unquoted, arguments))) for line in lines)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide whether root may record the path of a Python interpreter, and start it later."""

from __future__ import annotations

import os
import stat

MAX_LINKS = 40  # the kernel's limit on symbolic links in one path


def why_uncached(interpreter: str) -> str:
    """Return the reason for which a host caches no program for this interpreter, as a clause, or ""."""
    if interpreter.split() != [interpreter]:
        return "its path has whitespace"
    if untrusted := first_untrusted(interpreter):
        return f"other accounts can modify {untrusted}"
    return ""


def first_untrusted(path: str) -> str:
    """Return the first component of a path that an account other than root could change, or "". Follows links."""
    parts = [part for part in path.split("/") if part]
    walked = ""
    hops = 0
    while parts:
        current = f"{walked}/{parts.pop(0)}"
        status = os.lstat(current)
        if status.st_uid != 0:
            return current
        if stat.S_ISLNK(status.st_mode):
            hops += 1
            if hops > MAX_LINKS:
                return current
            target = os.readlink(current)
            parts = [part for part in target.split("/") if part] + parts
            walked = "" if target.startswith("/") else walked
        elif status.st_mode & 0o022:
            return current
        else:
            walked = current
    return ""

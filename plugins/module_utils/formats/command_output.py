# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the cause in the output of a failed command."""

from __future__ import annotations

import re
from collections.abc import Callable

MAX_QUOTED = 600  # characters of one stream or log
PACKAGE_ERROR = re.compile(r"dpkg: error processing |error: ", re.IGNORECASE)  # of dpkg and of rpm
BUILD_LOG = re.compile(r"[Cc]onsult (/var/lib/dkms/(?:\w[\w.+~-]*/)+make\.log) for more information")


def describe_failure(out: str, err: str, read: Callable[[str], str]) -> str:
    """Return the end of the standard error, or else of the standard output, on one line.

    A package manager prints its verdict on the first and the cause on the second, so that cause is quoted too. So is
    the first error in a build log that DKMS names, which `read` returns.
    """
    parts = [_first_package_error(out), _tail(err)] if err.strip() else [_tail(out)]
    log = BUILD_LOG.search(f"{out}\n{err}")
    if log:
        cause = _first_build_error(read(log[1]))
        parts.append(f"(from {log[1]}: {cause})" if cause else f"(see {log[1]})")
    return " ".join(filter(None, parts)) or "no output"


def describe_success(out: str, err: str) -> str:
    """Return the end of both streams on one line. Either may say why a command with status 0 did nothing."""
    return f"{_tail(out)} {_tail(err)}".strip()


def _first_package_error(out: str) -> str:
    """Return the first error with its reason, which follows it, and the last words of the script that failed."""
    lines = [line for line in out.splitlines() if line.strip()]
    at = next((number for number, line in enumerate(lines) if PACKAGE_ERROR.match(line)), None)
    return "" if at is None else _tail(" ".join(lines[max(at - 2, 0) : at + 2]))


def _first_build_error(log: str) -> str:
    """Return the compiler's first error, or else make's with the line before it."""
    found = re.search(r"^.*\b(?:error|ERROR): .*", log, re.MULTILINE)
    found = found or re.search(r"^.*\n.*: \*\*\* .*", log, re.MULTILINE)
    return _tail(found[0]) if found else ""


def _tail(output: str) -> str:
    """Return the end of a text on one line. The cut falls between words, because half a secret cannot be masked."""
    line = " ".join(output.split())
    return line if len(line) <= MAX_QUOTED else line[-MAX_QUOTED:].partition(" ")[2] or "..."

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the cause in the output of a failed command, and quote it in a message."""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence

from ..errors import sentence
from .text import join_first

MAX_QUOTED = 600  # characters of one stream or log
INDENT = "    "
SOURCE_IN = "the source in"  # precedes the file of a package source that has failed
PACKAGE_ERROR = re.compile(r"dpkg: error processing |error: ", re.IGNORECASE)  # of dpkg and of rpm
DISK_FULL = "No space left on device"
BUILD_LOG = re.compile(r"[Cc]onsult (/var/lib/dkms/(?:\w[\w.+~-]*/)+make\.log) for more information")
# "dkms", "nvidia-open 580.95.05-1" or "kubelet at 1.34.1-1.1"
LIST_ITEM = r"\w[\w.+:-]*(?: (?:at )?\d[\w.+:~^-]*)?"
LONG_LIST = rf"(?<!\S){LIST_ITEM}(?:, {LIST_ITEM}){{3,}}(?:,| and) {LIST_ITEM}"


def failure_lines(out: str, err: str, read: Callable[[str], str]) -> list[str]:
    """Return the last lines of the standard error, or else of the standard output.

    A package manager prints its verdict on the first and the cause on the second, so that cause is quoted too. So are
    a full disk, and the first error in a build log that DKMS names, which `read` returns.
    """
    lines = [*_first_package_error(out), *last_lines(err)] if err.strip() else last_lines(out)
    if not any(DISK_FULL in line for line in lines):
        lines[:0] = last_lines(next((line for line in f"{err}\n{out}".splitlines() if DISK_FULL in line), ""))
    log = BUILD_LOG.search(f"{out}\n{err}")
    if log:
        cause = first_build_error(read(log[1]))
        lines.append(f"(from {log[1]}: {cause})" if cause else f"(see {log[1]})")
    return lines


def describe_success(out: str, err: str) -> str:
    """Return the end of both streams on one line. Either may say why a command with status 0 did nothing."""
    return " ".join((*last_lines(out), *last_lines(err)))


def with_output(cause: str, lines: Sequence[str]) -> str:
    """Complete a clause with a program's output: one line follows a colon, and several are indented below it."""
    if len(lines) > 1:
        return f"\n{INDENT}".join((sentence(cause), *lines))
    return f"{cause}: {sentence(lines[0] if lines else 'no output')}"


def on_one_line(message: str) -> str:
    """Return a message of `with_output` in a form that another sentence can quote."""
    return " ".join(message.replace(f".\n{INDENT}", ": ", 1).split())


def shorten_lists(text: str) -> str:
    """Reduce each list of five or more packages to its first, so that an error's cause is not lost behind it."""
    return re.sub(LONG_LIST, lambda found: join_first(re.split(", | and ", found[0]), 1), text)


def last_lines(output: str) -> list[str]:
    """Return the lines that reach into the last MAX_QUOTED characters, without padding, empty lines and repeats."""
    lines: list[str] = []
    room = MAX_QUOTED
    for line in reversed(output.splitlines()):
        if room <= 0:
            break
        text = " ".join(line.split())
        if text and text not in lines[:1]:
            lines.insert(0, _end_of(text))
            room -= len(text) + 1
    return lines


def _end_of(line: str) -> str:
    """The cut falls between words, because half a secret cannot be masked."""
    return line if len(line) <= MAX_QUOTED else line[-MAX_QUOTED:].partition(" ")[2] or "..."


def _first_package_error(out: str) -> list[str]:
    """Return the first error with its reason, which follows it, and the last words of the script that failed."""
    lines = [line for line in out.splitlines() if line.strip()]
    at = next((number for number, line in enumerate(lines) if PACKAGE_ERROR.match(line)), None)
    return [] if at is None else last_lines("\n".join(lines[max(at - 2, 0) : at + 2]))


def first_build_error(log: str) -> str:
    """Return the compiler's first error, or else make's with the line before it."""
    found = re.search(r"^.*\b(?:error|ERROR): .*", log, re.MULTILINE)
    found = found or re.search(r"^.*\n.*: \*\*\* .*", log, re.MULTILINE)
    return " ".join(last_lines(found[0])) if found else ""

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Print long text so that AWX's Output page shows all of it.

ansible-runner makes an event of each call of Display. The page shows an event's first 1,024 characters (the setting
EVENT_STDOUT_MAX_BYTES_DISPLAY), and a click opens only a task's result, never the rest of the text.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from ansible.utils.display import Display

from ..command_line import is_launched

MAX_EVENT = 850  # characters; the rest is for a host's name, or for a task's banner before a diff
LINE_BREAK = 2  # the job's terminal writes CR LF
MAX_LINE = MAX_EVENT - LINE_BREAK
LINE_PART = re.compile(rf".{{1,{MAX_LINE}}}$|.{{1,{MAX_LINE - 1}}}[ ,]|.{{{MAX_LINE}}}")


def display(text: str, *, host: str = "", stderr: bool = False) -> None:
    """Print the text, as several events in a job."""
    for event in as_events(text, host):
        Display().display(event, stderr=stderr)


def as_events(text: str, host: str = "") -> list[str]:
    """Return the parts in which to print the text. Other hosts' events can come between, so each names its `host`."""
    if not is_launched():
        return [text]
    first, *rest = _split(text)
    heading = f"{host} (continued):\n" if host else ""
    return [first, *(heading + part for part in rest)]


def end_of_diff(diff: str, host: str) -> list[str]:
    """Return events with the lines that the page may cut from a diff, which Ansible has printed as one event."""
    return [f"{host} (end of the diff):\n{part}" for part in _split(diff.rstrip())[1:]]


def _split(text: str) -> list[str]:
    """Split the text between lines, into parts of at most MAX_EVENT characters."""
    parts: list[list[str]] = [[]]
    size = 0
    for line in _short_lines(text):
        if size + len(line) > MAX_LINE:
            parts.append([])
            size = 0
        parts[-1].append(line)
        size += len(line) + LINE_BREAK
    return ["\n".join(lines) for lines in parts]


def _short_lines(text: str) -> Iterator[str]:
    """Yield the lines. One that no event can hold, such as a list of hosts, is broken after a space or a comma."""
    for line in text.split("\n"):
        if len(line) <= MAX_LINE:
            yield line
        else:
            yield from LINE_PART.findall(line)

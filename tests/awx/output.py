# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the Output page of AWX 24.6.1 shows of ansible-runner's events. Each function names its source."""

from __future__ import annotations

import re
from typing import Any

# The default in awx/settings/defaults.py. It counts characters, with colour codes and both characters of a line break.
EVENT_STDOUT_MAX_BYTES_DISPLAY = 1024
COLOUR = re.compile(r"\x1b\[[0-9;]*m")


def shown_text(event: dict[str, Any]) -> str:
    """Return an event's output on the page (JobEventSerializer in awx/api/serializers.py, and truncate_stdout)."""
    text: str = event["stdout"]
    if event["event"].startswith("playbook_on") or len(text) <= EVENT_STDOUT_MAX_BYTES_DISPLAY:
        return text
    return text[: EVENT_STDOUT_MAX_BYTES_DISPLAY - 1] + "\u2026"


def can_be_opened(event: dict[str, Any]) -> bool:
    """Return whether a click shows more. The dialog has only a task's result (HostEventModal.js), never the output."""
    return bool(event.get("event_data", {}).get("res"))


def plain_lines(text: str) -> list[str]:
    """Return the lines of an event's output without their colours."""
    return COLOUR.sub("", text).splitlines()


def lost_lines(events: list[dict[str, Any]]) -> list[str]:
    """Return the lines that the page cuts from events that cannot be opened, unless the next events repeat them."""
    shown = [plain_lines(shown_text(event)) for event in events]
    lost = []
    for number, event in enumerate(events):
        if shown_text(event) == event["stdout"] or can_be_opened(event):
            continue
        readable = set(shown[number])
        for later, lines in zip(events[number + 1 :], shown[number + 1 :]):
            if later["event"] != "verbose":
                break
            readable.update(lines)
        lost += [line for line in plain_lines(event["stdout"]) if line and line not in readable]
    return lost

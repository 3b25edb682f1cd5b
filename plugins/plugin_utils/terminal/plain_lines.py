# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Print a playbook's previews and summaries as plain lines, unless a program may be reading standard output."""

from __future__ import annotations

import os
from collections.abc import Iterable
from typing import Any

from ansible import constants

from ..next_command import complete_job_commands
from .events import display
from .layout import wrap
from .text import sanitize


def is_for_people() -> bool:
    """Return whether the stdout callback is Ansible's default, or ansible-runner's wrapper of it."""
    callback = constants.DEFAULT_STDOUT_CALLBACK
    if callback == "awx_display":
        callback = os.environ.get("ORIGINAL_STDOUT_CALLBACK") or "default"
    return bool(callback.rpartition(".")[2] == "default")


def format_lines(lines: Iterable[str]) -> str:
    """Return the lines without control characters, and wrapped between words and commands."""
    return "\n".join(part for line in lines for part in wrap(sanitize(complete_job_commands(line))))


def show(task: Any, message: Any, lines: Iterable[str], host: str = "") -> dict[str, Any]:
    """Print the lines, below the name of their host if they have one, and return a result with the message.

    Any other callback prints that message as it does for `debug`.
    """
    if not is_for_people():
        return {"msg": message, "_ansible_verbose_always": True}
    if host:
        lines = [f"{host}:", *(f"  {line}" for line in lines)]
    text = format_lines(lines)
    if text and not task.no_log:
        display(text, host=sanitize(host))
    return {"msg": message}

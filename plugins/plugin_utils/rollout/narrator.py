# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Print a line for each stage of a host while its action runs, and repeat it during a long wait."""

from __future__ import annotations

import threading
import time

from ansible import constants
from ansible.utils.display import Display

from ..terminal.layout import wrap
from ..terminal.text import sanitize

FIRST_REMINDER, LONGEST_SILENCE = 30, 300  # seconds


class Narrator:
    """The lines of one host. Call `close` before the action ends."""

    def __init__(self, host: str) -> None:
        self._host, self._line, self._since = host, "", 0.0
        self._timer: threading.Timer | None = None

    def say(self, line: str, prints: bool = True) -> None:
        """Begin a stage, or without `prints` only replace the text of its reminders."""
        self._line = line
        if prints:
            self._print(line)
        if prints or self._timer is None:
            self.close()
            self._since = time.monotonic()
            self._remind_in(FIRST_REMINDER)

    def close(self) -> None:
        """Stop the reminders."""
        while timer := self._timer:
            self._timer = None
            timer.cancel()
            timer.join()

    def _remind_in(self, seconds: float) -> None:
        self._timer = threading.Timer(seconds, self._remind)
        self._timer.daemon = True
        self._timer.start()

    def _remind(self) -> None:
        waited = round(time.monotonic() - self._since)
        self._print(f"{self._line.removesuffix('.')} ({waited // 60}m{waited % 60:02d}s so far)")
        self._remind_in(min(waited, LONGEST_SILENCE))

    def _print(self, line: str) -> None:
        is_for_people = constants.DEFAULT_STDOUT_CALLBACK.rpartition(".")[2] == "default"  # else it may be JSON
        lines = wrap(sanitize(f"{time.strftime('%H:%M:%S')} {self._host}: {line}"))
        Display().display("\n".join(lines), stderr=not is_for_people)

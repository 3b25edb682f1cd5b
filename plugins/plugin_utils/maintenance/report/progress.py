# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Print a line for each stage of a host while its action runs, and repeat it during a long wait."""

from __future__ import annotations

import threading
import time

from ...terminal.events import display
from ...terminal.plain_lines import format_lines, is_for_people
from ..model.blocker import Effect
from ..model.outcome import Outcome

FIRST_REMINDER = 30  # seconds
LONGEST_SILENCE = 300


class Narrator:
    """The lines of one host. Call `close` before the action ends."""

    def __init__(self, host: str) -> None:
        self._host = host
        self._stage = ("", 0.0)  # its line, and when it began
        self._reminders: threading.Thread | None = None
        self._stage_ended = threading.Event()

    def say(self, line: str, *, prints: bool = True) -> None:
        """Begin a stage. Without `prints`, only its reminders show it."""
        if prints:
            self.close()
            self._print(line)
        if prints or line != self._stage[0]:
            self._stage = (line, time.monotonic())
        if self._reminders is None:
            self._stage_ended.clear()
            self._reminders = threading.Thread(target=self._remind, args=(time.monotonic(),), daemon=True)
            self._reminders.start()

    def close(self) -> None:
        """Stop the reminders."""
        if self._reminders is not None:
            self._stage_ended.set()
            self._reminders.join()
            self._reminders = None

    def _remind(self, since: float) -> None:
        pause = FIRST_REMINDER
        while not self._stage_ended.wait(pause):
            line, began = self._stage
            waited = round(time.monotonic() - began)
            self._print(f"{line.removesuffix('.')} ({waited // 60}m{waited % 60:02d}s so far)")
            pause = min(round(time.monotonic() - since), LONGEST_SILENCE)

    def _print(self, line: str) -> None:
        text = format_lines([f"{time.strftime('%H:%M:%S')} {self._host}: {line}"])
        display(text, host=self._host, stderr=not is_for_people())


def describe_outcome(outcome: Outcome) -> str:
    """Return the last line of a host's maintenance."""
    if outcome.blocker is None and outcome.foreign_drain:
        return "Done, and still drained"
    if outcome.blocker is None:
        return "Done" if outcome.is_unavailable else "Back in service"
    if outcome.has_failed:
        ending = "Failed"
    elif outcome.is_partial:
        ending = "Unfinished"
    else:
        ending = "Waiting" if outcome.effect is Effect.WAIT else "Skipped"
    return f"{ending}: {outcome.blocker.headline}"

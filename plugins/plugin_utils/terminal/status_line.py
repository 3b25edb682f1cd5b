# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Show a progress line at the bottom of the terminal, or periodic progress lines in a log.

While the line is open, sys.stdout and sys.stderr are wrapped so that any output erases it first. A thread redraws it,
except over an unfinished line of output, in a background job, or while a program reads keys or a password.

Ansible forks a worker for each task, and a lock that another thread holds during a fork is never released in the child.
The thread therefore draws with os.write, which takes no stream lock, and a child never takes this module's lock.
"""

from __future__ import annotations

import atexit
import os
import sys
import termios
import threading
from collections.abc import Callable, Mapping
from typing import Any, TextIO

CLEAR = "\r\x1b[K"  # carriage return, erase to the end of the line (ECMA-48: CR, EL)
REDRAW_SECONDS = 0.5
MIN_COLUMNS = 20
LOG_COLUMNS = 200
DEFAULT_COLUMNS = 80  # for a terminal that reports 0
NORMAL_INPUT = termios.ECHO | termios.ICANON
TERMINAL_ERRORS = (OSError, ValueError, AttributeError, RuntimeError, termios.error)

Describe = Callable[[int], str]  # returns the line's text in at most so many columns, or "" for no line


class PlainLines:
    """Prints the progress as an ordinary line at an interval, for output that is not a terminal."""

    def __init__(self, print_line: Callable[[str], None], describe: Describe, interval: float) -> None:
        self._print_line = print_line
        self._describe = describe
        self._interval = interval
        self._stop = threading.Event()

    def open(self) -> None:
        """Start printing."""
        _repeat(self._print, self._interval, self._stop)

    def close(self) -> None:
        """Stop printing."""
        self._stop.set()

    def _print(self) -> None:
        if text := self._describe(LOG_COLUMNS):
            self._print_line(text)


class TerminalLine:
    """Redraws the progress in place on standard output, which must be a terminal."""

    def __init__(self, describe: Describe, interval: float = REDRAW_SECONDS) -> None:
        self._describe = describe
        self._interval = interval
        self._descriptor = sys.stdout.fileno()
        self._encoding = sys.stdout.encoding or "utf-8"
        self._pid = os.getpid()
        self._lock = threading.RLock()  # reentrant, because a signal handler may print
        self._stop = threading.Event()
        self._is_drawn = False
        self._is_mid_line = False  # whether other output has left the cursor inside a line
        self._wrappers: dict[str, _WrappedStream] = {}

    def open(self) -> None:
        """Wrap the standard streams that are terminals, and start drawing."""
        for name in ("stdout", "stderr"):
            stream = getattr(sys, name)
            if stream.isatty():
                stream.flush()
                self._wrappers[name] = _WrappedStream(stream, self._write_output)
                setattr(sys, name, self._wrappers[name])
        atexit.register(self.close)
        _repeat(self.redraw, self._interval, self._stop)

    def close(self) -> None:
        """Erase the line and restore the standard streams."""
        if os.getpid() != self._pid:
            return
        self._stop.set()
        with self._lock:
            self._draw("")
        for name, wrapper in self._wrappers.items():
            if getattr(sys, name) is wrapper:  # otherwise another plugin has wrapped it in turn, and still calls it
                setattr(sys, name, wrapper.stream)
        atexit.unregister(self.close)

    def redraw(self) -> None:
        """Draw the current text, or erase the line if it must not be shown."""
        columns = os.get_terminal_size(self._descriptor).columns or DEFAULT_COLUMNS
        # The last column stays free, because a terminal may wrap a line that fills it.
        text = self._describe(columns - 1) if columns >= MIN_COLUMNS and self._owns_terminal() else ""
        with self._lock:
            if not self._is_mid_line and not self._stop.is_set():
                self._draw(text)

    def _owns_terminal(self) -> bool:
        """Return whether this process is in the foreground, and no program is reading keys or a password."""
        try:
            is_foreground = os.tcgetpgrp(self._descriptor) == os.getpgrp()
        except OSError:  # not the controlling terminal, so there is no job control
            is_foreground = True
        return is_foreground and bool(termios.tcgetattr(self._descriptor)[3] & NORMAL_INPUT == NORMAL_INPUT)

    def _write_output(self, stream: TextIO, text: str) -> int:
        if os.getpid() != self._pid or not text:
            return stream.write(text)
        with self._lock:
            self._draw("")
            # Coloured output ends with a reset sequence, sometimes after its line break.
            self._is_mid_line = not text.removesuffix("\x1b[0m").endswith("\n")
            count = stream.write(text)
            stream.flush()
        return count

    def _draw(self, text: str) -> None:
        if not text and not self._is_drawn:
            return
        self._is_drawn = bool(text)
        try:
            os.write(self._descriptor, (CLEAR + text).encode(self._encoding, errors="replace"))
        except OSError:  # the terminal is gone; Ansible reports that itself
            self._stop.set()


class _WrappedStream:
    """A text stream whose writes go through a function."""

    def __init__(self, stream: TextIO, write: Callable[[TextIO, str], int]) -> None:
        self.stream = stream
        self._write = write

    def write(self, text: str) -> int:
        return self._write(self.stream, text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.stream, name)


def _repeat(action: Callable[[], None], interval: float, stop: threading.Event) -> None:
    """Call `action` in a thread until `stop` is set. A terminal error ends the progress display and nothing else."""

    def run() -> None:
        try:
            while not stop.wait(interval):
                action()
        except TERMINAL_ERRORS:
            stop.set()

    threading.Thread(target=run, name="pass_report", daemon=True).start()


def wants_terminal_line(mode: str, stream: TextIO, environment: Mapping[str, str]) -> bool:
    """Return whether to draw a line on the stream. `mode` is "auto" or "always".

    A terminal does not prove that a person is watching: ansible-runner, which runs AWX's jobs, provides one and sets
    AWX_ISOLATED_DATA_DIR, and CI systems set CI. Forced colours are ignored for the same reason.
    """
    if not stream.isatty():
        return False
    if mode == "always":
        return True
    if environment.get("AWX_ISOLATED_DATA_DIR") or environment.get("TERM", "dumb") == "dumb":
        return False
    return environment.get("CI", "").lower() in ("", "0", "false", "no")

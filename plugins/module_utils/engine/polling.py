# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Repeat an attempt until a timeout, on a host's clock."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Protocol


class Clock(Protocol):
    """A `Host`, or the controller's link to one."""

    def clock(self) -> float:
        """Return the time, in seconds."""

    def sleep(self, seconds: float) -> None:
        """Wait."""


def poll(host: Clock, timeout: float, pause: float, *, growth: float = 1, max_pause: float = 0) -> Iterator[float]:
    """Yield the seconds waited so far: at once, and then after each pause. The last pause ends at the timeout.

    Each pause is `growth` times the one before it, up to `max_pause`. It counts in full even if the host skips it, as
    in check mode.
    """
    started = host.clock()
    slept = 0.0
    yield 0.0
    while (left := timeout - max(host.clock() - started, slept)) > 0:
        host.sleep(min(pause, left))
        slept += pause
        pause = max(pause, min(pause * growth, max_pause))
        yield host.clock() - started

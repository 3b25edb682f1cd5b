# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Virtual time for concurrent runs and their forks."""

from __future__ import annotations

import heapq
import threading
from collections.abc import Callable, Sequence
from itertools import count
from typing import Any


class Killed(BaseException):
    """ansible-playbook has been killed."""


class Clock:
    """Virtual time. Each worker is a thread, and runs only when all others sleep until later."""

    def __init__(self) -> None:
        self.now, self._order = 0.0, count()
        self._sleepers: list[tuple[float, int, threading.Semaphore]] = []

    def sleep(self, seconds: float) -> None:
        if not self._sleepers or self._sleepers[0][0] > self.now + seconds:
            self.now += seconds
            return
        baton = self._enter(seconds)
        self._hand_over()
        baton.acquire()

    def _enter(self, seconds: float) -> threading.Semaphore:
        baton = threading.Semaphore(0)
        heapq.heappush(self._sleepers, (self.now + seconds, next(self._order), baton))
        return baton

    def _hand_over(self) -> None:
        if self._sleepers:
            self.now, _order, baton = heapq.heappop(self._sleepers)
            baton.release()

    def together(self, workers: Sequence[Callable[[], Any]]) -> None:
        """Return when all workers have ended, and raise the first error of any."""
        errors: list[BaseException] = []
        caller, left = threading.Semaphore(0), [*workers]

        def work(worker: Callable[[], Any], baton: threading.Semaphore) -> None:
            baton.acquire()
            try:
                worker()
            except BaseException as error:  # noqa: BLE001 - raised in the caller
                errors.append(error)
            left.remove(worker)
            self._hand_over() if left else caller.release()

        for worker in workers:
            threading.Thread(target=work, args=(worker, self._enter(0)), daemon=True).start()
        self._hand_over()
        caller.acquire()
        if errors:
            raise next((error for error in errors if not isinstance(error, Killed)), errors[0])

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When `poll` makes its attempts."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.polling import poll


class Clock:
    def __init__(self) -> None:
        self.now = 1000.0

    def clock(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        self.now += seconds


@pytest.mark.parametrize(("timeout", "attempts"), [(5, [0, 2, 4, 5]), (4, [0, 2, 4]), (0, [0]), (-3, [0])])
def test_the_first_attempt_is_at_once_and_the_last_at_the_timeout(timeout: int, attempts: list[int]) -> None:
    assert list(poll(Clock(), timeout, 2)) == attempts


def test_pauses_grow_up_to_their_limit() -> None:
    assert list(poll(Clock(), 20, 1, growth=2, max_pause=5)) == [0, 1, 3, 7, 12, 17, 20]


def test_slow_attempts_count_towards_the_timeout() -> None:
    host = Clock()
    attempts = []
    for waited in poll(host, 10, 1):
        attempts.append(waited)
        host.now += 6
    assert attempts == [0, 7]


def test_a_host_that_skips_its_pauses_still_reaches_the_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Clock, "sleep", lambda _host, _seconds: None)
    assert len(list(poll(Clock(), 6, 2))) == 4

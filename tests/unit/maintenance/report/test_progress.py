# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The lines of a host's stages, and their reminders."""

from __future__ import annotations

import queue
import re
import threading
import time

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.report import progress


@pytest.fixture
def printed(monkeypatch):
    lines = queue.Queue()
    monkeypatch.setattr(progress, "display", lambda text, **_where: lines.put(text))
    monkeypatch.setattr(progress, "FIRST_REMINDER", 0.001)
    return lines


def test_a_stage_may_end_while_its_reminder_is_printed(printed, monkeypatch):
    start, others = threading.Thread.start, set(threading.enumerate())

    def start_late(thread):
        time.sleep(0.05)  # as on a busy controller
        start(thread)

    monkeypatch.setattr(threading.Thread, "start", start_late)
    host = progress.Narrator("gpu-01")
    host.say("Draining.")
    assert printed.get(timeout=10).endswith("gpu-01: Draining.")
    assert "gpu-01: Draining (0m" in printed.get(timeout=10)
    host.close()
    assert set(threading.enumerate()) <= others


def test_a_line_begins_with_the_time_of_day(printed):
    host = progress.Narrator("gpu-01")
    host.say("Draining.")
    host.close()
    assert re.fullmatch(r"\d\d:\d\d:\d\d gpu-01: Draining\.", printed.get(timeout=10).strip())

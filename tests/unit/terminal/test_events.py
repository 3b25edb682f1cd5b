# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Long text is one call of Display in a terminal, and events that AWX does not cut in a job."""

from __future__ import annotations

from types import SimpleNamespace

import pytest
from ansible.utils.display import Display

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.events import display
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.plain_lines import show
from tests.awx.output import EVENT_STDOUT_MAX_BYTES_DISPLAY

TABLE = "\n".join(f"gpu-{number:04}  converged" for number in range(5000))
HOSTS = [f"gpu-{number:04}" for number in range(500)]


@pytest.fixture
def printed(monkeypatch):
    calls = []
    monkeypatch.setattr(Display(), "display", lambda text, **_options: calls.append(text))
    return calls


@pytest.fixture
def events(printed, monkeypatch):
    monkeypatch.setenv("AWX_ISOLATED_DATA_DIR", "/runner/artifacts/17")
    yield printed
    assert max(len(text.replace("\n", "\r\n")) for text in printed) <= EVENT_STDOUT_MAX_BYTES_DISPLAY


def test_a_terminal_gets_the_text_unchanged(printed):
    text = f"{TABLE}\n--limit {','.join(HOSTS)}"
    display(text, host="gpu-01")
    assert printed == [text]


def test_a_job_gets_whole_lines_in_few_events(events):
    display(TABLE)
    assert "\n".join(events) == TABLE
    assert len(events) < 150


def test_line_breaks_count_twice(events):
    display("a\n" * 2000 + "a")
    assert "".join(events).count("a") == 2001


def test_a_line_that_no_event_can_hold_is_broken_between_its_hosts(events):
    display(",".join(HOSTS))
    assert [host for event in events for host in event.rstrip(",").split(",")] == HOSTS


def test_a_word_that_no_event_can_hold_is_complete(events):
    display("x" * 3000)
    assert "".join(events) == "x" * 3000


def test_each_event_of_a_hosts_report_names_the_host(events):
    findings = [f"warning: GPU {number} has retired pages, and needs a reset." for number in range(24)]
    show(SimpleNamespace(no_log=False), findings, findings, "gpu-01")
    assert [event.splitlines()[0] for event in events] == ["gpu-01:", "gpu-01 (continued):"]
    assert [line.strip() for event in events for line in event.splitlines()[1:]] == findings

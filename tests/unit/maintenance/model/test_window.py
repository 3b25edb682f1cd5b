# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The maintenance window. The virtual clock starts on Thursday, 1 January 1970, at 00:00 UTC."""

from __future__ import annotations

from datetime import datetime

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.window import parse_windows
from tests.unit.maintenance.support.fleet import SYSCTL, Fleet, Run, at, kill

OPEN, LATER = "Thu 00:00-00:10 UTC", "Fri 00:00-04:00 UTC"


# In 2026, Berlin's clocks change on 29 March and 25 October at 01:00 UTC, and New York's on 8 March at 07:00 UTC.
@pytest.mark.parametrize(
    ("text", "opens", "hours"),
    [
        ("Sat 22:00-04:00 Europe/Berlin", "2026-01-03T21:00", 6),
        ("Sat 22:00-04:00 Europe/Berlin", "2026-03-28T21:00", 5),
        ("Sat 22:00-04:00 Europe/Berlin", "2026-10-24T20:00", 7),
        ("Sun 02:30-04:00 America/New_York", "2026-03-08T07:00", 1),
        ("sunday  23:00 - 1:00 UTC", "2026-01-04T23:00", 2),
        ("Sun 22:00-00:00 Asia/Kolkata", "2026-01-04T16:30", 2),
        ("Sat, Sun 00:00-24:00 UTC", "2026-01-03T00:00", 48),
        ("Fri..Mon 00:00-24:00 UTC", "2026-01-02T00:00", 96),
    ],
)
def test_the_window_is_open_for_exactly_these_hours(text, opens, hours):
    [window] = parse_windows(text, "window")
    start = datetime.fromisoformat(f"{opens}+00:00").timestamp()
    minutes = [minute for minute in range(-2000, 8000) if window.is_open(start + 60 * minute)]
    assert minutes == list(range(60 * hours))


def test_daily_and_utc_are_understood():
    [window] = parse_windows("Daily 02:00-03:00 utc", "window")
    assert [hour for hour in range(7 * 24) if window.is_open(hour * 3600)] == list(range(2, 7 * 24, 24))


@pytest.mark.parametrize(
    "value",
    [
        *(None, "", [], True, {"days": ["Sat"]}, "Sat", "Sat 02:00-04:00", "Sa 02:00-04:00 UTC"),
        *("02:00-02:00 UTC", "24:00-02:00 UTC", "02:60-04:00 UTC", "02:00-25:00 UTC"),
        *("02:00-04:00 CEST", "02:00-04:00 Europe", "02:00-04:00 ../UTC"),
    ],
)
def test_an_invalid_window_stops_the_run(tmp_path, value):
    run = Fleet(tmp_path).run(bcd_maintenance_window=value)
    assert "Invalid bcd_maintenance_window" in run.error
    assert run.log == []


@pytest.mark.slow
def test_a_host_that_has_begun_finishes_and_the_next_waits(tmp_path):
    fleet = Fleet(tmp_path)
    fleet.clock.now = 595
    run = fleet.run(window=OPEN, fail_on_skipped=True, hook=at("save_baseline", lambda _: fleet.clock.sleep(10)))
    assert run.stats["changed"] == ["a0"]
    assert "Waiting (1): a1" in run.text
    assert not run.end["errors"]
    fleet.clock.now = 86400
    assert fleet.run(window=[OPEN, LATER]).stats["changed"] == ["a1"]


def test_the_window_may_close_during_the_download(tmp_path):
    fleet = Fleet(tmp_path)
    fleet.clock.now = 595
    run = fleet.run(window=OPEN, hook=at("check_driver", lambda _: fleet.clock.sleep(10), nth=2))
    assert list(run.stats["left_out"]) == ["a0", "a1"]


def test_an_interrupted_host_is_finished_outside_the_window(tmp_path):
    fleet = Fleet(tmp_path)
    fleet.run(hook=at("pass", kill))
    fleet.let_leases_expire()
    assert fleet.run(window=LATER).stats["changed"] == ["a0"]


def test_a_change_without_a_drain_needs_no_window(tmp_path):
    assert Fleet(tmp_path).run(section=SYSCTL, window=LATER).stats["changed"] == ["a0", "a1"]


def test_the_preview_shows_the_waves_of_the_next_window(tmp_path):
    run = Fleet(tmp_path).run(window=LATER, check=True)
    assert run.stats["waves"] == [["a0"], ["a1"]]
    assert f"Not now (2): a0, a1: Its window is closed: {LATER}." in run.plan["lines"]


@pytest.mark.slow
def test_the_preview_counts_the_hosts_that_its_command_takes_at_once(tmp_path):
    fleet = Fleet(tmp_path, 3)
    preview = Run(fleet, check=True)
    rollout = Run(fleet)
    for run in (preview, rollout):
        run.variables["hostvars"]["a0"]["bcd_rollout_window"] = LATER
        fleet.run_together(run)

    assert " 2 hosts whose window is open, " in preview.last_screen
    assert "wait until" not in preview.last_screen
    assert rollout.stats["changed"] == ["a1", "a2"]

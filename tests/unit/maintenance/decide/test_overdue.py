# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When an unattended run fails for a host that has had no patch."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import patch_watch
from tests.unit.maintenance.support.machine import HOLD
from tests.unit.maintenance.support.timer import Timer

OBSTACLES = [("is_down", True, False), ("drained_by", "others", None), ("tenants", [HOLD], [])]


@pytest.mark.slow
@pytest.mark.parametrize(("field", "blocked", "free"), OBSTACLES)
@pytest.mark.parametrize("has_date", [True, False])
def test_a_host_fails_the_run_from_its_45th_day_until_it_is_patched(tmp_path, field, blocked, free, has_date):
    pool = Timer(tmp_path, 2, max_unavailable=2)
    setattr(pool["a0"], field, free if has_date else blocked)
    pool.patch()
    setattr(pool["a0"], field, blocked)
    pool.wait(44)
    assert not pool.patch("2027-02").end["errors"]

    pool.wait(1)
    run = pool.patch("2027-02")
    assert list(run.end["errors"]) == ["a0"]
    assert list(run.stats["overdue"]) == ["a0"]
    for override in ({"overdue_days": 46}, {"overdue_days": 0}, {"dry_run": True}):
        assert not pool.patch("2027-02", **override).end["errors"]

    setattr(pool["a0"], field, free)
    assert not pool.patch("2027-02").end["errors"]


def test_a_timer_whose_request_never_changes_fails(tmp_path):
    pool = Timer(tmp_path, 1)
    pool.patch()
    pool.wait(45)

    run = pool.patch()

    assert list(run.end["errors"]) == ["a0"]
    assert "Next: to patch a0, run the same command again, adding -e bcd_reboot_request=once-1970-02" in run.text


@pytest.mark.slow
def test_a_reboot_alone_counts_only_where_the_runs_have_no_patch(tmp_path):
    pool = Timer(tmp_path, 1)
    pool.patch()
    pool.wait(45)

    for _hour in range(2):
        assert not pool.run("reboot", request="only-reboot", unattended=True).end["errors"]
    assert list(pool.patch().end["errors"]) == ["a0"]


def test_the_host_is_told_why_it_waits(tmp_path):
    pool = Timer(tmp_path, 1)
    pool["a0"].tenants = [HOLD]
    pool.patch()

    watch = patch_watch.FILE.read(pool["a0"].disk)

    assert watch.request == "2027-01"
    assert watch.code == "DevicesHeld"


def test_the_timer_clears_a_request_that_was_given_up(tmp_path):
    pool = Timer(tmp_path, 1)
    pool.patch()
    pool["a0"].tenants = [HOLD]
    pool.patch("2072-01")

    pool.patch()

    assert patch_watch.FILE.read(pool["a0"].disk).request == ""


@pytest.mark.slow
def test_a_preview_and_a_run_with_nothing_due_only_probe(tmp_path):
    pool = Timer(tmp_path, 5)
    preview = pool.patch(check=True)
    pool.patch()

    for run in (preview, pool.patch(), pool.run("reset", unattended=True)):
        assert {operation.name for operation in run.log} == {"probe"}


@pytest.mark.parametrize("days", ["45d", -1, 1.5, True, ""])
def test_the_setting_takes_only_whole_days(tmp_path, days):
    assert "use a whole number of days" in Timer(tmp_path, 1).patch(overdue_days=days).error

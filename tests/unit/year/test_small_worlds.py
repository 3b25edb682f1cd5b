# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A month of each small world. `make year` has twelve, and more faults."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.report import next_steps
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run import planning
from tests.unit.year import faults
from tests.unit.year.dates import start_of
from tests.unit.year.hosts import release_of
from tests.unit.year.pool import open_pool, open_small_world

pytestmark = pytest.mark.slow
UNLIMITED = "ansible-playbook bettercompute.bcd.patch -e bcd_patch_unattended=false"


def month_of(world, planned):
    with open_small_world(world, planned, seed=1) as pool:
        pool.live_month()
    return pool.judge


@pytest.mark.parametrize("world", ["trio", "head"])
def test_every_host_is_patched_beside_a_long_job(world):
    judge = month_of(world, [faults.LongJob(1)])

    assert judge.violations == {}
    assert judge.unpatched() == []
    assert judge.alarm_days == set()


def test_the_control_plane_follows_the_workers_that_were_cordoned_for_a_downtime():
    with open_pool("kubernetes", 2, [], seed=1) as pool:
        pool.clock.now = start_of(1)
        pool.publish(release_of(1))
        pool.hosts["node-01"].become_control_node()
        pool.hosts["node-02"].set_drained(True)

        run = pool.run_by_hand("patch", bcd_patch_skip_drained=False)

    assert run.stats["rebooted"] == ["node-02", "node-01"]


@pytest.mark.matrix
def test_the_judge_notices_a_drain_past_its_limit(monkeypatch):
    monkeypatch.setattr(planning, "end_long_drains", lambda members, *_arguments: members)

    assert "long drains" in month_of("trio", [faults.LongJob(1)]).violations


@pytest.mark.matrix
def test_the_judge_notices_a_command_without_its_limit(monkeypatch):
    monkeypatch.setattr(next_steps, "shell_command", lambda *_arguments: UNLIMITED)

    assert "advice" in month_of("head", [faults.LongJob(1)]).violations

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What an hourly timer waits for, and for how long, under the playbooks patch and reboot."""

from __future__ import annotations

import re
from datetime import datetime

import pytest

from tests.unit.maintenance.support.fleet import at, change
from tests.unit.maintenance.support.machine import OLD, XID
from tests.unit.maintenance.support.timer import Timer

HOUR = 1 / 24


class Pool(Timer):
    """Three Slurm nodes on Monday, 2027-01-04."""

    def __init__(self, folder, playbook):
        super().__init__(folder, 3)
        self.playbook = playbook
        self.clock.now = datetime.fromisoformat("2027-01-04T10:00Z").timestamp()

    def tick(self, hours=1, **given):
        self.wait(hours * HOUR)
        request = {"request": "2027-01"} if self.playbook == "reboot" else {"update_system": False}
        argv = ["ansible-playbook", f"bettercompute.bcd.{self.playbook}"]
        return self.run(self.playbook, argv=argv, **{**self.settings, **request, **given})

    def urgent(self):
        given = {"request": "urgent"} if self.playbook == "reboot" else {"bcd_patch_since": "2027-01-06"}
        return self.tick(72, **given)

    def follow(self, run):
        """Run the command that a run has printed."""
        [line] = [line for line in run.end["lines"] if line.startswith("Next: ")]
        assert f"bettercompute.bcd.{self.playbook}" in line
        limit = re.findall(r"--limit (\w+)", line)
        return self.tick(limit=limit, **dict(re.findall(r"-e (\w+)=(\S+)", line)))


@pytest.fixture(params=["patch", "reboot"])
def pool(request, tmp_path):
    return Pool(tmp_path, request.param)


@pytest.mark.slow
def test_the_timer_finishes_the_hosts_that_an_urgent_run_has_drained(pool):
    pool.book(*pool.machines)
    pool.urgent()
    pool.free(*pool.machines)

    assert pool.tick().stats["rebooted"] == ["a0", "a1", "a2"]
    assert pool.out_of_service == []


@pytest.mark.slow
def test_a_forgotten_urgent_run_fails_the_timer_with_its_command(pool):
    pool.tick()
    pool.book("a0")
    pool.urgent()
    assert not pool.tick(48).end["errors"]

    pool.free("a0")
    assert not pool.tick().end["errors"]
    assert not pool.tick(23).end["errors"]
    run = pool.tick(2)

    assert run.stats["reasons"] == {"a0": "DrainedAndIdle"}
    assert list(run.end["errors"]) == ["a0"]
    assert pool.follow(run).stats["rebooted"] == ["a0"]
    assert pool.out_of_service == []
    assert not pool.tick().end["errors"]


@pytest.mark.slow
def test_the_timer_names_a_host_that_an_urgent_run_has_not_reached(tmp_path):
    pool = Pool(tmp_path, "patch")
    pool.book("a1", "a2")
    pool.tick()
    pool.urgent()
    pool.free("a1", "a2")

    run = pool.tick()

    assert "Urgent patch unfinished (1): a0" in run.text
    assert "nothing is left" not in run.text
    [since] = re.findall(r"bcd_patch_since=(\S+)\.", run.text)
    assert pool.tick(bcd_patch_since=since).stats["rebooted"] == ["a0"]
    assert "no further host is due" in pool.tick().text


@pytest.mark.slow
def test_a_forgotten_rollout_fails_the_timer_only_in_its_own_window(pool):
    pool.book(*pool.machines)
    pool.run(unattended=True, window="Mon 09:00-11:00 UTC")
    pool.free("a0")
    for _day in range(7):
        assert not pool.tick(24).end["errors"]

    run = pool.tick(7 * 24)

    assert run.stats["reasons"]["a0"] == "DrainedAndIdle"
    assert "bettercompute.bcd.rollout" in run.text


@pytest.mark.slow
def test_a_long_soak_counts_from_the_canarys_date_and_no_run_sleeps(pool):
    pool.settings["soak"] = "48h"
    assert pool.tick().stats["rebooted"] == ["a0"]

    run = pool.tick(46)
    assert run.stats["reasons"] == {"a1": "Soaking", "a2": "Soaking"}
    assert not run.end["errors"]
    assert "Next: when the soak has ended" in run.text

    assert pool.tick(2).stats["rebooted"] == ["a1", "a2"]


@pytest.mark.slow
def test_a_short_soak_is_slept_once(pool):
    run = pool.tick(soak=600)

    assert run.time_of("a1", "reboot") - run.time_of("a0", "reboot") >= 600
    assert run.time_of("a2", "reboot") - run.time_of("a1", "reboot") < 600


@pytest.mark.slow
@pytest.mark.parametrize(("soak", "drained"), [("4h", ["a1"]), ("48h", [])])
def test_only_a_long_soak_ends_a_kept_drain(pool, soak, drained):
    pool.settings.update(soak=soak, max_unavailable=2)
    pool.book(*pool.machines)
    pool.tick()
    pool.free("a0")

    assert pool.tick().stats["rebooted"] == ["a0"]
    assert pool.out_of_service == drained


def test_a_sick_host_is_patched_first(pool):
    pool.book(*pool.machines)
    pool["a2"].findings = [XID]
    pool.tick()

    assert pool.out_of_service == ["a2"]


def with_free_place(pool):
    """The patched a0 is sick, and its reset has found the budget used up by a1, which has emptied since."""
    pool.book("a1", "a2")
    pool.tick()
    pool["a0"].findings = [XID]
    assert pool.run("reset", unattended=True).stats["reasons"] == {"a0": "BudgetUsedUp"}
    pool.free("a1")
    assert pool.tick().stats["rebooted"] == ["a1"]


@pytest.mark.slow
def test_a_sick_host_gets_the_next_free_place(pool):
    with_free_place(pool)

    assert pool.run("reset", unattended=True).stats["reset"] == ["a0"]
    pool.tick()
    assert pool.out_of_service == ["a2"]


@pytest.mark.slow
def test_a_reset_that_is_not_repeated_loses_its_place(pool):
    with_free_place(pool)
    pool.tick(25)

    assert pool.out_of_service == ["a2"]


@pytest.mark.slow
@pytest.mark.parametrize("occasion", ["command", "boot", "day"])
def test_a_failed_host_is_not_tested_every_hour(pool, occasion):
    first = pool.tick(hook=at("patch.yml", change(bad_driver=OLD)))
    pool["a0"].bad_driver = ""

    run = pool.tick()
    assert run.stats["reasons"] == first.stats["reasons"]
    assert "gpu_verify" not in run.by_host["a0"]

    if occasion == "boot":
        pool["a0"].boots += 1
    if occasion == "day":
        pool.wait(1)
    retry = pool.follow(run) if occasion == "command" else pool.tick()
    assert "a0" in retry.stats["rebooted"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("scheduler", "size", "drained"), [("kubernetes", 1, []), ("kubernetes", 2, ["a0"]), ("slurm", 1, ["a0"])]
)
def test_only_a_pool_of_one_kubernetes_node_ends_its_drain_with_the_window(tmp_path, scheduler, size, drained):
    pool = Timer(tmp_path, size, scheduler, window="Sun 02:00-05:00 UTC")
    pool.clock.now = datetime.fromisoformat("2027-01-03T02:00Z").timestamp()
    pool.book(*pool.machines)
    for _run in range(2):
        pool.patch()
        assert pool.out_of_service == ["a0"]
        pool.wait(2 * HOUR)

    run = pool.patch()
    assert not run.end["errors"]
    assert run.stats["reasons"]["a0"] == "WindowClosed"
    assert pool.out_of_service == drained

    pool.free(*pool.machines)
    pool.wait(7 - 3 * HOUR)
    assert pool.patch().stats["rebooted"] == list(pool.machines)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which hosts the playbook patch takes."""

from __future__ import annotations

import time
from datetime import datetime

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.update import patch
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.patch_status import read_patch_status
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.schedule import period_start
from tests.unit.maintenance.support.fleet import FAILURE, Fleet, Run, at
from tests.unit.maintenance.support.machine import OLD

KERNEL = "6.8.0-85-generic"
TIMER = {"bcd_maintenance_unattended": True}
COMMAND = ["ansible-playbook", "bettercompute.bcd.patch"]
CONFLICT = {"cause": "Conflict", "packages": ["openssl"], "message": "Remove vendor-agent."}


class Pool(Fleet):
    """Two hosts on Tuesday, 2027-01-12, each with one update to install."""

    def __init__(self, folder):
        super().__init__(folder, 2, facts={"kernel": KERNEL, "newest_kernel": KERNEL})
        self.pending = {}
        self.left_out = []
        self.error = ""
        self.go_to("2027-01-12T10:00")
        self.publish("curl")

    def go_to(self, moment):
        self.clock.now = datetime.fromisoformat(moment).timestamp()

    def publish(self, name):
        self.pending = {host: [{"name": name, "old": "1", "new": "2"}] for host in self.machines}

    def read(self, *_arguments, **_options):
        if self.error:
            raise StepFailed(self.error)
        changes = self.pending.get(self.current.name, [])
        versions = {"kernel": KERNEL, "driver": OLD}
        return {"changes": changes, "left_out": self.left_out, "versions": versions, "warnings": []}

    def install(self, *_arguments):
        updates = self.read()
        self.pending.pop(self.current.name, None)
        return {"changed": True, "update": "Updated", "updates": updates}

    def patched(self, **given):
        self.let_leases_expire()
        return self.run("patch", **given).stats["rebooted"]


@pytest.fixture
def pool(tmp_path, monkeypatch):
    pool = Pool(tmp_path)
    monkeypatch.setattr(patch, "read_updates", pool.read)
    monkeypatch.setattr(patch, "install_updates", pool.install)
    return pool


@pytest.mark.slow
def test_by_hand_it_takes_the_hosts_that_have_something_to_install(pool):
    del pool.pending["a1"]
    assert pool.patched() == ["a0"]
    assert read_patch_status(pool["a1"].disk)["patched_at"]
    assert pool.patched() == []
    pool.publish("openssl")
    assert pool.patched() == ["a0", "a1"]


def test_it_takes_a_host_that_needs_only_a_reboot(pool):
    pool.pending = {}
    pool["a1"].facts["reboot_causes"] = {"system": "The system asks for a reboot."}
    assert pool.patched() == ["a1"]


@pytest.mark.parametrize("dry", [{"check": True}, {"dry_run": True}], ids=str)
def test_a_preview_records_nothing(pool, dry):
    del pool.pending["a1"]
    before = [machine.state() for machine in pool.machines.values()]
    assert pool.run("patch", **TIMER, **dry).stats["waves"] == [["a0"]]
    assert [machine.state() for machine in pool.machines.values()] == before


@pytest.mark.slow
@pytest.mark.parametrize(
    ("every", "last_day", "next_day", "overdue_days"),
    [
        ("", "2027-01-31", "2027-02-01", 45),
        ("week", "2027-01-17", "2027-01-18", 21),
        ("quarter", "2027-03-31", "2027-04-01", 106),
    ],
)
def test_a_timer_patches_once_in_each_period(pool, every, last_day, next_day, overdue_days):
    timer = {**TIMER, "bcd_patch_every": every}
    assert pool.patched(**timer) == ["a0", "a1"]
    status = read_patch_status(pool["a0"].disk)
    assert status["overdue_at"] == status["patched_at"] + overdue_days * 86400
    pool.publish("openssl")

    pool.go_to(f"{last_day}T23:00")
    assert pool.run("patch", **timer).by_host == {"a0": ["probe"], "a1": ["probe"]}

    pool.go_to(next_day)
    assert pool.patched(**timer) == ["a0", "a1"]


@pytest.mark.slow
def test_a_host_without_updates_is_never_overdue(pool):
    pool.patched(**TIMER)
    pool.go_to("2027-06-01")
    run = pool.run("patch", **TIMER)
    assert run.stats["waves"] == []
    assert run.stats["overdue"] == {}


@pytest.mark.slow
@pytest.mark.parametrize("since", ["2027-01-20", "2027-01-20 08:00", "2027-01-19T08:00Z"])
def test_an_urgent_date_patches_each_host_once_more(pool, since):
    pool.patched(**TIMER)
    pool.go_to("2027-01-20T09:00")
    for expected in (["a0", "a1"], []):
        pool.publish("openssl")
        assert pool.patched(**TIMER, bcd_patch_since=since) == expected


@pytest.mark.slow
def test_a_host_with_a_conflict_is_drained_again_only_when_that_helps(pool):
    pool.left_out = [CONFLICT]
    assert pool.patched(**TIMER) == ["a0", "a1"]
    pool.publish("tzdata")
    run = pool.run("patch", **TIMER, argv=COMMAND)
    assert run.stats["waves"] == []
    assert run.text.endswith("apply the fix above, and run ansible-playbook bettercompute.bcd.patch")

    pool.left_out = []
    pool.publish("openssl")
    assert pool.patched(**TIMER) == ["a0", "a1"]


def test_nothing_to_install_is_no_patch_beside_a_conflict(pool):
    pool.pending = {}
    pool.left_out = [CONFLICT]
    assert list(pool.run("patch").stats["not_patched"]) == ["a0", "a1"]
    assert read_patch_status(pool["a0"].disk)["patched_at"] is None


def test_a_host_that_cannot_read_its_updates_fails_in_service(pool):
    pool.error = "The update would remove slurmd."
    assert pool.run("patch").stats["reasons"] == {"a0": "UpdateFailed", "a1": "UpdateFailed"}
    assert pool.most_unavailable == 0


@pytest.mark.slow
def test_the_old_timers_hosts_are_not_patched_twice(pool):
    pool.run("reboot", **TIMER, request="2027-01", patch_tasks="patch.yml", limit=["a0"])
    assert pool.patched(**TIMER) == ["a1"]


@pytest.mark.slow
def test_a_request_with_other_tasks_does_not_replace_the_months_patch(pool):
    pool.patched(**TIMER)
    pool.go_to("2027-02-01")
    pool.publish("openssl")
    assert pool.run("reboot", **TIMER, request="k8s-1.35", patch_tasks="kubelet.yml").stats["rebooted"]
    assert pool.patched(**TIMER) == ["a0", "a1"]


@pytest.mark.slow
def test_a_failed_patch_is_finished_by_the_same_command(pool):
    run = pool.run("patch", argv=COMMAND, hook=at("install_updates", lambda _machine: FAILURE))
    assert "then run ansible-playbook bettercompute.bcd.patch" in run.text
    assert "Update (2): a0, a1: 1 package." in pool.run("patch", check=True).plan["lines"]
    assert "run the patch playbook" in pool.run("reboot").text
    assert pool.patched() == ["a0", "a1"]


@pytest.mark.parametrize("name", ["bcd_maintenance_window", "bcd_reboot_window"])
def test_the_window_of_reboot_binds_it(pool, name):
    assert pool.run("patch", **{name: "Sat 02:00-04:00 UTC"}).stats["reasons"]["a0"] == "WindowClosed"


@pytest.mark.parametrize(
    ("name", "value", "problem"),
    [
        ("bcd_patch_every", "monthly", "use week, month or quarter"),
        ("bcd_patch_since", "2027-02-30", "use a date such as"),
        ("bcd_patch_since", 20270101, "use a date such as"),
        ("bcd_patch_since", "2072-01-01", "use a time up to now"),
        ("bcd_patch_exclude", ["-y"], "package names"),
        ("bcd_reboot_update_system", False, "would install nothing"),
        ("bcd_patch_windows", "Sat 02:00-04:00 UTC", "Did you mean bcd_patch_window?"),
        ("bcd_patch_excludes", ["linux-*"], "Did you mean bcd_patch_exclude?"),
        ("bcd_patch_patch_tasks", "patch.yml", "Did you mean bcd_patch_tasks?"),
        ("bcd_patch_timeout", 900, "Did you mean bcd_patch_reboot_timeout?"),
        ("bcd_patch_dryrun", True, "Did you mean bcd_patch_dry_run?"),
    ],
)
def test_a_bad_setting_on_one_host_changes_none(pool, name, value, problem):
    run = Run(pool, "patch")
    run.variables["hostvars"]["a1"][name] = value
    pool.run_together(run)
    assert problem in run.error
    assert pool.most_unavailable == 0


def test_a_month_begins_at_the_controllers_midnight():
    with pytest.MonkeyPatch.context() as environment:
        environment.setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3")
        time.tzset()
        start = period_start("month", datetime.fromisoformat("2027-03-30T12:00+02:00").timestamp())
    time.tzset()
    assert start == datetime.fromisoformat("2027-03-01T00:00+01:00").timestamp()


@pytest.mark.slow
def test_the_preview_the_summary_and_the_record_name_the_same_changes(pool):
    for changes in pool.pending.values():
        changes.append({"name": "libold", "old": "3", "new": ""})
    pool.left_out = [{"cause": "Site", "packages": ["slurmd"], "message": "It is locked."}]

    preview = pool.run("patch", check=True).plan["lines"]
    assert "Update (2): a0, a1: 1 package. Removals: libold 3." in preview
    assert "Left out on purpose (2): a0, a1: slurmd: It is locked." in preview
    assert "curl" not in str(preview)
    table = pool.run("patch", check=True, argv=[*COMMAND, "--diff"]).plan["lines"][:3]
    assert table == ["Packages (2): a0, a1", "      curl    1  ->  2", "      libold  3  ->  (removed)"]

    summary = pool.run("patch").end["lines"]
    assert summary[:2] == ["Patched and verified (2): a0, a1", "Updated (2): a0, a1: 1 package. Removals: libold 3."]
    assert "Up to date (2)" in pool.run("patch").text
    assert read_patch_status(pool["a0"].disk)["last_update"]["packages"] == ["curl 1 to 2", "libold 3 to (removed)"]


@pytest.mark.slow
def test_the_status_names_a_wait_until_the_host_is_patched(pool):
    pool.run("patch", **TIMER, window="Sat 02:00-04:00 UTC")
    assert read_patch_status(pool["a0"].disk)["wait"]["code"] == "WindowClosed"
    pool.patched(**TIMER)
    assert read_patch_status(pool["a0"].disk)["wait"] is None
    assert "Not due (2)" in pool.run("patch", **TIMER).text


@pytest.mark.parametrize("has_updates", [True, False])
def test_a_run_with_the_clock_ahead_does_not_end_the_schedule(pool, has_updates):
    pool.go_to("2031-01-14T10:00")
    if not has_updates:
        pool.pending = {}
    pool.patched(**TIMER)

    pool.go_to("2027-02-02T10:00")
    pool["a0"].disk.unix = int(pool.clock.now)
    before = read_patch_status(pool["a0"].disk)
    for date in ("patched_at", "finished_at", "overdue_at", "cutoff"):
        assert before[date] is None

    pool.publish("openssl")
    assert pool.patched(**TIMER) == ["a0", "a1"]
    status = read_patch_status(pool["a0"].disk)
    assert status["cutoff"] == datetime.fromisoformat("2027-02-01").timestamp()
    assert status["overdue_at"] < datetime.fromisoformat("2027-04-01").timestamp()


def test_a_second_controller_whose_clock_is_minutes_behind_trusts_the_dates(pool):
    pool.patched(**TIMER)
    pool.publish("openssl")
    pool.go_to("2027-01-12T09:50")
    assert pool.patched(**TIMER) == []


def run_with_one_dry_host(pool, **given):
    run = Run(pool, "patch", **given)
    run.variables["hostvars"]["a1"]["bcd_maintenance_dry_run"] = True
    pool.run_together(run)
    return run


def test_a_timer_refuses_the_dry_run_of_one_host(pool):
    run = run_with_one_dry_host(pool, **TIMER)
    assert "a1" in run.error
    assert "Remove bcd_patch_dry_run or bcd_maintenance_dry_run" in run.error
    assert pool.having(boots=0) == ["a0", "a1"]
    assert pool.patched(**TIMER) == ["a0", "a1"]


@pytest.mark.parametrize("given", [{}, {**TIMER, "check": True}], ids=["by hand", "check mode"])
def test_the_dry_run_of_one_host_makes_another_run_a_preview(pool, given):
    assert run_with_one_dry_host(pool, **given).stats["waves"] == [["a0"], ["a1"]]
    assert pool.having(boots=0) == ["a0", "a1"]

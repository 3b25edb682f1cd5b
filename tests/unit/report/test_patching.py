# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A pool's patch state, from its hosts' state files to the document and the terminal."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.document import fleet_document
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.page import render_page
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.patching_text import host_rows, patching_lines
from tests.shown_output import assert_shown

from .patches import at, drain, finished, live_run, notes, record, state, watch
from .test_document_status import SAMPLES, status, whole

DOWN = {"unreachable": True, "msg": "No route to host"}
HALF_PATCHED = finished("2026-10", phase="patching", request="2026-11")


def host(*files, kernel="6.8.0-79-generic"):
    return status(patch=state(*files), kernel=kernel, driver="580.95.05")


def report(*results):
    named = {f"gpu-{number:02}": result for number, result in enumerate(results, 1)}
    return whole(fleet_document(named, places={name: {"pool": "train"} for name in named}, source="status"))


def waits(*results):
    [pool] = report(*results)["patching"]
    return {wait["code"]: list(wait["hosts"]) for wait in pool["waits"]}


def test_the_terminal_shows_each_host_and_what_it_waits_for():
    november = watch("", cutoff=at("2026-11-01"))
    taken_out = watch(
        "", cutoff=at("2026-11-01"), code="TakenOutByOthers", message="The Slurm node is drained: firmware update."
    )
    document = report(
        host(record(patched_at=at("2026-11-24")), november, kernel="6.8.0-85-generic"),
        host(record(patched_at=at("2026-10-24")), november, drain(playbook="patch", settings=[])),
        host(record(patched_at=at("2026-10-24")), november),
        host(record(patched_at=at("2026-09-24")), taken_out),
    )
    assert_shown("reports-patches", "\n".join(patching_lines(document)))
    assert document["summary"]["pools"]["train"]["overdue"] == 1


def test_a_host_that_no_run_has_found_due_is_neither_patched_nor_waiting_for_a_turn():
    """The second host has an earlier cutoff of its own, or the urgent run has missed it. Its state is the same."""
    urgent = watch("", cutoff=at("2026-11-20"))
    november = watch("", cutoff=at("2026-11-01"))
    document = report(
        host(record(patched_at=at("2026-11-24")), urgent),
        host(record(patched_at=at("2026-11-03")), november),
        host(record(patched_at=at("2026-11-03")), urgent),
        host(record(patched_at=at("2026-10-03")), november),
    )
    _patched, not_due, *due = document["hosts"]

    [pool] = document["patching"]
    assert pool["patched"] == 1
    assert {wait["code"]: list(wait["hosts"]) for wait in pool["waits"]} == {"Turn": due, "EarlierCutoff": [not_due]}
    assert "  outside this round (1):" in patching_lines(document)


def test_a_fleet_without_requests_and_an_older_report_show_nothing():
    older = whole(json.loads((SAMPLES / "status.json").read_text(encoding="utf-8")))
    for entry in older["hosts"].values():
        entry.pop("patch", None)
    for document in (older, report(host(), host(drain(playbook="rollout", settings=[])), status(), DOWN)):
        assert patching_lines(document) == []
        assert "last request" not in render_page(document)


@pytest.mark.parametrize(
    ("files", "newest", "count"),
    [
        ([finished("2026-10"), watch()], "2026-11", 0),
        ([finished("2026-10"), drain()], "2026-11", 0),
        ([finished("2026-10"), HALF_PATCHED], "2026-11", 0),
        ([finished("2026-11"), watch("2026-10")], "2026-11", 1),
        ([record("2026-11", finished_at=1), record("2026-10", finished_at=2)], "2026-11", 1),
        ([record("spring", "autumn"), record("spring")], "autumn", 1),
        ([record("spring", "autumn"), watch("spring")], "autumn", 1),
        ([record("spring", "autumn", finished_at=1), record("spring", finished_at=2)], "autumn", 1),
        ([record("autumn", finished_at=2), record("spring", finished_at=1)], "autumn", 1),
        ([record("2026-10", "cve"), watch()], "2026-11", 0),
        ([record("2026-11", "cve"), record("2026-11")], "cve", 1),
    ],
)
def test_the_newest_request(files, newest, count):
    [pool] = report(*map(host, files))["patching"]
    assert pool["request"] == newest
    assert pool["finished"] == count


def test_unknown_is_not_never_patched():
    document = report(host(record("2026-11")), host(), status(patch=None), status(), DOWN)
    rows = host_rows(document, document["patching"][0])
    assert [row[1:3] for row in rows] == [("unknown", "2026-11"), ("none", "-"), *[("unknown", "-")] * 3]
    assert [wait["code"] for wait in document["patching"][0]["waits"]] == ["Unreachable", "Unknown", "Turn"]


def test_a_failed_patch_stops_the_pool_and_a_running_one_does_not():
    assert waits(host(HALF_PATCHED, drain()), host()) == {"PatchUnfinished": ["gpu-01"], "PoolStopped": ["gpu-02"]}
    assert waits(host(HALF_PATCHED, live_run()), host()) == {"InProgress": ["gpu-01"], "Turn": ["gpu-02"]}


def test_a_failed_canary_stops_the_hosts_behind_the_refused_one():
    refused = host(watch(code="CanaryFailed"))
    assert waits(refused, host(watch())) == {"CanaryFailed": ["gpu-01"], "PoolStopped": ["gpu-02"]}


def test_a_failed_patch_does_not_stop_another_pool():
    results = {"a": host(HALF_PATCHED), "b": host(watch())}
    pools = fleet_document(results, places={"a": {"pool": "train"}}, source="status")["patching"]
    assert [(pool["pool"], pool["waits"][0]["code"]) for pool in pools] == [
        ("train", "PatchUnfinished"),
        (None, "Turn"),
    ]


def test_the_blocker_of_a_finished_or_older_request_is_stale():
    blocked = watch("2026-10", code="GpuInUse")
    assert state(finished("2026-10"), blocked)["wait"] is None
    assert waits(host(blocked), host(finished("2026-11"))) == {"Turn": ["gpu-01"]}


def test_the_newest_note_says_whether_an_unreachable_host_was_lost():
    lost = notes("gpu-01", is_in_maintenance=True)
    assert waits(DOWN, host(watch(), lost)) == {"LostInMaintenance": ["gpu-01"], "PoolStopped": ["gpu-02"]}
    assert list(waits(DOWN, host(watch(), lost, live_run()))) == ["InProgress", "Turn"]
    assert list(waits(DOWN, host(notes("gpu-01", noted_at=2)), host(watch(), lost))) == ["Unreachable", "Turn"]


def test_an_unreachable_host_is_overdue_by_its_pools_notes():
    document = report(DOWN, host(finished("2026-11"), watch(), notes("gpu-01", unpatched_since=at("2026-10-01"))))
    assert document["patching"][0]["overdue"] == ["gpu-01"]
    assert host_rows(document, document["patching"][0])[0][-1] == "overdue since 2026-11-15"


@pytest.mark.parametrize(("days", "is_overdue"), [(0, False), (7, True), (8, False)])
def test_a_host_with_the_newest_request_becomes_overdue_by_the_sites_limit(days, is_overdue):
    [pool] = report(host(finished("2026-11"), watch(overdue_days=days)))["patching"]
    assert bool(pool["overdue"]) is is_overdue


def test_a_pool_that_is_patched_without_requests_can_be_overdue():
    assert patching_lines(report(host(watch(""))))[0] == "Patches in pool train: 0 of 1 hosts are patched, 1 overdue"


def test_a_hosts_text_and_dates_cannot_break_the_output():
    odd = "<img src=x>\x1b[2J"
    result = host(record(odd), watch(f"{odd}2", code=odd, message=odd))
    result["patch"].update(finished_at=2**63, overdue_at=-(2**63))
    assert all(line.isprintable() for line in patching_lines(report(result)))
    assert "<img" not in render_page(report(result))


def test_the_takeover_of_a_finished_request_hides_no_later_drain():
    document = report(host(finished("2026-11"), watch(code="TakenOutByOthers", message="Firmware."), drain()))
    assert document["hosts"]["gpu-01"]["patch"]["wait"]["code"] == "KeptDrain"


def test_a_reboot_of_release_1_4_is_not_shown_as_a_patch():
    rebooted = record("2026-10", "2026-11", finished_at=at("2026-11-24"), patched_at=at("2026-10-24"))
    document = report(host(rebooted))
    assert document["patching"][0]["patched"] == 0
    for text in ("\n".join(patching_lines(document)), render_page(document)):
        assert "2026-11 installed no updates, and rebooted 1 of 1 hosts" in text
        assert "2026-11 (reboot only)" in text


def test_every_output_names_the_missing_updates():
    conflict = {"cause": "Conflict", "packages": ["openssl-libs"], "message": "vendor-agent needs the old one."}
    locked = {"cause": "Site", "packages": ["<img>"], "message": "It is locked."}
    incomplete = record("2026-11", finished_at=at("2026-11-24"), updated_at=at("2026-11-24"), left_out=[conflict])
    document = report(host(incomplete, watch()), host(finished("2026-11", left_out=[locked]), watch()))

    assert document["hosts"]["gpu-01"]["patch"]["left_out"] == [conflict]
    assert document["patching"][0]["overdue"] == ["gpu-01"]
    for text in ("\n".join(patching_lines(document)), render_page(document)):
        assert "1 of 2 hosts have 2026-11" in text
        assert "not fully patched" in text
        assert "openssl-libs: vendor-agent needs the old one." in text
        assert "left out on purpose" in text
    assert "<img" not in render_page(document)


def test_the_page_lists_the_packages_of_equal_hosts_once():
    result = host(finished("2026-11"))
    update = {
        "at": at("2026-11-24"),
        "summary": "1 package.",
        "packages": ["<b> 1 to 2"],
        "warnings": ["See a.rpmnew."],
    }
    result["patch"]["last_update"] = update
    page = render_page(report(result, result))
    assert page.count("&lt;b&gt; 1 to 2") == 1
    assert page.count("<dt>updated on 2026-11-24</dt><dd>1 package. See a.rpmnew.</dd>") == 2


def test_a_request_stays_visible_after_another_patch_has_ended_its_drain():
    patched = record(patched_at=at("2026-11-24"), unfinished="firmware")
    lines = patching_lines(report(host(patched, watch("", cutoff=at("2026-11-01")))))
    assert lines[-3:-1] == ["  unfinished request (1):", "    gpu-01: firmware"]


def test_a_damaged_list_of_changes_costs_only_that_list():
    patch = state(finished("2026-11"), ("/var/lib/bcd-hostconfig/last-update.json", "{"))
    assert patch["last_update"] is None
    assert patch["last_request"] == "2026-11"


def test_a_rollouts_drain_does_not_undo_the_months_patch():
    files = record(patched_at=at("2026-11-24")), watch("", cutoff=at("2026-11-01"))
    [pool] = report(host(*files, drain(playbook="rollout", settings=[])))["patching"]
    assert pool["patched"] == 1

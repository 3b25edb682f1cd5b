# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The event journal and the results stay bounded, and no backlog blocks a release."""

from __future__ import annotations

import errno

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.devices import all_holds as holds_pass
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.node_spec import journal
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import HoldsOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.helper import request
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.events import (
    EVENT_FILES,
    EVENTS,
    event_path,
    failed_event,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.helper_client import client as through_helper
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import holds
from tests.unit.entry.helper import helped
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.hold_host import assign, hold_host, uuids
from tests.unit.fakes.params import HOLDS_OPTIONS

SPEC = "/etc/cdi/bcd-job.json"
EXCLUSIVE = {**helped.DEVICES, "exclusive": True}


def run(check=False, **options):
    return holds.holds_result({**HOLDS_OPTIONS, "exclusive": True, **options}, check)


@pytest.fixture
def host(monkeypatch):
    """A host with the hold "job" and an empty journal."""
    host = helped.stand_in(monkeypatch, hold_host())
    host.put(helped.CONFIG, "")
    run(acknowledge=ids(run(assignments=[assign("job", uuids(host)[0])], generation=1)))
    return host


@pytest.fixture
def small(monkeypatch):
    monkeypatch.setattr(journal, "RETAINED_EVENTS", 5)
    monkeypatch.setattr(journal, "PAGE_EVENTS", 3)


def fill(host, count, message="absent"):
    events = [failed_event("old", n, "device-missing", message)._replace(sequence=n) for n in range(1, count + 1)]
    for event in events:
        host.put(event_path(event.id), EVENT_FILES.render(event))
    return [event.id for event in events]


def ids(result):
    return [event["id"] for event in result["events"]]


def drain():
    delivered, page = [], []
    while page := ids(run(acknowledge=page)):
        delivered += page
    return delivered


@pytest.mark.slow
def test_the_helper_releases_a_hold_behind_more_than_10000_events(host):
    old = fill(host, 10_002)
    result = helped.ask(EXCLUSIVE, assignments=[], generation=2)
    assert result["released"] == ["job"]
    assert result["state"] == "converged"
    assert host.text(SPEC) is None
    assert ids(result) == old[3:1003]
    assert result["journal"] == {"waiting": 10_000, "dropped": 3}
    assert "undelivered events (3, from failed-old-1 to failed-old-3)" in result["notes"][0]
    assert len(host.names(EVENTS)) == 10_000


def test_a_backlog_from_before_the_limit_is_delivered_whole_and_in_order(host, small):
    old = fill(host, 8)
    result = run(assignments=[assign("job", uuids(host)[0])], generation=1)
    assert result["changed"] is False
    assert result["journal"] == {"waiting": 8, "dropped": 0}
    assert drain() == old


def test_a_later_run_still_reports_the_dropped_events(host, small):
    old = fill(host, 6)
    run(assignments=[], generation=2)
    later = run(assignments=[], generation=2)
    assert later["journal"] == {"waiting": 5, "dropped": 2}
    assert "has dropped 2 so far" in later["notes"][0]
    assert "has dropped undelivered events" in later["warnings"][0]
    assert drain() == [*old[2:], f"released-job-1-{host.unix}"]


def test_check_mode_drops_nothing(host, small):
    fill(host, 6)
    assert run(check=True, assignments=[], generation=2)["released"] == ["job"]
    assert len(host.names(EVENTS)) == 6


@pytest.mark.parametrize("point", range(1, 5))
def test_a_killed_trim_counts_each_event_once(host, small, point):
    fill(host, 8)
    host.kill_at = len(host.calls) + point
    with pytest.raises(Killed):
        journal.trim(host, journal.visible_events(host))
    host.kill_at = 0
    assert run(assignments=[], generation=2)["journal"] == {"waiting": 5, "dropped": 4}


def test_a_damaged_count_is_kept_and_nothing_is_dropped_uncounted(host, small):
    fill(host, 6)
    host.put(journal.DROPPED, "{")
    result = run(assignments=[], generation=2)
    assert result["released"] == ["job"]
    assert len(host.names(EVENTS)) == 7
    assert host.text(journal.DROPPED) == "{"
    assert f"{journal.DROPPED} is not a valid state file" in result["notes"][0]


def test_large_events_make_a_shorter_page_but_never_an_empty_one(host):
    old = fill(host, 2, "x" * (1 << 20))
    assert ids(run(acknowledge=[])) == old[:1]


def test_damaged_events_block_neither_a_release_nor_delivery(host):
    for number in range(50):
        host.put(event_path(f"damaged-{number}"), "{")
    event = failed_event("old", 1, "overlap", "")._replace(body="\ud800")
    host.put(event_path(event.id), EVENT_FILES.render(event))
    result = helped.ask(EXCLUSIVE, assignments=[], generation=2)
    assert result["released"] == ["job"]
    assert ids(result) == [f"released-job-1-{host.unix}"]
    assert result["section"]["message"].count(EVENTS) == 10


def test_a_failing_journal_write_withdraws_the_devices_and_the_next_run_reports_the_release(host, monkeypatch):
    write = host.write

    def write_elsewhere(path, text, mode):
        if path.startswith(EVENTS):
            raise OSError(errno.ENOSPC, "No space left on device")
        write(path, text, mode)

    monkeypatch.setattr(host, "write", write_elsewhere)
    result = run(assignments=[], generation=2)
    assert host.text(SPEC) is None
    assert host.text("/run/bcd/allocations/job.env") is None
    assert result["retryable"] is True
    assert "No space left on device" in result["section"]["message"]
    monkeypatch.setattr(host, "write", write)
    assert ids(run(assignments=[], generation=2)) == [f"released-job-1-{host.unix}"]


def test_the_helper_limits_the_assignments_only_if_one_is_new(host, monkeypatch):
    monkeypatch.setattr(request, "MAX_ENTRIES", 2)
    slots = [assign(f"s{n}", f"{uuids(host)[1]}/s{n}") for n in range(5)]
    run(assignments=slots[:4], generation=2)
    assert "at most 2" in helped.ask(EXCLUSIVE, assignments=slots, generation=3)["msg"]
    assert helped.ask(EXCLUSIVE, assignments=slots[:3], generation=3)["released"] == ["s3"]


@pytest.fixture
def through(host, monkeypatch):
    """Call holds_result_by_helper, with the helper's answer() in place of its socket."""
    monkeypatch.setattr(through_helper, "_check_socket_ownership", lambda _host: None)
    monkeypatch.setattr(
        through_helper.transport, "exchange", lambda _path, data: helped.helper.answer(data, helped.PEER)
    )
    return lambda **options: through_helper.holds_result_by_helper(HoldsOptions(exclusive=True, **options), False)


@pytest.mark.slow
def test_more_acknowledgements_than_fit_in_a_request_do_not_block_a_release(host, through):
    old = fill(host, 2)
    accepted = [old[0], *(f"bound-{n:0110}" for n in range(20_000)), old[1]]
    result = through(assignments=[], generation=2, acknowledge=accepted)
    assert result["released"] == ["job"]
    assert ids(result) == [f"released-job-1-{host.unix}"]


def test_the_helper_limits_the_holds_of_all_requests_together(host, monkeypatch):
    monkeypatch.setattr(holds_pass, "MAX_HELPER_ENTRIES", 2)
    first, second = (assign(f"s{n}", f"{uuids(host)[1]}/s{n}") for n in range(2))
    assert helped.ask(helped.DEVICES, assignments=[first])["bound"] == ["s0"]
    assert "at most 2 holds" in helped.ask(helped.DEVICES, assignments=[second])["msg"]
    assert run(assignments=[second], exclusive=False)["bound"] == ["s1"]
    assert helped.ask(helped.DEVICES, assignments=[first], state="absent")["released"] == ["s0"]

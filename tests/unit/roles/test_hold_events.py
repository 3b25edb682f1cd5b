# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A task gets the events of its own holds, and those that nobody reads cost it nothing."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.devices import own_events
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.node_spec import journal
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.probe import probe_holds
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.holds import holds_result
from tests.unit.entry.helper.helped import stand_in
from tests.unit.fakes.hold_host import events, hold_host
from tests.unit.fakes.params import HOLDS_OPTIONS
from tests.unit.roles.hold_writers import (
    helper,
    inventory,
    node_spec,
    release,
    task,
    wanting,
)


@pytest.fixture
def host(monkeypatch):
    return stand_in(monkeypatch, hold_host())


def run_jobs(*names):
    for name in names:
        task(wanting(name))
        release(name)


def kinds(result):
    return [
        (event["type"].removeprefix("Allocation"), json.loads(event["body"])["allocation_id"])
        for event in result["events"]
    ]


@pytest.mark.parametrize("run", [task, helper, inventory])
def test_a_run_gets_only_the_events_of_its_own_holds(host, run):
    run_jobs("job", "other")
    task(wanting("server"))
    host.unix += 1
    assert kinds(run(wanting("job"))) == [("Bound", "job")]
    assert kinds(release("job")) == [("Bound", "job"), ("Released", "job")]


@pytest.mark.parametrize(
    "read",
    [
        lambda: holds_result({**HOLDS_OPTIONS, "acknowledge": []}, False),
        lambda: task(wanting("c"), acknowledge=[]),
        lambda: task(exclusive=True),
        node_spec,
    ],
)
def test_a_reader_gets_all_events_in_their_order(host, read):
    run_jobs("b")
    task(wanting("reader"), acknowledge=[])
    release("reader")
    run_jobs("a", "b")
    names = ["b", "reader", "a", "b"]
    assert kinds(read())[:8] == [(kind, name) for name in names for kind in ("Bound", "Released")]


def test_a_bind_reads_no_event_of_an_earlier_job(host, monkeypatch):
    run_jobs("a", "b", "c")
    paths = []
    for method in ("read", "file", "names"):
        real = getattr(host, method)
        monkeypatch.setattr(host, method, lambda path, real=real: paths.append(path) or real(path))
    task(wanting("job"))
    read = [path.rpartition("/")[2] for path in paths if "/events/" in f"{path}/"]
    assert read
    assert [name for name in read if "-job-" not in name] == []


def test_unread_events_are_limited_without_a_warning(host, monkeypatch):
    monkeypatch.setattr(journal, "RETAINED_EVENTS", 4)
    monkeypatch.setattr(own_events, "TRIM_EVERY", 4)
    run_jobs("a", "b", "c", "d")
    assert events(host) == ["bound-c-0", "released-c-0", "bound-d-0", "released-d-0"]
    result = task(wanting("job"))
    assert result.keys().isdisjoint(("warnings", "journal"))
    assert probe_holds(host).events == 0
    assert task(wanting("job"), acknowledge=[])["journal"]["dropped"] == 4

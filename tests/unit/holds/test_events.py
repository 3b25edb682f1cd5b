# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Bind, release and failure events, and the journal that keeps them until they are acknowledged."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import Plan, PlanBuilder
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import Step
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed, Unreadable
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.assignment import Device, Section
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.events import (
    EVENT_FILES,
    EVENTS,
    Journal,
    bound_event,
    event_path,
    failed_event,
    read_events,
    released_event,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.state import Event, Held, Release
from tests.unit.fakes.fake_host import FakeHost

GPU = "GPU-5f1c2a90-0000-4000-8000-000000000001"
SECTION = Section(generation=43, node_id="node_7")
HELD = Held("alloc_01jz8k2v", (Device(GPU), Device(f"{GPU}/gi1/ci0", "gpu.mig")), generation=42, since=1760000000)
BOOT = "6f0c1d2e-0000-4000-8000-00000000000b"


def test_a_bind_event_reports_the_location_of_the_hold() -> None:
    event = bound_event(HELD, SECTION, BOOT, "bcd-alloc-alloc_01jz8k2v.slice")
    assert event.id == "bound-alloc_01jz8k2v-42-1760000000"
    assert event.body == (
        '{"allocation_id":"alloc_01jz8k2v","boot_id":"' + BOOT + '",'
        f'"cdi_devices":["bcd.dev/gpu={GPU}","bcd.dev/gpu={GPU}_gi1_ci0"],'
        '"cdi_spec_path":"/etc/cdi/bcd-alloc_01jz8k2v.json",'
        '"cgroup_parent":"bcd-alloc-alloc_01jz8k2v.slice",'
        f'"device_ids":["{GPU}","{GPU}/gi1/ci0"],'
        '"env_file":"/run/bcd/allocations/alloc_01jz8k2v.env",'
        '"generation":42,"node_id":"node_7","type":"AllocationBound"}'
    )
    assert event.type == "AllocationBound"
    assert event.allocation == "alloc_01jz8k2v"
    assert event.generation == 42


def test_only_a_hold_in_a_slice_names_one() -> None:
    assert "cgroup_parent" not in json.loads(bound_event(HELD, SECTION, BOOT).body)


@pytest.mark.parametrize("held", [HELD, Release("alloc_01jz8k2v", HELD.devices, 42, 1760000000, 1760009999)])
def test_a_release_event_is_the_same_with_or_without_a_wait_for_pods(held: Any) -> None:
    event = released_event(held, SECTION, BOOT)
    assert event.id == "released-alloc_01jz8k2v-42-1760000000"
    assert json.loads(event.body) == {
        "type": "AllocationReleased",
        "node_id": "node_7",
        "boot_id": BOOT,
        "allocation_id": "alloc_01jz8k2v",
        "generation": 42,
        "device_ids": [GPU, f"{GPU}/gi1/ci0"],
    }


def test_a_failure_is_reported_with_its_reason() -> None:
    event = failed_event("alloc_9", 43, "device-missing", f"{GPU} not present")
    assert event.id == "failed-alloc_9-43"
    assert json.loads(event.body) == {
        "type": "AllocationFailed",
        "allocation_id": "alloc_9",
        "generation": 43,
        "reason": "device-missing",
        "message": f"{GPU} not present",
    }


@pytest.mark.parametrize("code", [0xDCFF, 0xD800])  # what stands for a byte, and half of a pair from JSON
def test_an_event_body_is_valid_utf8_for_any_message(code: int) -> None:
    body = failed_event("alloc_9", 1, "unsupported-device", f'"{chr(code)}" is not a slot id').body
    assert chr(code) not in body.encode().decode()
    assert "is not a slot id" in body


def test_journaled_events_parse_back() -> None:
    for event in (
        released_event(HELD, SECTION, BOOT),
        failed_event("a", 1, "overlap", 'größe "x"\n')._replace(sequence=9, acknowledged=True),
        released_event(HELD, SECTION, BOOT)._replace(sequence=3, signature="c2ln", key_id="sha256/a2V5"),
    ):
        assert EVENT_FILES.at("x").parse(EVENT_FILES.render(event)) == event
        assert json.loads(EVENT_FILES.render(event))["version"] == 1


@pytest.mark.parametrize(
    "change",
    [
        {"version": 0},
        {"id": None},
        {"type": "AllocationLost"},
        {"allocation_id": 5},
        {"generation": "42"},
        {"generation": True},
        {"sequence": None},
        {"body": {}},
        {"signature": 1},
        {"acknowledged": "yes"},
    ],
)
def test_an_invalid_event_file_is_reported(change: dict[str, Any]) -> None:
    record = {**json.loads(EVENT_FILES.render(released_event(HELD, SECTION, BOOT))), **change}
    with pytest.raises(
        StepFailed, match=r"^/x is not a valid state file of version 1. Inspect it, then move it away"
    ) as raised:
        EVENT_FILES.at("/x").parse(json.dumps(record))
    assert not raised.value.retryable


# -- the journal


def planned(journal: tuple[Event, ...], *add: Event, accepted: tuple[str, ...] = ()) -> Plan:
    todo, kept = PlanBuilder(), Journal(journal)
    with todo.group("a"):
        for event in add:
            kept.add(todo, event)
    kept.settle(todo, accepted)
    return todo.plan()


def written(step: Step) -> Event:
    return EVENT_FILES.at(step.path).parse(step.text)


ONE = failed_event("alloc_1", 5, "overlap", "a device is listed twice")._replace(sequence=4)
TWO = released_event(HELD, SECTION, BOOT)._replace(sequence=7)


def test_events_are_journaled_in_plan_order_and_readable_only_by_root() -> None:
    plan = planned((ONE,), released_event(HELD, SECTION, BOOT), failed_event("alloc_2", 5, "overlap", "x"))
    assert [(step.kind, step.path, step.mode, step.group) for step in plan.steps] == [
        ("write", f"{EVENTS}/released-alloc_01jz8k2v-42-1760000000.json", 0o600, "a"),
        ("write", f"{EVENTS}/failed-alloc_2-5.json", 0o600, "a"),
    ]
    assert [written(step).sequence for step in plan.steps] == [5, 6]


def test_a_journaled_event_is_not_rewritten_in_another_boot() -> None:
    assert planned((TWO,), released_event(HELD, SECTION, "another-boot")).steps == ()


def test_an_acknowledged_event_is_deleted() -> None:
    (step,) = planned((ONE, TWO), accepted=(TWO.id,)).steps
    assert step.kind == "remove"
    assert step.path == event_path(TWO.id)


def test_a_relevant_event_is_retained_until_it_no_longer_applies() -> None:
    again = ONE._replace(sequence=0)
    (step,) = planned((ONE,), again, accepted=(ONE.id,)).steps
    known = written(step)
    assert known == ONE._replace(acknowledged=True)
    assert step.mode == 0o600
    assert planned((known,), again).steps == ()
    assert planned((known,), again, accepted=(ONE.id,)).steps == ()
    (gone,) = planned((known,)).steps
    assert gone.kind == "remove"
    assert gone.path == event_path(ONE.id)


def test_an_unacknowledged_event_stays() -> None:
    assert planned((ONE, TWO), accepted=("bound-other-1-1",)).steps == ()


def test_a_damaged_event_fails_alone_until_it_is_written_again_or_acknowledged() -> None:
    damaged = Event(ONE.id, error="the file is damaged: look at it")
    (step,) = planned((damaged, TWO)).steps
    assert step.kind == "fail"
    assert step.text == damaged.error
    assert step.retry is False
    assert step.group not in ("", "events")
    (mended,) = planned((damaged,), ONE._replace(sequence=0)).steps
    assert mended.kind == "write"
    assert written(mended).body == ONE.body
    (gone,) = planned((damaged,), accepted=(ONE.id,)).steps
    assert gone.kind == "remove"
    assert gone.path == event_path(ONE.id)


# -- the look


def test_events_are_returned_in_the_order_in_which_they_happened() -> None:
    later = bound_event(HELD, SECTION, BOOT)._replace(sequence=8)
    host = FakeHost({event_path(event.id): EVENT_FILES.render(event) for event in (later, ONE, TWO)})
    host.put(f"{EVENTS}/.draft.json.bcd-new", "half")
    assert read_events(host) == (ONE, TWO, later)
    assert read_events(FakeHost()) == ()


def test_one_damaged_event_does_not_hide_the_others() -> None:
    host = FakeHost(
        {
            event_path(ONE.id): EVENT_FILES.render(ONE),
            event_path("bound-x-1-1"): "{",
            event_path("other"): EVENT_FILES.render(TWO),
        }
    )
    host.unreadable.add(event_path(TWO.id))
    host.put(event_path(TWO.id), EVENT_FILES.render(TWO))
    found = {event.id: event for event in read_events(host)}
    assert found[ONE.id] == ONE
    assert found["bound-x-1-1"].error.startswith(f"{event_path('bound-x-1-1')} is not a valid state file of version 1")
    assert found["other"].error.startswith(
        f"{event_path('other')} contains event {TWO.id}, which does not match its name"
    )
    assert found[TWO.id].error == f"Cannot read {event_path(TWO.id)}: Permission denied."


def test_a_non_root_account_cannot_read_the_journal() -> None:
    host = FakeHost({event_path(ONE.id): EVENT_FILES.render(ONE)})
    host.user = 1000
    host.unreadable.add(event_path(ONE.id))
    with pytest.raises(Unreadable):
        read_events(host)

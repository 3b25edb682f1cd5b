# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reported, cancelled and stuck Kubernetes releases, and the handling of an unreadable releases file."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Condition
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import PlanBuilder
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import Step
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.assignment import Assignment, Device
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.kubernetes_releases import (
    RELEASES_FILE,
    ReleaseOutcomes,
    classify_releases,
    clear_lost_marker,
    quarantine,
    read_releases,
    release_of,
    report_conditions,
    write_releases,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.state import Held, Release, State
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.claims import Hold, parse_releases
from tests.unit.fakes.fake_host import FakeHost

A, B = (f"GPU-5f1c2a90-0000-4000-8000-00000000000{at}" for at in (1, 2))
STATE = "/var/lib/bcd-hostconfig"
RELEASING, MARKER = f"{STATE}/releasing.json", f"{STATE}/releasing.unreadable"
NOW = 1_790_000_000
ONE = Release("alloc_1", (Device(A), Device(f"{B}/gi1/ci0", "gpu.mig")), 42, NOW - 9_000, NOW - 60)
TWO = Release("alloc_2", (Device(f"{B}/s3", "gpu.slot"),), 7, NOW - 800, NOW - 10)


def wanted(allocation: str, *ids: str, binding: str = "BINDING_KUBERNETES") -> dict[str, Assignment]:
    return {allocation: Assignment(allocation, binding, tuple(map(Device, ids)))}


def steps(todo: PlanBuilder) -> list[Step]:
    return list(todo.plan().steps)


# -- the file


def test_the_releases_file_has_the_expected_format() -> None:
    step = write_releases([TWO, ONE])
    assert step.kind == "write"
    assert step.path == RELEASING
    assert step.mode == 0o600
    assert json.loads(step.text) == {
        "version": 1,
        "releases": {
            "alloc_1": {
                "devices": [{"id": A, "device_class": "gpu"}, {"id": f"{B}/gi1/ci0", "device_class": "gpu.mig"}],
                "generation": 42,
                "since": NOW - 9_000,
                "asked": NOW - 60,
            },
            "alloc_2": {
                "devices": [{"id": f"{B}/s3", "device_class": "gpu.slot"}],
                "generation": 7,
                "since": NOW - 800,
                "asked": NOW - 10,
            },
        },
    }
    assert "alloc_1, alloc_2" in step.action
    assert RELEASES_FILE.parse(step.text) == (ONE, TWO)


def test_every_unit_reads_the_same_file() -> None:
    assert parse_releases(write_releases([ONE, TWO]).text) == (
        Hold("alloc_1", (A, f"{B}/gi1/ci0")),
        Hold("alloc_2", (f"{B}/s3",)),
    )


def test_the_file_is_removed_with_the_last_release() -> None:
    step = write_releases([])
    assert step.kind == "remove"
    assert step.path == RELEASING


def test_a_release_keeps_the_data_for_its_event() -> None:
    held = Held("alloc_2", TWO.devices, "BINDING_KUBERNETES", "rsv_1", 7, since=NOW - 800)
    assert release_of(held, NOW - 10) == TWO


def test_a_record_of_ids_alone_is_read() -> None:
    assert RELEASES_FILE.parse(json.dumps({"version": 1, "releases": {"a": {"devices": [A]}}})) == (
        Release("a", (Device(A),), 0, 0, 0),
    )
    assert RELEASES_FILE.parse('{"version": 1, "releases": {}}') == ()


def entry(**more: Any) -> str:
    return json.dumps({"version": 1, "releases": {"a": {"devices": [A], "generation": 1, **more}}})


DAMAGED = [
    "",
    "{",
    "[]",
    "null",
    "{}",
    '{"version": 1}',
    '{"version": 0, "releases": {}}',
    '{"version": 1, "releases": []}',
    '{"version": 1, "releases": {"a": []}}',
    '{"version": 1, "releases": {"a": {}}}',
    '{"version": 1, "releases": {"../../etc/x": {"devices": ["GPU-a"]}}}',
    '{"version": 1, "releases": {"\\ud800": {"devices": ["GPU-a"]}}}',
    '{"version": "\\ud800", "releases": {}}',
    entry(devices=[]),
    entry(devices=["eth0"]),
    entry(devices=[{"device_class": "gpu"}]),
    entry(devices=[7]),
    entry(devices=[{"id": A, "device_class": 7}]),
    entry(devices=A),
    entry(generation="1"),
    entry(since=True),
    entry(asked=None),
    "[" * 100_000,
    "\udcff\udcfe",
]


@pytest.mark.parametrize("text", DAMAGED)
def test_an_unparsable_file_is_not_treated_as_empty(text: str) -> None:
    with pytest.raises(StepFailed, match=r"releasing\.json is not a valid state file"):
        RELEASES_FILE.parse(text)
    seen = read_releases(FakeHost({RELEASING: text}))
    assert seen.releases == ()
    assert seen.text == text
    assert seen.error.startswith(RELEASING)
    seen.error.encode()  # it is written down


def test_an_unreadable_file_has_an_error_and_no_text() -> None:
    host = FakeHost({RELEASING: "{}"})
    host.unreadable.add(RELEASING)
    seen = read_releases(host)
    assert seen.releases == ()
    assert seen.text is None
    assert seen.lost is False
    assert seen.error == f"Cannot read {RELEASING}: Permission denied."


def test_a_missing_file_and_the_marker_are_read() -> None:
    assert read_releases(FakeHost()) == ((), "", None, False)
    assert read_releases(FakeHost({MARKER: "", RELEASING: write_releases([TWO]).text})) == ((TWO,), "", None, True)


# -- what becomes of a release


FREE = {A: "", f"{B}/gi1/ci0": "", f"{B}/s3": ""}


def test_unused_releases_are_reported_and_used_ones_wait() -> None:
    now = State(time=NOW, releases=(ONE, TWO), pods=FREE)
    assert classify_releases(now, {}) == ReleaseOutcomes(free=(ONE, TWO))
    for device in (A, f"{B}/gi1/ci0"):  # one device is enough
        held = now._replace(pods={**FREE, device: "pod n/p has it"})
        assert classify_releases(held, {}) == ReleaseOutcomes(free=(TWO,), waiting=(ONE,))


def test_a_release_with_unqueried_devices_waits() -> None:
    assert classify_releases(State(time=NOW, releases=(ONE,), pods={A: ""}), {}) == ReleaseOutcomes(waiting=(ONE,))


def test_a_reassigned_release_is_cancelled_despite_its_users() -> None:
    now = State(time=NOW, releases=(ONE, TWO), pods={A: "pod n/p has it"})
    again = wanted("alloc_1", A, f"{B}/gi1/ci0")
    assert classify_releases(now, again) == ReleaseOutcomes(cancelled=(ONE,), waiting=(TWO,))
    assert classify_releases(now._replace(pods=FREE), again) == ReleaseOutcomes(cancelled=(ONE,), free=(TWO,))
    assert classify_releases(now, wanted("alloc_1", A, f"{B}/gi1/ci0", f"{B}/gi2/ci0")).cancelled == (ONE,)


@pytest.mark.parametrize(
    "otherwise",
    [
        wanted("alloc_1", A),
        wanted("alloc_1", B),
        wanted("alloc_1", A, f"{B}/gi1/ci0", binding="BINDING_HOLD"),
        wanted("alloc_2", A, f"{B}/gi1/ci0"),
    ],
)
def test_a_release_reassigned_with_other_devices_waits_for_its_pods(otherwise: dict[str, Assignment]) -> None:
    now = State(time=NOW, releases=(ONE,), pods={**FREE, f"{B}/gi1/ci0": "pod n/p has it"})
    assert classify_releases(now, otherwise) == ReleaseOutcomes(waiting=(ONE,))
    assert classify_releases(now._replace(pods=FREE), otherwise) == ReleaseOutcomes(free=(ONE,))


# -- conditions


def said(now: State, *waiting: Release) -> list[Condition]:
    todo = PlanBuilder()
    report_conditions(todo, now, waiting)
    return list(todo.plan().conditions)


def test_a_release_is_stuck_after_five_minutes_and_names_the_users() -> None:
    now = State(time=NOW, pods={A: "pod n/p has it", f"{B}/gi1/ci0": "pod n/p has it", f"{B}/s3": "pod n/q has it"})
    assert said(now, ONE, TWO) == []
    assert said(now, ONE._replace(asked=NOW - 300)) == []
    ((kind, status, reason, message),) = said(now, ONE._replace(asked=NOW - 301), TWO)
    assert kind == "KubernetesReleaseStuck"
    assert status == "true"
    assert reason == "PodsHoldDevices"
    assert "alloc_1 was released more than 5 minutes ago" in message
    assert f"{A}, {B}/gi1/ci0 (pod n/p has it)" in message
    assert "alloc_2" not in message
    late = said(now, ONE._replace(asked=NOW - 301), TWO._replace(asked=NOW - 301))
    assert len(late) == 1
    assert f"{B}/s3 (pod n/q has it)" in late[0].message


def test_a_stuck_release_has_the_same_message_on_every_pass() -> None:
    now = State(time=NOW, pods={A: "pod n/p has it", f"{B}/gi1/ci0": ""})
    stuck = ONE._replace(asked=NOW - 301)
    assert said(now, stuck) == said(now._replace(time=NOW + 30), stuck)
    assert f"still claims {A} (pod n/p has it)." in said(now, stuck)[0].message


def test_lost_releases_are_reported_while_the_marker_is_there() -> None:
    ((kind, status, reason, message),) = said(State(lost_releases=True, unknown_users="pod n/p has GPU-x"))
    assert kind == "KubernetesReleasesUnreadable"
    assert status == "true"
    assert reason == "ReleasesFileUnreadable"
    assert message.startswith(MARKER)
    assert "Every GPU is treated as claimed while pod n/p has GPU-x" in message
    ((kind, _status, reason, message),) = said(State(releases_error=f"{RELEASING} is no JSON"))
    assert kind == "KubernetesReleasesUnreadable"
    assert reason == "ReleasesFileUnreadable"
    assert message.startswith(f"{RELEASING} is no JSON")


# -- the quarantine


def quarantined(now: State) -> list[Step]:
    todo = PlanBuilder()
    assert quarantine(todo, now) is bool(now.releases_error)
    return steps(todo)


def test_a_readable_file_is_left_alone() -> None:
    assert quarantined(State(time=NOW, releases=(ONE,))) == []
    assert quarantined(State(time=NOW, lost_releases=True)) == []


def test_quarantine_writes_the_copy_and_the_marker_before_removing_the_file() -> None:
    text = "{ not json \udcff"
    copy, marker, gone = quarantined(State(time=NOW, releases_error="it is no JSON", releases_text=text))
    kept = f"{STATE}/releasing.json.unreadable-{NOW}"
    assert copy.kind == "write"
    assert copy.path == kept
    assert copy.text == text
    assert copy.mode == 0o600
    assert marker.kind == "write"
    assert marker.path == MARKER
    assert marker.mode == 0o600
    assert "it is no JSON" in marker.text
    assert gone.kind == "remove"
    assert gone.path == RELEASING


def test_an_existing_marker_is_kept() -> None:
    now = State(time=NOW, releases_error="it is no JSON", releases_text="", lost_releases=True)
    assert [(step.kind, step.path) for step in quarantined(now)] == [
        ("write", f"{STATE}/releasing.json.unreadable-{NOW}"),
        ("remove", RELEASING),
    ]


def test_a_file_with_unreadable_bytes_is_renamed() -> None:
    marker, move = quarantined(State(time=NOW, releases_error="cannot read it: Input/output error"))
    assert marker.kind == "write"
    assert marker.path == MARKER
    assert move.argv == ("mv", RELEASING, f"{STATE}/releasing.json.unreadable-{NOW}")


@pytest.mark.parametrize(
    ("now", "goes"),
    [
        (State(lost_releases=True), True),
        (State(lost_releases=True, unknown_users="pod n/p has GPU-x"), False),
        (State(lost_releases=True, releases_error="it is no JSON"), False),
        (State(), False),
    ],
)
def test_the_marker_is_removed_once_no_pod_has_an_unknown_gpu(now: State, goes: bool) -> None:
    todo = PlanBuilder()
    clear_lost_marker(todo, now)
    assert [(step.kind, step.path) for step in steps(todo)] == ([("remove", MARKER)] if goes else [])

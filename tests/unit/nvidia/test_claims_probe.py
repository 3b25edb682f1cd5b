# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reading holds and pending releases. An unreadable file claims every GPU."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotKnownYet, Unreadable
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.claims import (
    Hold,
    read_holds,
    read_pending_releases,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.account import read_tenants
from tests.unit.fakes.fake_host import FakeHost

A = "GPU-5f1c2a90-0000-4000-8000-000000000001"
SPEC = "/etc/cdi/bcd-alloc_1.json"
RECORD = "/var/lib/bcd-hostconfig/holds/alloc_1.json"
RELEASING = "/var/lib/bcd-hostconfig/releasing.json"
MARKER = "/var/lib/bcd-hostconfig/releasing.unreadable"


def spec(*devices: dict[str, Any], kind: str = "bcd.dev/gpu") -> str:
    return json.dumps({"cdiVersion": "0.6.0", "kind": kind, "devices": list(devices)})


def device(name: str, **annotations: str) -> dict[str, Any]:
    return {"name": name, "annotations": annotations, "containerEdits": {"env": ["A=b"]}}


def annotated(identifier: str) -> dict[str, Any]:
    name = identifier.replace("/", "_")
    return {"name": name, "annotations": {"bcd.dev/device-id": identifier}, "containerEdits": {"env": ["A=b"]}}


def test_a_host_without_holds_has_no_claims() -> None:
    assert read_holds(FakeHost()) == ()
    assert read_pending_releases(FakeHost()) == ()
    assert read_holds(FakeHost({"/etc/cdi/nvidia.json": "{}", "/etc/cdi/nvidia.yaml": "not ours"})) == ()


def test_the_devices_of_a_spec_are_read() -> None:
    parts = (A, f"{A}/gi1/ci0", f"{A}/s3")
    host = FakeHost({SPEC: spec(*(annotated(part) for part in parts)), "/etc/cdi/.bcd-alloc_1.json.bcd-new": "{"})
    assert read_holds(host) == (Hold("alloc_1", parts),)


def test_without_annotations_the_name_identifies_the_device() -> None:
    bare = {"name": f"{A}_gi1_ci0", "containerEdits": {"env": ["A=b"]}}
    assert read_holds(FakeHost({SPEC: spec(bare, device(f"{A}_s3"))})) == (
        Hold("alloc_1", (f"{A}/gi1/ci0", f"{A}/s3")),
    )


@pytest.mark.parametrize("devices", [[A], [{"id": A, "device_class": "gpu"}]])
def test_a_record_without_its_spec_is_a_hold(devices: list[Any]) -> None:
    host = FakeHost({RECORD: json.dumps({"version": 1, "devices": devices})})
    assert read_holds(host) == (Hold("alloc_1", (A,)),)


def test_a_spec_and_its_record_merge_into_one_hold() -> None:
    record = json.dumps({"devices": [A, f"{A}/s1"]})
    host = FakeHost({SPEC: spec(annotated(A)), RECORD: record, "/etc/cdi/bcd-alloc_0.json": spec(annotated(f"{A}/s2"))})
    assert read_holds(host) == (Hold("alloc_0", (f"{A}/s2",)), Hold("alloc_1", (A, f"{A}/s1")))


UNCLEAR = [
    "",
    "{",
    "[]",
    "null",
    '"bcd.dev/gpu"',
    spec(),
    spec(annotated(A), kind="nvidia.com/gpu"),
    json.dumps({"kind": "bcd.dev/gpu"}),
    json.dumps({"kind": "bcd.dev/gpu", "devices": {"name": A}}),
    json.dumps({"kind": "bcd.dev/gpu", "devices": [A]}),
    spec({"annotations": {}}),
    spec(annotated(A), device("all")),
    spec(device(A, **{"bcd.dev/device-id": "nic0"})),
    "[" * 100_000,
]


@pytest.mark.parametrize("text", UNCLEAR)
def test_an_unreadable_spec_claims_every_gpu(text: str) -> None:
    (hold,) = read_holds(FakeHost({SPEC: text}))
    assert hold.allocation == "alloc_1"
    assert hold.devices == ()
    assert hold.error.startswith(SPEC)
    assert hold.error.endswith("every GPU is treated as held until the file is repaired or removed.")


@pytest.mark.parametrize("text", ["{", "{}", '{"devices": []}', '{"devices": [1]}', '{"devices": ["eth0"]}', "[]"])
def test_an_unreadable_record_claims_every_gpu_despite_a_valid_spec(text: str) -> None:
    (hold,) = read_tenants(FakeHost({SPEC: spec(annotated(A)), RECORD: text}))
    assert hold.description.startswith(RECORD)
    assert hold.has_any(["GPU-any"])


def test_a_dangling_link_claims_every_gpu_and_is_reported_as_one() -> None:
    host = FakeHost(links={SPEC: "/mnt/specs/alloc_1.json"})
    (hold,) = read_holds(host)
    assert hold.error.startswith(f"{SPEC} is a broken link to /mnt/specs/alloc_1.json, so every GPU")
    assert hold.devices == ()


def test_a_hold_counts_under_any_file_name() -> None:
    odd = "a\nb \udcff.json"
    host = FakeHost({f"/etc/cdi/bcd-{odd}.json": spec(annotated(A)), f"/var/lib/bcd-hostconfig/holds/{odd}.json": "{"})
    (hold,) = read_holds(host)
    assert hold.allocation == odd
    assert hold.devices == (A,)
    assert hold.error


def test_an_unreadable_file_claims_every_gpu_for_root_and_is_unknown_to_others() -> None:
    host = FakeHost({SPEC: spec(annotated(A))})
    host.unreadable.add(SPEC)
    (hold,) = read_holds(host)
    assert f"{SPEC}: Permission denied" in hold.error
    assert "As a precaution, every GPU is treated as held" in hold.error
    host.user = 1000
    with pytest.raises(Unreadable):
        read_holds(host)
    with pytest.raises(NotKnownYet):
        read_holds(PredictedHost(host))


def test_pending_releases_are_read() -> None:
    record = {"version": 1, "releases": {"b": {"devices": [f"{A}/gi1/ci0"], "generation": 7}, "a": {"devices": [A]}}}
    assert read_pending_releases(FakeHost({RELEASING: json.dumps(record)})) == (
        Hold("a", (A,)),
        Hold("b", (f"{A}/gi1/ci0",)),
    )
    assert read_pending_releases(FakeHost({RELEASING: '{"version": 1, "releases": {}}'})) == ()


@pytest.mark.parametrize(
    "text",
    [
        "",
        "{",
        "[]",
        "{}",
        '{"releases": {}}',
        '{"version": 2, "releases": {}}',
        '{"version": 1, "releases": []}',
        '{"version": 1, "releases": {"a": {"devices": []}}}',
    ],
)
def test_an_unreadable_releases_file_claims_every_gpu(text: str) -> None:
    (hold,) = read_pending_releases(FakeHost({RELEASING: text}))
    assert hold.error.startswith(RELEASING)
    assert "every GPU is treated as held" in hold.error


def test_lost_releases_claim_every_gpu() -> None:
    (hold,) = read_pending_releases(FakeHost({MARKER: "", RELEASING: '{"version": 1, "releases": {}}'}))
    assert hold.allocation == "(pending Kubernetes releases that could not be read)"
    assert hold.error.startswith(MARKER)

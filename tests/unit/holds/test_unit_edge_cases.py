# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Holds with several damaged files, a stopped clock, or names that bcd also uses elsewhere."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.unit import UNIT
from tests.gpu.fake import GpuHost
from tests.unit.fakes import promises
from tests.unit.fakes.hold_host import (
    KUBERNETES,
    add_kubelet,
    assign,
    converge_holds,
    events,
    files,
    hold_host,
    reasons,
    record,
    section,
    uuids,
)
from tests.unit.fakes.slice_host import slice_folder

STATE = "/var/lib/bcd-hostconfig"
RECORD, SPEC = f"{STATE}/holds/{{}}.json", "/etc/cdi/bcd-{}.json"


def damage(host: GpuHost, allocation: str) -> None:
    host.put(RECORD.format(allocation), "garbage")
    host.put(SPEC.format(allocation), "{}")


def no_driver(host: GpuHost) -> None:
    del host.programs["nvidia-smi"]


def no_passthrough(host: GpuHost) -> None:
    host.put(f"{STATE}/passthrough.json", "garbage")


@pytest.mark.parametrize("lacks", [no_driver, no_passthrough])
def test_a_damaged_hold_blocks_no_other_release(lacks: Any) -> None:
    host = hold_host()
    first, second = uuids(host)
    converge_holds(host, assign("a", first), assign("b", second))
    damage(host, "a")
    lacks(host)
    done = converge_holds(host, assign("a", first))
    assert done.state != "converged"
    assert "b" not in done.extra_results["held"]
    assert "released-b-1" in events(host)
    assert host.text(RECORD.format("a")) == "garbage"


@pytest.mark.parametrize("lacks", [no_driver, no_passthrough])
def test_a_damaged_hold_claims_every_gpu_even_if_other_state_is_unknown(lacks: Any) -> None:
    host = hold_host()
    first, second = uuids(host)
    converge_holds(host, assign("a", first))
    damage(host, "a")
    lacks(host)
    done = converge_holds(host, assign("a", first), assign("b", second))
    assert done.state != "converged"
    assert host.text(RECORD.format("b")) is None


def test_a_record_that_names_no_device_never_frees_one() -> None:
    host = hold_host()
    first, _second = uuids(host)
    converge_holds(host, assign("a", first))
    host.put(RECORD.format("a"), json.dumps({**record(host, "a"), "devices": [{"id": "x", "device_class": "gpu"}]}))
    done = converge_holds(host, assign("a", first), assign("b", first))
    assert reasons(done) == {"b": ("overlap", f"{first} is assigned to a")}
    assert record(host, "a")["devices"] == [{"id": first, "device_class": "gpu"}]


def test_an_unreadable_hold_gives_its_advice_once() -> None:
    host = hold_host()
    host.put(SPEC.format("z"), "garbage")
    done = converge_holds(host)
    assert done.failure is not None
    assert done.failure.message == (
        "/etc/cdi/bcd-z.json is not valid JSON, so every GPU is treated as held until the file is repaired or removed."
    )


def test_a_hold_recreated_at_the_same_time_gets_a_new_event() -> None:
    host = hold_host()
    first, second = uuids(host)
    converge_holds(host, assign("a", first))
    converge_holds(host)
    done = promises.check_is_truthful(UNIT, lambda: host, section(assign("a", second)))
    assert done.state == "converged"
    told = [json.loads(text) for path, text in files(host).items() if "/events/" in path]
    bodies = [json.loads(event["body"]) for event in sorted(told, key=lambda event: event["sequence"])]
    assert [(body["type"], body["device_ids"]) for body in bodies] == [
        ("AllocationBound", [first]),
        ("AllocationReleased", [first]),
        ("AllocationBound", [second]),
    ]


@pytest.mark.parametrize("name", ["passthrough", "slices"])
def test_an_allocation_may_be_named_like_an_internal_step_group(name: str) -> None:
    host = hold_host()
    kept = assign(name, uuids(host)[0])
    converge_holds(host, kept)
    no_passthrough(host)
    host.put("/sys/fs/cgroup/bcd.slice/bcd-alloc.slice/bcd-alloc-z.slice/cgroup.events", "populated 0\n")
    host.programs["systemctl"] = lambda _host, _argv: Answer(1, "", "no bus")
    host.remove(f"/run/bcd/allocations/{name}.env")
    done = converge_holds(host, kept)
    assert done.failure is not None
    assert [line.action for line in done.steps if line.done] == [f"Write /run/bcd/allocations/{name}.env"]


def test_changed_cpus_of_a_slice_are_restored() -> None:
    host = hold_host()
    wanted = section(assign("a", uuids(host)[0], limits={"cpus": "0-1", "mems": "0"}))
    promises.converge_unit(UNIT, host, wanted)
    for file in ("cpuset.cpus", "cpuset.cpus.effective"):
        host.put(f"{slice_folder('a')}/{file}", "2-3\n")
    done = promises.check_is_truthful(UNIT, lambda: host, wanted)
    assert done.state == "converged"
    assert host.text(f"{slice_folder('a')}/cpuset.cpus") == "0-1\n"


def test_a_kubernetes_hold_is_released_in_the_pass_that_finds_the_releases_damaged() -> None:
    host = hold_host()
    add_kubelet(host)
    converge_holds(host, assign("k", uuids(host)[0], binding=KUBERNETES))
    host.put(f"{STATE}/releasing.json", "garbage")
    done = promises.check_is_truthful(UNIT, lambda: host, section())
    assert done.state == "converged"
    assert done.failure is None
    assert host.text(f"{STATE}/releasing.json") is None
    assert host.text(f"{STATE}/releasing.json.unreadable-{host.unix}") == "garbage"
    assert events(host) == ["bound-k-1", "released-k-1"]
    promises.second_pass_is_quiet(UNIT, host, section())


@pytest.mark.parametrize("lost", ["releasing.json", "releasing.unreadable"])
def test_lost_releases_without_users_fail_no_hold(lost: str) -> None:
    host = hold_host()
    first, second = uuids(host)
    converge_holds(host, assign("a", first))
    damage(host, "a")
    host.put(f"{STATE}/{lost}", "garbage")
    wanted = section(assign("a", first), assign("b", second))
    done = promises.check_is_truthful(UNIT, lambda: host, wanted)
    assert done.state == "converged"
    assert reasons(done) == {}
    assert [name for name in events(host) if name.startswith(("failed", "bound-b"))] == ["bound-b-1"]
    assert [record(host, name)["state"] for name in ("a", "b")] == ["bound", "bound"]
    promises.second_pass_is_quiet(UNIT, host, wanted)


def test_lost_releases_that_cannot_be_quarantined_claim_every_gpu() -> None:
    host = hold_host()
    host.put(f"{STATE}/releasing.json", "")
    host.unreadable.add(f"{STATE}/releasing.json")
    first = uuids(host)[0]
    done = converge_holds(host, assign("a", first))
    pending = f"{first} is assigned to (pending Kubernetes releases that could not be read)"
    assert reasons(done) == {"a": ("overlap", pending)}
    assert host.text(RECORD.format("a")) is None


def test_an_invalid_cpulist_waits_with_the_hold_that_waits_for_a_release() -> None:
    host = hold_host()
    first, _second = uuids(host)
    converge_holds(host, assign("old", first))
    converge_holds(host, assign("a", first), assign("b", first, limits={"cpus": "x"}), generation=2)
    assert "failed-b-2" in events(host)


def test_a_hold_with_an_invalid_cpulist_keeps_its_claim_and_does_not_fail() -> None:
    host = hold_host()
    first, second = uuids(host)
    wanted = [assign("a", first, limits={"cpus": "x"}), assign("b", second), assign("c", first)]
    done = converge_holds(host, *wanted)
    assert done.state == "progressing"
    assert reasons(done) == {"c": ("overlap", f"{first} is assigned to a")}
    assert events(host) == ["bound-b-1", "failed-c-1"]
    converge_holds(host, assign("a", first, limits={"cpus": "0"}), *wanted[1:])
    assert record(host, "a")["state"] == "bound"

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Planning with incomplete observations: unknown state for one hold does not block the others."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, Plan
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import Unknown
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotKnownYet, NotReady, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.assignment import (
    HOLD,
    KUBERNETES,
    Assignment,
    Device,
    Section,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.plan import plan
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.record import HOLD_FILES
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.state import SLICES, Held, Release, Slice, State
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.gpu import Card

A = "GPU-5f1c2a90-0000-4000-8000-000000000001"
B = "GPU-5f1c2a90-0000-4000-8000-000000000002"
NODES = [{"name": gpu, "containerEdits": {"deviceNodes": [{"path": "/dev/nvidia0"}]}} for gpu in (A, B)]
OLD = Held("old", (Device(A),), since=7, env_text="x", spec_text="{}")
LEAVING = {"old": OLD._replace(record_text=HOLD_FILES.render(OLD))}
NEW = Assignment("new", HOLD, (Device(B),))


def unknown(why: Exception) -> Any:
    return Unknown(why)


def groups(done: Plan) -> dict[str, list[str]]:
    """The kinds of each lane's steps."""
    found: dict[str, list[str]] = {}
    for step in done.steps:
        found.setdefault(step.group, []).append(step.kind)
    return found


RELEASE = ["remove", "remove", "write", "remove"]  # env file, specification, event, record
BIND = ["write"] * 6  # record, specification, env file, CDI name, event, record


def test_each_release_and_bind_has_its_own_group() -> None:
    done = plan(Section((NEW,)), State(held=LEAVING, cards=(Card(A), Card(B))), History())
    assert groups(done) == {"old": RELEASE, "new": BIND}
    assert [step.group for step in done.steps] == ["old"] * 4 + ["new"] * 6
    assert done.extra_results == {"held": ["old"], "releasing": [], "failures": []}


@pytest.mark.parametrize("field", ["cards", "domains", "vfio", "vendors", "passed"])
@pytest.mark.parametrize(
    ("why", "kinds"),
    [
        (NotKnownYet("the driver is loaded"), ["later"]),
        (NotReady("no driver"), []),
        (StepFailed("no answer"), ["fail"]),
    ],
)
def test_unknown_state_for_a_new_hold_does_not_block_a_release(field: str, why: Exception, kinds: list[str]) -> None:
    now = State(held=LEAVING, cards=(Card(A), Card(B)))._replace(**{field: unknown(why)})
    done = plan(Section((NEW,)), now, History())
    assert groups(done)["old"] == RELEASE
    waits = isinstance(why, NotReady) or (field == "cards" and isinstance(why, StepFailed))
    assert groups(done).get("new", []) == ([] if waits else kinds)
    assert [wait.group for wait in done.pending if wait.group == "new"] == (["new"] if waits else [])
    assert done.extra_results["failures"] == []


def test_unknown_slices_keep_the_record_of_a_released_hold() -> None:
    """Its files go; its record stays until it is known that its slice went too."""
    done = plan(Section(), State(held=LEAVING, slices=unknown(StepFailed("no answer"))), History())
    assert groups(done) == {"old": [*RELEASE[:3], "fail"], SLICES: ["fail"]}


def test_leftover_slices_are_removed_once_empty() -> None:
    left = {"gone": Slice(active=True), "busy": Slice(active=True, populated=True), "new": Slice(active=True)}
    done = plan(Section((NEW,)), State(slices=left, cards=(Card(B),)), History())
    assert [step.argv for step in done.steps if step.kind == "run"] == [("systemctl", "stop", "bcd-alloc-gone.slice")]


def test_releases_with_unknown_pods_stay_claimed() -> None:
    release = Release("k1", (Device(B),), 1, 7, 100)
    now = State(
        cards=(Card(A), Card(B)), releases=(release,), pods=unknown(NotKnownYet("it is read as root")), time=110
    )
    done = plan(Section((NEW,)), now, History())
    assert groups(done) == {"Kubernetes releases": ["later"], "new": ["write"]}
    assert done.extra_results["failures"] == [
        {"allocation_id": "new", "reason": "overlap", "message": f"{B} is assigned to k1"}
    ]


def test_a_kubernetes_hold_is_not_withdrawn_before_its_release_is_recorded() -> None:
    held = {"old": LEAVING["old"]._replace(binding=KUBERNETES, record_text="x")}
    done = plan(Section(), State(held=held, time=100), History())
    assert groups(done) == {"Kubernetes releases": ["write", "remove", "remove", "remove"]}
    assert done.steps[0].path.endswith("/releasing.json")


def test_a_hold_waits_for_a_device_that_the_same_plan_releases() -> None:
    wanted = (NEW._replace(devices=(Device(A),)), Assignment("after", HOLD, (Device(f"{A}/s1", "gpu.slot"),)))
    done = plan(Section(wanted), State(held=LEAVING, cards=(Card(A),)), History())
    assert groups(done) == {"old": RELEASE}
    assert done.extra_results["failures"] == []
    assert [(wait.reason, wait.group) for wait in done.pending] == [("NotReady", "new"), ("NotReady", "after")]


UNREADABLE = Held("old", error="Cannot read its state file.")
BY_MIG_UUID = (Device("MIG-0f1b7064-c96d-5f72-b79f-b5d83f478054"),)


@pytest.mark.parametrize(
    ("old", "assignments"),
    [
        pytest.param(UNREADABLE, (NEW,), id="unreadable"),
        pytest.param(UNREADABLE, (Assignment("old", HOLD, (Device("GPU-gone"),)), NEW), id="cannot-be-bound-again"),
        pytest.param(OLD._replace(devices=BY_MIG_UUID), (Assignment("old", HOLD, BY_MIG_UUID), NEW), id="mig-uuid"),
    ],
)
def test_no_hold_is_bound_beside_one_whose_gpu_is_unknown(old: Held, assignments: tuple[Assignment, ...]) -> None:
    done = plan(Section(assignments), State(held={"old": old}, cards=(Card(A), Card(B))), History())
    refusal = {"allocation_id": "new", "reason": "overlap", "message": f"{B} is assigned to old"}
    assert refusal in done.extra_results["failures"]
    assert groups(done)["new"] == ["write"]  # only the event

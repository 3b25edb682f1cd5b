# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The summary of a section: its unit requests, overall state and RebootRequired condition."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import summary
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.summary import UnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.text import join_reboot_reasons


def result(unit: str, state: str = "converged", msg: str = "", **more: Any) -> dict[str, Any]:
    """One unit's result, with the keys that every unit returns."""
    found: dict[str, Any] = {"unit": unit, "state": state, "pending": [], "conditions": [], "steps": [], **more}
    if msg:
        found.update(msg=msg, reason="Refused" if state == "failed" else "StepFailed", retryable=state != "failed")
    return found


def waiting(unit: str, *messages: str, reason: str = "RebootRequired") -> dict[str, Any]:
    return result(unit, "progressing", pending=[{"reason": reason, "message": text} for text in messages])


DONE, FAULTY, STUCK = result("cpu"), result("sysctl", "failed", "no"), result("iommu", "progressing", "cannot")
WAITS = waiting("hugepages", "hugepages: reboot the node")


# -- turns


def test_the_original_twelve_units_keep_their_order() -> None:
    original = """kernel-modules sysctl hugepages cpu iommu nvidia-driver fabric-manager gpu-settings mig-layout
        gpu-sharing container-toolkit k8s-join"""
    assert [unit for unit in ORDER if unit in original.split()] == original.split()
    assert ORDER[-1] == "k8s-join"


def test_units_run_in_a_fixed_order() -> None:
    named = {"zfs": {}, "iommu": {"passthrough": True}, "sysctl": {}, "kernel-modules": {}, "acme": {}}
    assert summary.unit_requests(named, ()) == (
        UnitRequest("kernel-modules", {}),
        UnitRequest("sysctl", {}),
        UnitRequest("iommu", {"passthrough": True}),
        UnitRequest("acme", {}),
        UnitRequest("zfs", {}),
    )


def test_removals_run_first_in_reverse_order() -> None:
    assert summary.unit_requests({"cpu": {}}, ["cpu", "kernel-modules", "k8s-join", "gpu-sharing"]) == (
        UnitRequest("k8s-join", leaves=True),
        UnitRequest("gpu-sharing", leaves=True),
        UnitRequest("kernel-modules", leaves=True),
        UnitRequest("cpu", {}),
    )


def test_an_empty_section_removes_all_units() -> None:
    assert summary.unit_requests({}, ["sysctl", "iommu"]) == (
        UnitRequest("iommu", leaves=True),
        UnitRequest("sysctl", leaves=True),
    )


def test_only_accepts_units_that_the_host_does_not_have() -> None:
    summary.check_only(["sysctl", "k8s-join"], ["sysctl"])
    summary.check_only(["acme"], ["acme"])
    summary.check_only([], [])
    with pytest.raises(Refused, match=r"^Invalid only: unknown unit 'kernel_modules', 'sysctll'\. Valid units: "):
        summary.check_only(["sysctll", "kernel_modules"], ["sysctl"])


# -- states


@pytest.mark.parametrize(
    ("results", "state"),
    [
        ([], "CONVERGED"),
        ([DONE], "CONVERGED"),
        ([DONE, FAULTY], "FAILED"),
        ([FAULTY, FAULTY], "FAILED"),
        ([DONE, WAITS], "PROGRESSING"),
        ([FAULTY, WAITS], "PROGRESSING"),
        ([FAULTY, STUCK, DONE], "PROGRESSING"),
    ],
)
def test_a_section_fails_only_if_every_problem_is_terminal(results: list[dict[str, Any]], state: str) -> None:
    assert summary.state_of(results) == state


@pytest.mark.parametrize(
    ("results", "failing"),
    [
        ([DONE], set()),
        ([DONE, WAITS], {"progressing"}),
        ([STUCK], {"failed", "progressing"}),
        ([FAULTY], {"terminal", "failed", "progressing"}),
        ([result("cpu", "progressing", steps=[{"action": "set", "done": False}])], set()),
        ([result("cpu", "failed", "took half", reason="StepFailed")], {"terminal", "failed", "progressing"}),
    ],
)
def test_fail_on_decides_whether_the_task_fails(results: list[dict[str, Any]], failing: set[str]) -> None:
    assert {kind for kind in summary.FAIL_ON if summary.fails(results, kind)} == failing


# -- the message


def test_the_message_names_every_unit_that_is_not_converged_once() -> None:
    several = waiting(
        "cpu", "cpu: CPUs 1-3 are isolated from the next boot: reboot the node", "held", reason="HeldBack"
    )
    left = result(
        "iommu", "progressing", steps=[{"action": "set b", "done": True}, {"action": "write a", "done": False}]
    )
    assert summary.message_of([DONE, FAULTY, several, left]) == (
        "sysctl: no; cpu: CPUs 1-3 are isolated from the next boot: reboot the node; cpu: held; iommu: Still to do: "
        "write a."
    )
    assert summary.message_of([DONE]) == ""


def test_the_first_remaining_step_is_named() -> None:
    steps = [{"action": action, "done": False} for action in ("write a", "load b", "set c")]
    assert summary.message_of([result("cpu", "progressing", steps=steps)]) == "cpu: Still to do: write a (and 2 more)."


def test_a_failed_unit_also_reports_its_waits() -> None:
    both = result("sysctl", "progressing", "cannot set a", pending=[{"reason": "NotReady", "message": "no b"}])
    assert summary.message_of([both]) == "sysctl: cannot set a; sysctl: no b"


def test_a_shared_problem_is_reported_once_with_all_unit_names() -> None:
    struck = [
        result(name, "progressing", "another pass holds the lock", reason="StepFailed") for name in ("cpu", "iommu")
    ]
    assert summary.message_of([DONE, *struck, FAULTY]) == "cpu, iommu: another pass holds the lock; sysctl: no"


# -- RebootRequired


def test_the_condition_names_the_waiting_units_and_carries_their_messages() -> None:
    fabric = {"type": "FabricManagerDown", "status": "true", "reason": "NotRunning", "message": "down"}
    results = [
        result("fabric-manager", conditions=[fabric]),
        waiting("cpu", "cpu: CPUs 1-3 are isolated from the next boot: reboot the node"),
        waiting("sysctl", "sysctl: this kernel has no x", reason="NotReady"),
        waiting("iommu", "the IOMMU is on from the next boot: reboot the node"),
    ]
    assert summary.conditions_of(results) == [
        fabric,
        {
            "type": "RebootRequired",
            "status": "true",
            "reason": "cpu,iommu",
            "message": "cpu: CPUs 1-3 are isolated from the next boot: reboot the node. "
            "iommu: the IOMMU is on from the next "
            "boot: reboot the node",
        },
    ]


def test_there_is_no_condition_without_a_pending_reboot() -> None:
    assert summary.conditions_of([DONE, FAULTY, waiting("cpu", "busy", reason="Busy")]) == []


def test_a_message_of_1024_bytes_is_kept_whole() -> None:
    text = "é" * 504 + ": reboot the node"
    assert len(text.encode()) == 1025
    assert join_reboot_reasons([text[1:] + "x"]) == text[1:] + "x"
    assert join_reboot_reasons([text]) != text


@pytest.mark.slow
@given(st.lists(st.text(st.characters(exclude_categories=["Cs"]), max_size=1500), min_size=1, max_size=12))
def test_the_condition_message_is_bounded_in_bytes_and_each_part_keeps_its_fix(texts: list[str]) -> None:
    messages = [f"{text}: reboot the node" for text in texts]
    said = join_reboot_reasons(messages)
    assert len(said.encode("utf-8")) <= 1024
    assert said.count("reboot the node") >= len(messages)

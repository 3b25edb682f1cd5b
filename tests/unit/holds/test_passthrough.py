# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Passed-through GPUs, from the section, the running machines and the state file."""

from __future__ import annotations

import json
from collections.abc import Mapping

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import PlanBuilder
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import deferred
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import Step
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.assignment import Device, Instance, Section
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.conflicts import Claims
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.passthrough import (
    RECORD,
    gpus_on_vfio,
    passthrough_owners,
    plan_record,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.state import State
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.gpu import Card
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.guests import PassedGpu, read_record
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.qemu import Domain
from tests.unit.fakes.fake_host import FakeHost

A, B = "GPU-aaaaaaaa-0000-4000-8000-000000000001", "GPU-bbbbbbbb-0000-4000-8000-000000000002"
CARDS = (Card(A, "00000000:17:00.0"), Card(B, "00000000:65:00.0"))
PCI_A = "0000:17:00.0"
GIVEN = Section(passthrough={A: "vm1"})
NONE = Section()


def _runs(started: int, *pci: str, name: str = "vm1") -> tuple[Domain, ...]:
    return (Domain((name, "3f2504e0-4f89-41d3-9a0c-0305e82c3301"), started, 0, pci=pci),)


def _steps(section: Section, now: State) -> tuple[Step, ...]:
    todo = PlanBuilder()
    plan_record(todo, section, now)
    return todo.plan().steps


def _after(section: Section, now: State) -> tuple[PassedGpu, ...]:
    """What root remembers after a pass."""
    host = FakeHost({RECORD: "{}"} if now.passed else {})
    for step in _steps(section, now):
        host.apply(step)
    if host.text(RECORD) == "{}":
        return now.passed
    return read_record(host)


# -- whose it is


def test_an_assigned_gpu_is_passed_through() -> None:
    assert passthrough_owners(GIVEN, State(cards=CARDS)) == {A: "vm1"}
    assert Claims(passthrough_owners(GIVEN, State(cards=CARDS))).conflict((Device(f"{A}/s3"),)) == (
        f"{A} is passed through to instance vm1"
    )


@pytest.mark.parametrize(
    ("section", "instance"),
    [
        (NONE, "vm1"),
        (Section(instances=(Instance("VM1"),)), "VM1"),
        (
            Section(instances=(Instance("3F2504E0-4F89-41D3-9A0C-0305E82C3301"),)),
            "3F2504E0-4F89-41D3-9A0C-0305E82C3301",
        ),
        (Section(passthrough={A: "vm2"}), "vm1"),  # it is to be vm2's, and is vm1's
    ],
)
def test_a_running_machine_owns_its_gpus(section: Section, instance: str) -> None:
    assert passthrough_owners(section, State(cards=CARDS, domains=_runs(5, PCI_A)))[A] == instance


def test_a_machine_with_another_gpu_claims_no_held_gpu() -> None:
    assert passthrough_owners(NONE, State(cards=CARDS, domains=_runs(5, "0000:99:00.0"))) == {}


def test_a_gpu_bound_to_vfio_is_claimed() -> None:
    now = State(cards=CARDS, vfio=frozenset((PCI_A, "0000:99:00.0")))
    assert passthrough_owners(NONE, now) == {A: "(its driver is vfio-pci)"}
    assert passthrough_owners(GIVEN, now._replace(passed=(PassedGpu(A, "vm1", 5),), domains=_runs(5))) == {A: "vm1"}


# -- what root remembers


def test_an_assigned_gpu_is_recorded_with_its_machines_start_time() -> None:
    (step,) = _steps(GIVEN, State(domains=_runs(987654)))
    assert step.path == "/var/lib/bcd-hostconfig/passthrough.json"
    assert step.mode == 0o600
    assert step.group == "VFIO passthrough"
    assert json.loads(step.text) == {"version": 1, "gpus": {A: {"instance": "vm1", "started": 987654}}}
    assert _after(GIVEN, State()) == (PassedGpu(A, "vm1", 0),)


@pytest.mark.parametrize("section", [GIVEN, NONE])
def test_an_up_to_date_record_is_not_rewritten(section: Section) -> None:
    assert _steps(section, State(domains=_runs(5), passed=(PassedGpu(A, "vm1", 5),))) == ()
    assert _steps(NONE, State()) == ()


def test_a_dropped_gpu_stays_claimed_until_its_machine_restarts() -> None:
    now = State(cards=CARDS, domains=_runs(5))
    now = now._replace(passed=_after(GIVEN, now))
    assert passthrough_owners(NONE, now) == {A: "vm1"}
    now = now._replace(passed=_after(NONE, now))
    assert passthrough_owners(NONE, now) == {A: "vm1"}
    now = now._replace(domains=_runs(6))  # started again, without it
    assert passthrough_owners(NONE, now) == {}
    assert _after(NONE, now) == ()


def test_a_dropped_gpu_of_a_stopped_machine_is_free() -> None:
    now = State(cards=CARDS, passed=(PassedGpu(A, "vm1", 5),))
    assert passthrough_owners(NONE, now) == {}
    assert [step.kind for step in _steps(NONE, now)] == ["remove"]


def test_a_machine_started_between_passes_keeps_its_assigned_gpus() -> None:
    now = State(cards=CARDS, passed=(PassedGpu(A, "vm1", 0),), domains=_runs(7))
    assert passthrough_owners(NONE, now) == {A: "vm1"}
    assert _after(NONE, now) == (PassedGpu(A, "vm1", 7),)
    assert passthrough_owners(NONE, now._replace(domains=())) == {}


def test_a_moved_gpu_stays_with_the_first_machine_while_it_runs() -> None:
    now = State(cards=CARDS, passed=(PassedGpu(A, "vm1", 5),), domains=_runs(5))
    section = Section(passthrough={A: "vm2"})
    assert passthrough_owners(section, now) == {A: "vm1"}
    assert _after(section, now) == (PassedGpu(A, "vm1", 5),)
    now = now._replace(domains=_runs(6))
    assert passthrough_owners(section, now) == {A: "vm2"}
    assert _after(section, now) == (PassedGpu(A, "vm2", 0),)


# -- the look


@pytest.mark.parametrize(
    "text",
    [
        "",
        "{",
        "[]",
        '{"version": 2, "gpus": {}}',
        '{"version": 1}',
        '{"version": 1, "gpus": {"GPU-a": {"instance": 1}}}',
        '{"version": 1, "gpus": {"GPU-a": {"instance": "vm1", "started": true}}}',
    ],
)
def test_a_damaged_record_fails_its_group_and_frees_nothing(text: str) -> None:
    with pytest.raises(StepFailed, match=r"passthrough\.json (is not a valid|was written by a newer)") as raised:
        read_record(FakeHost({RECORD: text}))
    assert not raised.value.retryable
    now = State(cards=CARDS, passed=deferred(read_record, FakeHost({RECORD: text})))
    (step,) = _steps(GIVEN, now)
    assert step.kind == "fail"
    assert step.group == "VFIO passthrough"
    with pytest.raises(StepFailed):
        passthrough_owners(GIVEN, now)


def test_a_missing_record_is_empty() -> None:
    assert read_record(FakeHost()) == ()


def test_gpus_bound_to_vfio_are_listed() -> None:
    drivers: Mapping[str, str] = {
        "0000:17:00.0": "vfio-pci",
        "0000:65:00.0": "nvidia",
        "0009:01:00.0": "nvgrace-gpu-vfio-pci",
    }
    host = FakeHost()
    for address, driver in drivers.items():
        folder = f"/sys/bus/pci/devices/{address}"
        host.put(f"{folder}/vendor", "0x10de\n")
        host.put(f"{folder}/class", "0x030200\n")
        host.put(f"{folder}/device", "0x2330\n")
        host.links[f"{folder}/driver"] = f"../../../bus/pci/drivers/{driver}"
    assert gpus_on_vfio(host) == {"0000:17:00.0", "0009:01:00.0"}

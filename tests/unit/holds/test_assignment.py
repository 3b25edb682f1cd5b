# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parsing and validation of the devices section."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.assignment import (
    HOLD,
    Assignment,
    Device,
    Instance,
    Limits,
    Section,
    check,
)

A = "GPU-5f1c2a90-0000-4000-8000-000000000001"
ONE: dict[str, Any] = {"allocation_id": "alloc_1", "binding": HOLD, "devices": [{"id": A, "device_class": "gpu"}]}


def refused(given: dict[str, Any]) -> str:
    with pytest.raises(Refused) as fault:
        check(given)
    return fault.value.message


def of(**more: Any) -> dict[str, Any]:
    """A section of one assignment that has `more`; None takes a key out."""
    one = {**ONE, **more}
    return {"assignments": [{key: value for key, value in one.items() if value is not None}]}


def test_every_option_is_parsed() -> None:
    limits = {"cpus": "0-3", "mems": "0", "cpu_millis": 1500, "memory_bytes": 4096, "hugepages_2mi": 8}
    given = {
        "assignments": [{**ONE, "reservation_id": "rsv_1", "limits": limits, "env": ["A=1", "B="], "instance_id": "x"}],
        "generation": 42,
        "passthrough": [{"gpu": A, "instance": "vm-1"}],
        "instances": [{"id": "vm-1", "memory_bytes": 1 << 30, "hugepages": True}, {"id": "vm-2"}],
        "max_cdi_version": "0.5.0",
        "slot_count": 8,
        "acknowledge": ["bound-alloc_1-42-1"],
        "node_id": "node-1",
    }
    assert check(given) == Section(
        (Assignment("alloc_1", HOLD, (Device(A, "gpu"),), "rsv_1", Limits("0-3", "0", 1500, 4096, 8), ("A=1", "B=")),),
        42,
        {A: "vm-1"},
        (Instance("vm-1", 1 << 30, True), Instance("vm-2")),
        "0.5.0",
        8,
        "node-1",
        frozenset({"bound-alloc_1-42-1"}),
    )


def test_omitted_options_have_defaults() -> None:
    assert check(of()) == Section((Assignment("alloc_1", HOLD, (Device(A, "gpu"),)),))
    assert check({"assignments": []}) == Section()


def test_an_empty_class_is_a_gpu() -> None:
    for device in ({"id": A}, {"id": A, "device_class": ""}):
        assert check(of(devices=[device])).assignments[0].devices == (Device(A, "gpu"),)


def test_empty_limits_are_unset_but_still_count_as_limits() -> None:
    """A message of the control plane has 0 and "" for what is not booked."""
    assert check(of(limits={})).assignments[0].limits == Limits()
    assert check(of(limits={"cpus": "", "cpu_millis": 0, "memory_bytes": 4096})).assignments[0].limits == Limits(
        memory_bytes=4096
    )


@pytest.mark.parametrize("binding", ["BINDING_INSTANCE", "BINDING_NODE", "hold", ""])
def test_an_unknown_binding_is_not_an_option_error(binding: str) -> None:
    assert check(of(binding=binding)).assignments[0].binding == binding


@pytest.mark.parametrize("device", [{"id": A, "device_class": "nic.vf"}, {"id": "GPU-a/x", "device_class": "gpu.mig"}])
def test_an_unsupported_device_is_not_an_option_error(device: dict[str, str]) -> None:
    assert check(of(devices=[device])).assignments[0].devices == (Device(device["id"], device["device_class"]),)


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ({}, "assignments is required."),
        ({"assignments": None}, "assignments must be a list, not null."),
        (of(allocation_id=None), "assignments[0] has no allocation_id"),
        (of(binding=None), "assignments[0] has no binding"),
        (of(devices=None), "assignments[0] has no devices"),
        (of(devices=[]), "assignments[0] has no devices: list at least one."),
        (of(devices=[{"device_class": "gpu"}]), "assignments[0].devices[0] has no id or count."),
        (of(devices=[A]), f"assignments[0].devices[0] must be a mapping, not a string ({A!r})."),
        (of(devices=[{"id": A, "node": 1}]), "Unknown key 'assignments[0].devices[0].node'"),
        (
            of(allocation_id="a-1"),
            "Invalid assignments[0].allocation_id 'a-1': use up to 80 letters, digits or underscores.",
        ),
        (of(allocation_id=""), "Invalid assignments[0].allocation_id ''"),
        (of(allocation_id="a" * 81), ": use up to 80 letters, digits or underscores."),
        (of(allocation_id="a\n"), ": use up to 80 letters, digits or underscores."),
        (of(allocation_id="\u0661"), ": use up to 80 letters, digits or underscores."),
        (of(allocation_id="../x"), ": use up to 80 letters, digits or underscores."),
        ({"assignments": [ONE, ONE]}, "Allocation alloc_1 is listed twice."),
        (of(reservation_id="r\nBCD=1"), "assignments[0].reservation_id 'r\\nBCD=1' contains unprintable characters"),
        (of(binding="x\x00"), "assignments[0].binding 'x\\x00' contains unprintable characters"),
        (of(devices=[{"id": A + "\n"}]), "assignments[0].devices[0].id"),
        (of(limits={"memory_bytes": -1}), "Invalid assignments[0].limits.memory_bytes -1: it cannot be negative."),
        (
            of(limits={"memory_bytes": "4G"}),
            "assignments[0].limits.memory_bytes must be an integer, not a string ('4G')",
        ),
        (of(limits={"cpu_millis": True}), "assignments[0].limits.cpu_millis must be an integer, not"),
        (of(limits={"gpus": 1}), "Unknown key 'assignments[0].limits.gpus': limits accepts"),
        (of(priority=1), "Unknown key 'assignments[0].priority': assignments accepts"),
        ({"assignments": [], "generation": "1"}, "generation must be an integer, not a string ('1')"),
        ({"assignments": [], "generation": -1}, "Invalid generation -1: it cannot be negative."),
        ({"assignments": [], "slot_count": 0}, "Invalid slot_count 0: use 1 or more."),
        ({"assignments": [], "slot_count": -(10**5000)}, "slot_count does not fit in 63 bits."),
        ({"assignments": [], "generation": 2**63}, "generation does not fit in 63 bits."),
        (of(limits={"cpu_millis": 10**5000}), "assignments[0].limits.cpu_millis does not fit in 63 bits."),
        (of(limits={"memory_bytes": -(10**5000)}), "assignments[0].limits.memory_bytes does not fit in 63 bits."),
        (
            {"assignments": [], "instances": [{"id": "v", "memory_bytes": 2**63}]},
            "instances[0].memory_bytes does not fit in 63 bits.",
        ),
        (
            {"assignments": [], "max_cdi_version": "0.5"},
            "Invalid max_cdi_version '0.5': use one of 0.3.0, 0.4.0, 0.5.0",
        ),
        ({"assignments": [], "passthrough": [{"gpu": A}]}, "passthrough[0] has no instance"),
        (
            {"assignments": [], "passthrough": [{"gpu": "0000:17:00.0", "instance": "v"}]},
            "Invalid passthrough[0].gpu '0000:17:00.0': use a GPU UUID",
        ),
        ({"assignments": [], "passthrough": [{"gpu": A, "instance": "v"}] * 2}, f"passthrough lists {A} twice."),
        ({"assignments": [], "instances": [{"memory_bytes": 1}]}, "instances[0] has no id"),
        ({"assignments": [], "acknowledge": [1]}, "Invalid acknowledge[0] 1: use an event id."),
        ({"assignments": [], "node_id": "a\tb"}, "node_id 'a\\tb' contains unprintable characters"),
        ({"assignments": [], "bind": []}, "Unknown key 'bind': this unit accepts"),
    ],
)
def test_bad_options_are_refused(given: dict[str, Any], message: str) -> None:
    assert message in refused(given)


@pytest.mark.parametrize(
    ("line", "why"),
    [
        ("A=1\nB=2", "must be a single line"),
        ("A=1\n", "must be a single line"),
        ("A=1\rB=2", "must be a single line"),
        ("A=1\x00", "must be a single line"),
        ("A=1\u2028", "must be a single line"),
        ("hunter2", "must have the form KEY=VALUE"),
        ("=hunter2", "must have the form KEY=VALUE"),
        ("", "must be a single line"),
        ("BCD_ALLOCATION_ID=hunter2", "sets BCD_ALLOCATION_ID, which is reserved for bcd"),
        (" BCD_CGROUP_PARENT =hunter2", "sets BCD_CGROUP_PARENT, which is reserved for bcd"),
        ("export NVIDIA_VISIBLE_DEVICES=all", "sets NVIDIA_VISIBLE_DEVICES, which is reserved for bcd"),
        ("BCD_RESERVATION_ID=", "sets BCD_RESERVATION_ID, which is reserved for bcd"),
        ("BCD_DEVICE_ID=", "sets BCD_DEVICE_ID, which is reserved for bcd"),
        ("CUDA_MPS_PIPE_DIRECTORY=/x", "sets CUDA_MPS_PIPE_DIRECTORY, which is reserved for bcd"),
        (7, "must be a string: put it in quotes"),
        ("A=hunter2\ud800", "contains an unpaired surrogate, which UTF-8 cannot encode"),
    ],
)
def test_invalid_env_lines_are_refused_without_showing_their_content(line: Any, why: str) -> None:
    said = refused(of(env=["A=1", line]))
    assert said == f"devices: assignments[0].env[1] {why}."


def test_a_container_of_env_values_is_not_shown_either() -> None:
    said = refused(of(env="TOKEN=hunter2"))
    assert said == "devices: assignments[0].env must be a list of KEY=VALUE strings."


def test_all_errors_are_reported_together() -> None:
    given = {"assignments": [{**ONE, "allocation_id": "a-1"}, {**ONE, "devices": []}], "slot_count": 0}
    said = refused(given)
    assert all(part in said for part in ("assignments[0].allocation_id", "assignments[1] has no devices", "slot_count"))

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Resolution of an assignment's devices against the host's GPUs."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import Unknown
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotReady, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.assignment import Device
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.conflicts import (
    Failure,
    ResolvedDevice,
    by_uuid,
    resolve_devices,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.gpu import Card

A = "GPU-5f1c2a90-0000-4000-8000-000000000001"
B = "GPU-5f1c2a90-0000-4000-8000-000000000002"
MIG = "MIG-0f1b7064-c96d-5f72-b79f-b5d83f478054"
CARDS = by_uuid((Card(A), Card(B, mig={(7, 0): MIG, (8, 0): ""})))


@pytest.mark.parametrize(
    ("device", "gpu", "visible"),
    [
        (Device(A), A, A),
        (Device(f"{A}/s0", "gpu.slot"), A, A),
        (Device(f"{A}/s47", "gpu.slot"), A, A),
        (Device(f"{B}/gi7/ci0", "gpu.mig"), B, MIG),
    ],
)
def test_present_devices_are_resolved(device: Device, gpu: str, visible: str) -> None:
    assert resolve_devices((device,), CARDS, 48) == (ResolvedDevice(device, gpu, visible),)


@pytest.mark.parametrize(
    ("device", "message"),
    [
        (Device("GPU-a"), "GPU-a not present"),
        (Device("GPU-a/gi1/ci0", "gpu.mig"), "GPU-a not present"),
        (Device("GPU-a/s1", "gpu.slot"), "GPU-a not present"),
        (Device(MIG), f"{MIG} not present"),
        (Device(f"{A}/s1"), f"{A}/s1 not present"),
        (Device(f"{A}/gi1/ci0", "gpu.mig"), f"{A} has no MIG instance gi1/ci0"),
        (Device(f"{B}/gi7/ci1", "gpu.mig"), f"{B} has no MIG instance gi7/ci1"),
        (Device(f"{B}/gi8/ci0", "gpu.mig"), f"{B} has no MIG instance gi8/ci0"),  # nvidia-smi -L has no UUID of it
        (Device(f"{A}/s48", "gpu.slot"), f"{A} has no slot s48 (slot_count is 48)"),
    ],
)
def test_missing_devices_are_named(device: Device, message: str) -> None:
    assert resolve_devices((Device(B), device), CARDS, 48) == Failure("device-missing", message)


@pytest.mark.parametrize(
    ("device", "message"),
    [
        (Device("0000:3b:02.1", "nic.vf"), "device class nic.vf cannot be held"),
        (Device("sda", "disk"), "device class disk cannot be held"),
        (Device(A, "GPU"), "device class GPU cannot be held"),
        (Device("GPU-a/x", "gpu.mig"), '"GPU-a/x" is not a MIG instance id (<gpu>/gi<g>/ci<c>)'),
        (Device(A, "gpu.mig"), f'"{A}" is not a MIG instance id (<gpu>/gi<g>/ci<c>)'),
        (Device(f"{A}/gi01/ci0", "gpu.mig"), f'"{A}/gi01/ci0" is not a MIG instance id (<gpu>/gi<g>/ci<c>)'),
        (Device(f"{A}/gi1/ci\u0661", "gpu.mig"), f'"{A}/gi1/ci\u0661" is not a MIG instance id (<gpu>/gi<g>/ci<c>)'),
        (Device("GPU-a", "gpu.slot"), '"GPU-a" is not a slot id (<gpu>/s<k>)'),
        (Device(f"{A}/s03", "gpu.slot"), f'"{A}/s03" is not a slot id (<gpu>/s<k>)'),
        (Device(f"{A}/s-1", "gpu.slot"), f'"{A}/s-1" is not a slot id (<gpu>/s<k>)'),
        (Device(f"{A}/s1/s2", "gpu.slot"), f'"{A}/s1/s2" is not a slot id (<gpu>/s<k>)'),
    ],
)
def test_unsupported_devices_are_reported_before_missing_ones(device: Device, message: str) -> None:
    assert resolve_devices((Device("GPU-a"), device), CARDS, 48) == Failure("unsupported-device", message)


def test_every_missing_device_is_named_once() -> None:
    wanted = (
        Device("GPU-a/s1", "gpu.slot"),
        Device("GPU-a/s2", "gpu.slot"),
        Device(f"{A}/gi1/ci0", "gpu.mig"),
        Device("GPU-b"),
    )
    missing = f"GPU-a not present; {A} has no MIG instance gi1/ci0; GPU-b not present"
    assert resolve_devices(wanted, CARDS, 48) == Failure("device-missing", missing)


def test_a_held_slot_exists_regardless_of_the_slot_count() -> None:
    slot = Device(f"{A}/s60", "gpu.slot")
    assert resolve_devices((slot,), CARDS) == (ResolvedDevice(slot, A, A),)


def test_an_unresponsive_gpu_is_not_missing() -> None:
    cards = by_uuid((Card(A, error="nvidia-smi shows [GPU is lost]"), Card(B)))
    with pytest.raises(NotReady, match="GPU is lost"):
        resolve_devices((Device(A),), cards, 48)
    assert resolve_devices((Device(B),), cards, 48) == (ResolvedDevice(Device(B), B, B),)


def test_instances_that_cannot_be_listed_are_not_missing() -> None:
    cards = by_uuid((Card(A, mig=Unknown(StepFailed("mig -lci prints nothing"))),))  # type: ignore[arg-type]
    with pytest.raises(NotReady, match="-lci prints nothing"):
        resolve_devices((Device(f"{A}/gi1/ci0", "gpu.mig"),), cards, 48)
    assert resolve_devices((Device(A),), cards, 48) == (ResolvedDevice(Device(A), A, A),)

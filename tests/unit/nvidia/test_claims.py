# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Atom ids, and the GPUs that a hold claims."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.gpu import (
    is_atom,
    is_slot,
    mig_atom,
    parent_gpu,
)

A = "GPU-5f1c2a90-0000-4000-8000-000000000001"
B = "GPU-5f1c2a90-0000-4000-8000-000000000002"
UUID = "MIG-0f1b7064-c96d-5f72-b79f-b5d83f478054"


@pytest.mark.parametrize(
    ("given", "known", "slot"),
    [
        (A, True, False),
        (f"{A}/gi1/ci0", True, False),
        (f"{A}/s3", True, True),
        (UUID, True, False),
        (f"MIG-{A}/2/0", True, False),
        ("", False, False),
        ("eth0", False, False),
        (f"{A}/x", False, False),
        (f"{A}/gi1", False, False),
        (f"{A}/gi1/ci", False, False),
        (f"{A}/s", False, False),
        (f"{A}/s3/s4", False, False),
        (f"{A} {B}", False, False),
        (f"{A}\n", False, False),
    ],
)
def test_valid_atom_ids(given: str, known: bool, slot: bool) -> None:
    assert is_atom(given) == known
    assert is_slot(given) == slot


@pytest.mark.parametrize("given", [None, 1, [A], {"id": A}])
def test_a_non_string_is_not_an_id(given: Any) -> None:
    assert not is_atom(given)


def test_a_mig_device_is_named_by_its_instances() -> None:
    assert mig_atom(A, 7, 1) == f"{A}/gi7/ci1"
    assert is_atom(mig_atom(A, 7, 1))


@pytest.mark.parametrize(
    ("device", "gpu"),
    [
        (A, A),
        (f"{A}/gi1/ci0", A),
        (f"{A}/s3", A),
        (f"MIG-{A}/2/0", A),  # up to R460 the UUID says it
        ("MIG-0f1b7064-c96d-5f72-b79f-b5d83f478054", None),
    ],
)
def test_a_device_maps_to_its_gpu(device: str, gpu: str | None) -> None:
    assert parent_gpu(device) == gpu

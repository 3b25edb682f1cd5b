# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The fact that reports how a GPU is shared."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.file_steps import HEADER
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.mps import SERVICE, WANTED_BY
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.gpu_facts import SERVICE as PATH
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.gpu_facts import (
    parse_sharing_settings,
    sharing_fact,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.systemd.model import UnitFile

A, B = "GPU-a", "GPU-b"
MPS, SLICES = {"mode": "mps", "replicas": 6}, {"mode": "timeslice"}


def service(*uuids: str) -> File:
    """The unit file that serves these GPUs."""
    return File(f"{HEADER}\n[Service]\nEnvironment=CUDA_VISIBLE_DEVICES={','.join(uuids)}\n", 0o644)


def test_the_service_path_matches_the_unit() -> None:
    assert UnitFile(SERVICE, WANTED_BY).path == PATH


def test_mps_is_on_the_gpus_that_the_service_serves() -> None:
    settings = parse_sharing_settings(MPS)
    assert sharing_fact(settings, service(A), A, False) == MPS
    assert sharing_fact(settings, service(A), B, False) is None
    assert sharing_fact(settings, None, A, False) is None


def test_mps_is_reported_without_the_applied_settings() -> None:
    assert sharing_fact(None, service(A), A, False) == {"mode": "mps", "replicas": None}


def test_an_unmanaged_service_shares_nothing() -> None:
    others = File(f"[Service]\nEnvironment=CUDA_VISIBLE_DEVICES={A}\n", 0o644)
    assert sharing_fact(parse_sharing_settings(MPS), others, A, False) is None


def test_time_slicing_applies_to_every_gpu_without_mig() -> None:
    settings = parse_sharing_settings(SLICES)  # four of them where none is named, as the control plane has it
    assert sharing_fact(settings, None, A, False) == {"mode": "timeslice", "replicas": 4}
    assert sharing_fact(settings, None, A, True) is None


def test_a_service_left_after_a_mode_change_is_reported() -> None:
    assert sharing_fact(parse_sharing_settings(SLICES), service(A), A, False) == {"mode": "mps", "replicas": None}


@pytest.mark.parametrize("recorded", [None, {}, {"mode": "other"}, {"mode": "mps", "replicas": 49}, "mps"])
def test_applied_settings_without_sharing_give_none(recorded: Any) -> None:
    assert parse_sharing_settings(recorded) is None

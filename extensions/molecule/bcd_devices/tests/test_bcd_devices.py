# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A hold reaches services and container runtimes."""

from __future__ import annotations

import json

GPU = "GPU-5f1c2a90-0000-4000-8000-000000000001"


def test_a_service_starts_with_the_environment_file(host):
    shown = host.check_output(
        "systemd-run --wait --pipe --quiet --property=EnvironmentFile=/run/bcd/allocations/trainer.env "
        "printenv BCD_ALLOCATION_ID NVIDIA_VISIBLE_DEVICES JOB"
    )
    assert shown.splitlines() == ["trainer", GPU, "train"]


def test_the_cdi_spec_names_the_gpu(host):
    spec = json.loads(host.file("/etc/cdi/bcd-trainer.json").content_string)
    assert GPU in [device["name"] for device in spec["devices"]]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Checks of a hold that has JOB=train in its `env`. The scenarios bcd_devices and hardware share them."""

from __future__ import annotations

import json

from testinfra.host import Host


def assert_service_gets_environment(host: Host, allocation: str, gpu: str) -> None:
    shown = host.check_output(
        f"systemd-run --wait --pipe --quiet --property=EnvironmentFile=/run/bcd/allocations/{allocation}.env "
        "printenv BCD_ALLOCATION_ID NVIDIA_VISIBLE_DEVICES JOB"
    )
    assert shown.splitlines() == [allocation, gpu, "train"]


def assert_cdi_spec_names_gpu(host: Host, allocation: str, gpu: str) -> None:
    spec = json.loads(host.file(f"/etc/cdi/bcd-{allocation}.json").content_string)
    assert gpu in [device["name"] for device in spec["devices"]]

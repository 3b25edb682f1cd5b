# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Checks of a hold that has JOB=train in its `env`. The scenarios bcd_devices and hardware share them."""

from __future__ import annotations

import json

from testinfra.host import Host


def assert_service_gets_environment(host: Host, allocation: str, gpu: str) -> None:
    """The service compares the values itself, because SELinux may keep systemd from writing to a pipe of ssh."""
    host.run_expect(
        [0],
        "systemd-run --wait --collect --property=EnvironmentFile=%s test %s = %s",
        f"/run/bcd/allocations/{allocation}.env",
        "${BCD_ALLOCATION_ID} ${NVIDIA_VISIBLE_DEVICES} ${JOB}",
        f"{allocation} {gpu} train",
    )


def assert_cdi_spec_names_gpu(host: Host, allocation: str, gpu: str) -> None:
    spec = json.loads(host.file(f"/etc/cdi/bcd-{allocation}.json").content_string)
    assert gpu in [device["name"] for device in spec["devices"]]

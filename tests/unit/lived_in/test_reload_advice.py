# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor names the containers that a reload of systemd cuts off from their GPUs."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from tests.unit.lived_in.sections import on


def advice():
    return " ".join(it["message"] for it in doctor_result()["findings"] if it["check"] == "daemon-reload")


@pytest.mark.slow
@on("docker")
def test_the_containers_from_the_hook_are_named_until_they_use_cdi(host, admin):
    text = advice()
    assert "Failed to initialize NVML: Unknown Error" in text
    assert [it.name for it in host.containers if it.name in text] == ["notebook", "llm-serve-1", "gpu-metrics"]
    admin.inspect()

    assert list(host.follow(text))
    host.resume()

    assert advice() == ""
    assert host.faults() == []


@on("docker")
def test_an_unprivileged_guest_has_no_device_rules_to_lose(host, admin):
    host.put("/proc/1/uid_map", "         0     100000      65536\n")
    assert advice() == ""

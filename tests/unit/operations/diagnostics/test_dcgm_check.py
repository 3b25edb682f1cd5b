# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor compares DCGM's tests with the driver's CUDA major version."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import diagnose
from tests.unit.fakes.driver_hosts import NEW, OLD, running

FOUR, THREE = "/usr/libexec/datacenter-gpu-manager-4/plugins", "/usr/share/nvidia-validation-suite/plugins"
H100, V100 = "2330", "1db1"


@pytest.mark.parametrize(
    ("driver", "gpu", "folders", "lacks"),
    [
        (OLD, H100, [f"{FOUR}/cuda12"], None),
        (NEW, H100, [f"{FOUR}/cuda12", f"{FOUR}/cuda13"], None),
        (NEW, H100, [f"{FOUR}/cuda12"], 13),
        (OLD, H100, [f"{FOUR}/cuda13"], 12),
        (NEW, H100, [f"{FOUR}/cudaless"], 13),
        (NEW, H100, [f"{THREE}/cuda11", f"{THREE}/cuda12"], 13),
        (NEW, V100, [f"{FOUR}/cuda13"], 12),
    ],
)
def test_dcgm_needs_the_tests_of_the_drivers_cuda_version(driver, gpu, folders, lacks):
    host = running(driver, gpus=(gpu,))
    assert not findings(host)
    for folder in folders:
        host.put(f"{folder}/libSoftware.so", "")
    (finding,) = findings(host)
    assert finding["level"] == ("warning" if lacks else "ok")
    assert not lacks or finding["message"].endswith(f"Install datacenter-gpu-manager-4-cuda{lacks}.")


def findings(host):
    return [finding for finding in diagnose(PredictedHost(host))["findings"] if finding["check"] == "dcgm"]

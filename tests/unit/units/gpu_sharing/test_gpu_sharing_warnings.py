# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The run says so if the GPUs are not shared as the settings suggest."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_sharing.unit import UNIT
from tests.gpu.model import Fault
from tests.unit.fakes.promises import converge_unit
from tests.unit.units.gpu_sharing.test_gpu_sharing import MPS, TIMESLICE, apply_layout, host_of, shared, two, uuids

PLUGINS = "/var/lib/kubelet/device-plugins"


def test_the_first_start_of_mps_says_that_a_second_user_waits():
    host = two()
    (warning,) = converge_unit(UNIT, host, MPS).warnings
    assert "one user at a time" in warning
    assert converge_unit(UNIT, host, MPS).warnings == ()


def test_a_gpu_that_mps_skips_is_advice_once():
    host = host_of("L40S", "H100-80GB")
    apply_layout(host, {"gpus": [{"select": {"index": 1}, "layout": "empty"}]})
    assert "MPS skips GPU(s) 1" in str(converge_unit(UNIT, host, MPS).advice)
    assert converge_unit(UNIT, host, MPS).advice == []


def test_an_exclusive_gpu_is_not_time_sliced():
    host = two()
    converge_unit(UNIT, host, TIMESLICE)
    host.machine.cards[1].compute_mode = "EXCLUSIVE_PROCESS"
    outcome = converge_unit(UNIT, host, TIMESLICE)
    assert outcome.steps == ()
    (wait,) = outcome.pending
    assert "nvidia-smi -i 1 -c DEFAULT" in wait.message
    assert converge_unit(UNIT, host, {**TIMESLICE, "replicas": 1}).state == "converged"
    assert host.ask(("nvidia-smi", "-i", "1", "-c", "DEFAULT")).rc == 0
    assert converge_unit(UNIT, host, TIMESLICE).state == "converged"


@pytest.mark.parametrize("check", [False, True])
def test_the_change_from_mps_is_quiet(check):
    host = shared()
    assert converge_unit(UNIT, PredictedHost(host) if check else host, TIMESLICE).notes == ()


def test_time_slicing_needs_no_answer_from_nvidia_smi():
    host = two()
    host.machine.faults.append(Fault("--query-gpu", rc=18, text="Failed to initialize NVML"))
    outcome = converge_unit(UNIT, host, TIMESLICE)
    assert outcome.state == "converged"
    assert outcome.notes == ()


@pytest.mark.parametrize(("suffix", "state"), [("", "progressing"), ("::0", "converged")])
def test_nvidias_device_plugin_needs_its_own_time_slicing(suffix, state):
    host = two()
    registered = {"nvidia.com/gpu": [uuid + suffix for uuid in uuids(host)]}
    host.put(f"{PLUGINS}/kubelet_internal_checkpoint", json.dumps({"Data": {"RegisteredDevices": registered}}))
    host.put(f"{PLUGINS}/nvidia-gpu.sock", "")
    host.servers[f"{PLUGINS}/nvidia-gpu.sock"] = lambda _method, _message: b""
    outcome = converge_unit(UNIT, host, TIMESLICE)
    assert outcome.state == state
    assert all("sharing.timeSlicing" in wait.message for wait in outcome.pending)
    assert all(wait.in_spec == "converged" for wait in outcome.pending)

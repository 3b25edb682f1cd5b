# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A GPU whose users cannot be read is not free: nothing is repartitioned or stopped under a running job."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Unreadable
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_sharing import unit as gpu_sharing
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout import unit as mig_layout
from tests.gpu.fake import gpu_host
from tests.gpu.model import Fault, Machine
from tests.unit.fakes.promises import converge_unit

MPS = {"mode": "mps", "replicas": 2}
# The unit, the settings that it has, and the settings that would end the job.
CHANGES = {
    "repartition": (mig_layout.UNIT, {"layout": "3g.20gb:2"}, {"layout": "all-1g.5gb"}),
    "disable MIG": (mig_layout.UNIT, {"layout": "3g.20gb:2"}, {"layout": "off"}),
    "enable MIG": (mig_layout.UNIT, {"layout": "off"}, {"layout": "all-1g.5gb"}),
    "restart MPS": (gpu_sharing.UNIT, MPS, {"mode": "mps", "replicas": 8}),
    "stop MPS": (gpu_sharing.UNIT, MPS, {"mode": "timeslice"}),
    "remove MPS": (gpu_sharing.UNIT, MPS, None),
}
ANSWERS = {
    "hang": {"do": "hang"},
    "not installed": {"rc": 127},
    "no library": {"rc": 12, "text": "NVIDIA-SMI couldn't find libnvidia-ml.so library in your system.\n"},
    "upgraded library": {"rc": 18, "text": "Failed to initialize NVML: Driver/library version mismatch\n"},
    "unknown error": {"rc": 255, "text": "Failed to initialize NVML: Unknown Error\n"},
    "no devices": {"rc": 6, "text": "No devices were found\n"},
    "no output": {"rc": 0},
    "garbage": {"rc": 0, "text": "?\n"},
    "crash": {"rc": 139},
}


def host_with_job(unit, settings):
    host = gpu_host(Machine.from_products(["A100-40GB"]))
    assert converge_unit(unit, host, settings).state == "converged"
    instances = host.machine.cards[0].instances
    host.machine.occupy(0, gi=instances[0].id if instances else None)
    host.calls.clear()
    return host


def assert_left_alone(host, outcome):
    assert [call for call in host.calls if call.startswith(("nvidia-smi", "systemctl stop", "systemctl restart"))] == []
    assert outcome.state == "progressing"


@pytest.mark.parametrize("query", ["", "--query-compute-apps"], ids=["every query", "process list"])
@pytest.mark.parametrize("answer", ANSWERS)
@pytest.mark.parametrize("change", CHANGES)
def test_a_job_survives_a_failing_nvidia_smi(change, answer, query):
    unit, before, after = CHANGES[change]
    host = host_with_job(unit, before)
    host.machine.faults.append(Fault(query, **ANSWERS[answer]))
    assert_left_alone(host, converge_unit(unit, host, after))


@pytest.mark.parametrize("change", CHANGES)
def test_a_job_survives_when_it_is_neither_listed_nor_readable_in_proc(change):
    unit, before, after = CHANGES[change]
    host = host_with_job(unit, before)
    host.machine.faults.append(Fault("--query-compute-apps"))
    names = host.names

    def denied(path):
        if path.endswith("/fd"):
            raise Unreadable(f"cannot read {path}: Permission denied", denied=True)
        return names(path)

    host.names = denied
    assert_left_alone(host, converge_unit(unit, host, after))


def test_unreadable_processes_are_no_reason_to_remove_containers():
    def denied(path):
        raise Unreadable(f"Cannot read {path}: Permission denied.", denied=True)

    host = gpu_host(Machine.from_products(["H200-141GB"]))
    host.files["/proc/1/comm"] = File("init\n")
    link = host.link
    host.link = lambda path: denied(path) if path.startswith("/proc/1/") else link(path)
    host.links_in = denied
    [wait] = converge_unit(mig_layout.UNIT, host, {"layout": "all-1g.18gb"}).pending
    assert "the containers that have GPUs cannot be determined" in wait.message
    assert "docker rm" not in wait.message


def test_an_idle_mps_daemon_is_removed_without_nvidia_smi():
    host = host_with_job(gpu_sharing.UNIT, MPS)
    host.machine.free(0)
    host.machine.faults.append(Fault("--query", **ANSWERS["upgraded library"]))
    assert converge_unit(gpu_sharing.UNIT, host, None).state == "converged"
    assert "systemctl stop bcd-mps.service" in host.calls

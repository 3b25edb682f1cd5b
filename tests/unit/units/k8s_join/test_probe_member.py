# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probes of a member: its GPUs for labels, and the kubelet's last error."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.labels import Gpus
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.probe import (
    last_kubelet_error,
    summarize_gpus,
)
from tests.unit.fakes.fake_host import FakeHost

VERSION = "/proc/driver/nvidia/version"
NVRM = "NVRM version: NVIDIA UNIX x86_64 Kernel Module  570.124.06  Wed Feb 26 01:28:13 UTC 2025\n"
KLOG = 'E1130 00:01:22.941220 11 run.go:72] "command failed" err="swap is on"'
UUID = "GPU-5f1c2a90-0000-4000-8000-00000000000{}"


def information(at: int, model: str = "NVIDIA H100 80GB HBM3", excluded: str = "No") -> dict[str, str]:
    said = f"Model: \t\t {model}\nGPU UUID: \t {UUID.format(at)}\nDevice Minor: \t {at}\nGPU Excluded:\t {excluded}\n"
    return {f"/proc/driver/nvidia/gpus/0000:{at + 16:02x}:00.0/information": said}


def on_bus(driver: str) -> FakeHost:
    folder = "/sys/bus/pci/devices/0000:10:00.0"
    links = {f"{folder}/driver": f"../../../bus/pci/drivers/{driver}"} if driver else {}
    values = {"vendor": "0x10de\n", "class": "0x030200\n", "device": "0x2330\n"}
    return FakeHost({f"{folder}/{name}": text for name, text in values.items()}, links=links)


def test_a_machine_without_gpus_has_none() -> None:
    assert summarize_gpus(FakeHost()) == Gpus()
    assert summarize_gpus(on_bus("vfio-pci")) == Gpus()  # a virtual machine has it


@pytest.mark.parametrize("driver", ["", "nouveau"])
def test_a_gpu_without_a_driver_makes_the_summary_unknown(driver: str) -> None:
    assert summarize_gpus(on_bus(driver)) is None


def test_gpus_are_read_without_running_a_program() -> None:
    host = FakeHost({VERSION: NVRM, **information(0), **information(1), **information(2, excluded="Yes")})
    assert summarize_gpus(host) == Gpus(2, ("NVIDIA H100 80GB HBM3",) * 2, "570.124.06")
    assert host.asked == []


def test_an_unidentified_gpu_makes_the_summary_unknown() -> None:
    dead = information(1)
    dead = {
        path: text.replace(UUID.format(1), "GPU-????????-????-????-????-????????????") for path, text in dead.items()
    }
    assert summarize_gpus(FakeHost({VERSION: NVRM, **information(0), **dead})) is None
    assert summarize_gpus(FakeHost({VERSION: NVRM, **information(0, model="")})) is None


@pytest.mark.parametrize(
    ("log", "words"),
    [
        ("", ""),
        ("\n\n", ""),
        ("one\ntwo\n", "two"),
        (
            f"I1130 00:01:21 1 a.go:1] ok\n{KLOG}\nkubelet.service: Main process exited, status=1/FAILURE\n",
            KLOG,
        ),
        ("Error: unknown flag: --network-plugin\nUsage: kubelet\n", "Error: unknown flag: --network-plugin"),
        ("F1130 gone\n", "F1130 gone"),
        ("Exiting\nEND\n", "END"),  # no errors of klog's
        ("x" * 1000, "x" * 400),
    ],
)
def test_the_last_kubelet_error_is_found(log: str, words: str) -> None:
    host = FakeHost(programs={"journalctl": lambda _host, _argv: Answer(0, log)})
    assert last_kubelet_error(host) == words
    assert "--unit=kubelet.service" in host.asked[0]


def test_a_machine_without_a_journal_has_no_kubelet_error() -> None:
    assert last_kubelet_error(FakeHost()) == ""


def test_the_kubelets_logged_structures_stay_out_of_its_error():
    log = "E0101 start failed: &Container{Env:[{Name:DB,Value:hunter2}]}\n"
    host = FakeHost({}, {"journalctl": lambda _host, _argv: Answer(0, log)})
    assert last_kubelet_error(host) == "E0101 start failed: &Container"

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Health fields as the real nvidia-smi prints them, and a reset through it."""

from __future__ import annotations

from tests.real.nvidia.hosts import RealSmiHost
from tests.unit.entry.helper import helped
from tests.unit.fakes.hold_host import part
from tests.unit.fakes.sick_host import KMSG, check, reset
from tests.unit.gpu.test_gpu_hosts import A100, H100


def test_findings_and_a_reset(branch, monkeypatch):
    host = helped.stand_in(monkeypatch, RealSmiHost(branch, [A100, H100]))
    host.put(KMSG, "")
    first, second = host.machine.cards
    assert check()["report"] == ["healthy"]

    first.health.update(volatile=2, aggregate=5, remap_pending=1)
    second.health.update(remap_failed=1, slowdown=1, lanes=8)
    assert {(it["uuid"], it["code"]): it["message"] for it in check()["findings"]} == {
        (first.uuid, "ecc-uncorrectable"): "Uncorrectable ECC errors since the driver was loaded: 2.",
        (first.uuid, "ecc-lifetime"): "Uncorrectable ECC errors in the GPU's lifetime: 5.",
        (first.uuid, "row-remap-pending"): "A row remapping is pending.",
        (second.uuid, "row-remap-failed"): "A row remapping has failed.",
        (second.uuid, "slowdown"): "The hardware has lowered the clocks: hw_slowdown.",
        (second.uuid, "link-width"): "The PCIe link uses 8 of 16 lanes.",
    }

    part(host, 0, "3g.40gb", "1g.10gb")
    first.power, second.compute_mode = 300.0, "EXCLUSIVE_PROCESS"
    result = reset("0", "1")
    assert result["state"] == "converged"
    assert result["reset"] == [first.uuid, second.uuid]
    assert host.machine.instances(0) == ["1g.10gb", "3g.40gb"]
    assert first.power == 300
    assert second.compute_mode == "EXCLUSIVE_PROCESS"
    assert [it["code"] for it in result["health"]["findings"] if it["verdict"] != "ignore"] == ["row-remap-failed"]

    first.dead = "handle"
    assert [it["pci"] for it in check()["findings"] if it["code"] == "gpu-lost"] == [first.pci]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A capture of a host with the real nvidia-smi replays without it."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.run import capture, replay
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import section_result
from tests.real.nvidia.hosts import RealSmiHost
from tests.unit.entry.helper import helped
from tests.unit.fakes.params import SECTION_OPTIONS
from tests.unit.fakes.sick_host import check, xid
from tests.unit.gpu.test_gpu_hosts import A100, H100

UNITS = {"gpu-settings": {"powerLimitWatts": 300}, "mig-layout": {"layout": "3g.40gb:2"}}


def sick_host(branch):
    """tests/captures/hosts/sick_gpus.capture.json is a capture of this host, with UNITS as its spec."""
    host = RealSmiHost(branch, [A100, H100])
    host.machine.cards[0].health.update(volatile=2, remap_pending=1)
    xid(host, 1, 79, "GPU has fallen off the bus.")
    return host


def test_a_capture_replays_to_the_same_findings_and_plan(branch, monkeypatch):
    host = helped.stand_in(monkeypatch, sick_host(branch))
    doctor, health = doctor_result(), check(check_mode=True)
    plan = section_result({**SECTION_OPTIONS, "units": UNITS}, False, plans=True)
    text, warnings = capture(host, {"host": UNITS})
    results, _recorded, missing = replay(text)
    assert warnings == []
    assert missing == []
    assert host.calls == []
    assert results["doctor"] == doctor
    assert results["host"]["units"] == plan["units"]
    assert results["health"]["findings"] == health["findings"]
    assert {it["code"] for it in health["findings"]} == {"xid-79", "ecc-uncorrectable", "row-remap-pending"}
    assert plan["todo"] == list(UNITS)

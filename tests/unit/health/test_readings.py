# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Health fields in the recorded reports of a real A100 and H200, as they are and with one value changed."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.readings import parse_report
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.verdicts import DEFAULTS
from tests.tools.paths import TOP

REPORT = (TOP / "tests/captures/real_smi_qx_a100_570.148.08.xml").read_text(encoding="utf-8")
ADDRESS = "00000000:0A:00.0"
H200_REPORT = (TOP / "tests/captures/real_smi_qx_h200_580.178.04.xml").read_text(encoding="utf-8")
H200_ADDRESS = "00000000:00:06.0"


def test_the_recorded_gpus_are_healthy():
    assert parse_report(REPORT) == {ADDRESS: {}}
    assert parse_report(H200_REPORT) == {H200_ADDRESS: {}}


@pytest.mark.parametrize(
    ("element", "value", "code", "verdict"),
    [
        ("dram_uncorrectable", "2", "ecc-uncorrectable", "reset"),
        ("sram_uncorrectable_parity", "1", "ecc-uncorrectable", "reset"),
        ("sram_threshold_exceeded", "Yes", "ecc-sram-threshold", "replace"),
        ("remapped_row_pending", "Yes", "row-remap-pending", "reset"),
        ("remapped_row_failure", "Yes", "row-remap-failed", "replace"),
        ("pending_retirement", "Yes", "page-retirement-pending", "reset"),
        ("reset_required", "Yes", "recovery-reset", "reset"),
        ("gpu_recovery_action", "Drain and Reset", "recovery-reset", "reset"),
        ("gpu_recovery_action", "Reboot", "recovery-reboot", "reboot"),
        ("gpu_recovery_action", "Drain P2P", "recovery-other", "ignore"),
        ("clocks_event_reason_hw_power_brake_slowdown", "Active", "slowdown", "ignore"),
        ("current_link_width", "8x", "link-width", "ignore"),
        ("dram_correctable", "9", None, None),
        ("clocks_event_reason_sw_thermal_slowdown", "Active", None, None),
        ("current_link_width", "N/A", None, None),
    ],
)
def test_a_changed_value(element, value, code, verdict):
    text, count = re.subn(f"<{element}>[^<]*", f"<{element}>{value}", REPORT, count=1)
    assert count == 1
    assert {name: DEFAULTS[name] for name in parse_report(text)[ADDRESS]} == ({code: verdict} if code else {})


def test_a_cut_report_is_an_error():
    with pytest.raises(StepFailed, match="invalid XML"):
        parse_report(REPORT[:3000])


@pytest.mark.parametrize(
    ("flag", "code"),
    [
        ("channel_repair_pending", "repair-pending"),
        ("tpc_repair_pending", "repair-pending"),
        ("unrepairable_memory", "memory-unrepairable"),
    ],
)
def test_the_repair_flags_of_driver_580(flag, code):
    def codes(value):
        text = H200_REPORT.replace(f"<{flag}>No<", f"<{flag}>{value}<")
        return list(parse_report(text)[H200_ADDRESS])

    assert codes("Yes") == [code]
    assert codes("No") == []
    assert codes("N/A") == []


@pytest.mark.parametrize(
    ("state", "health", "mig", "codes"),
    [
        ("Completed", "<summary>Unhealthy</summary>", "Disabled", ["fabric-unhealthy"]),
        ("Completed", "<route_unhealthy>True</route_unhealthy>", "Disabled", ["fabric-unhealthy"]),
        ("Completed", "<summary>Limited Capacity</summary>", "Disabled", ["fabric-degraded"]),
        ("Completed", "<summary>Healthy</summary>", "Disabled", []),
        ("Completed", "<summary>Unhealthy</summary>", "Enabled", []),
        ("In Progress", "<summary>Unhealthy</summary>", "Disabled", []),
    ],
)
def test_the_health_of_the_fabric(state, health, mig, codes):
    fabric = f"<fabric><state>{state}</state><status>Success</status><health>{health}</health></fabric>"
    text = re.sub("<fabric>.*</fabric>", fabric, REPORT, flags=re.DOTALL)
    text = re.sub("<current_mig>[^<]*", f"<current_mig>{mig}", text)
    assert list(parse_report(text)[ADDRESS]) == codes

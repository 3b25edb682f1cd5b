# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The codes by their "Immediate Action" in NVIDIA's Xid catalogue of October 2025."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.health.description import describe
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.record import Finding
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.verdicts import verdict_of

CATALOGUE = {
    "RESET_GPU": ("reset", "gpu_reset", "46 62 64 95 109 110 119 120 136 140 143 155 156 158"),
    "WORKFLOW_XID_48": ("reset", "gpu_reset", "48"),
    "WORKFLOW_NVLINK_ERR": ("reset", "gpu_reset", "74"),
    "CHECK_UVM": ("reset", "gpu_reset", "159"),
    "RESTART_BM": ("reboot", "reboot", "79"),
    "RESTART_VM": ("reboot", "reboot", "151"),
    "RESTART_APP": ("ignore", "Restart the application", """
        8 11 13 25 31 32 39 40 41 60 68 69 70 71 72 75 76 77 80 82 83 84 85 86 88 89 94 96 97 98 99 100 101 102
        103 104 105 126 127 128 129 130 131 132 133 134 135 139
    """),
    "CONTACT_SUPPORT": ("ignore", "vendor", """
        1 2 3 4 5 6 7 9 10 12 15 16 17 18 19 20 21 22 23 24 26 27 28 29 30 33 34 35 36 42 47 49 50 51 52 53 55
        56 57 58 59 61 65 73 81 87 90 91 111 112 113 114 115 116 117 118 122 123 124 125 138 142
    """),
    "CHECK_MECHANICALS": ("ignore", "cables", "54"),
    "UPDATE_SWFW": ("ignore", "Update", "78"),
    "WORKFLOW_XID_45": ("ignore", "Fabric Manager", "45"),
    "IGNORE": ("ignore", "No action", """
        14 37 38 43 44 63 66 67 92 93 106 107 108 121 137 141 152 153 157 160 161
    """),
}  # fmt: skip


@pytest.mark.parametrize("action", CATALOGUE)
def test_each_code_has_the_catalogues_action(action):
    verdict, advice, numbers = CATALOGUE[action]
    for code in (f"xid-{number}" for number in numbers.split()):
        finding = Finding(code, "00000000:17:00.0", "", "", "kernel-log", "", verdict_of(code, False, {}))
        assert finding.verdict == verdict, code
        assert advice in describe(finding), code


def test_overrides_reach_the_codes_that_leave_a_gpu_in_service():
    reboot = "GPU recovery action changed from 0x0 (None) to 0x2 (Node Reboot Required)."
    assert verdict_of("xid-13", False, {"xid-other": "reset"}) == "reset"
    assert verdict_of("xid-154", False, {"xid-154": "ignore"}, reboot) == "ignore"
    assert verdict_of("xid-154", False, {"recovery-reboot": "replace"}, reboot) == "replace"

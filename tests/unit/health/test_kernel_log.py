# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Errors in the kernel log. The lines are those of public bug reports and of the driver's source."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.kernel_log import KMSG, parse_kmsg, read_errors
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.verdicts import verdict_of
from tests.unit.fakes.fake_host import FakeHost

SWITCH = "nvidia-nvswitch3: SXid (PCI:0000:c3:00.0): "
GPU, PCI = "NVRM: Xid (PCI:0000:17:00", "00000000:17:00.0"
NVLINK = "XC0 i0 Link 03 (0x00000007 0x00000001 0x00000000 0x00000000 0x00000000 0x00000000)"
RECOVERY = f"{GPU}): 154, GPU recovery action changed from"
THREE_LINES = (
    r"NVRM: The NVIDIA GPU 0000:41:00.0\x0aNVRM: (PCI ID: 10de:233f) installed in this system has\x0aNVRM: "
    "fallen off the bus and is not responding to commands."
)


@pytest.mark.parametrize(
    ("line", "code", "pci", "verdict"),
    [
        ("NVRM: Xid (PCI:0000:b4:00): 79, GPU has fallen off the bus.", "xid-79", "00000000:B4:00.0", "reboot"),
        ("NVRM: Xid (0000:03:00): 13, Graphics Exception", "xid-13", "00000000:03:00.0", "ignore"),
        ("NVRM: Xid (PCI:0018:01:00): 149, NETIR_INT  Fatal   XC0 i0 Link -1", "xid-149", "00000018:01:00.0", "reset"),
        ("NVRM: Xid (PCI:0018:01:00): 145, RLW Nonfatal XC0 i0 Link 00", "xid-145", "00000018:01:00.0", "ignore"),
        ("NVRM: Xid (PCI:0000:03:00): 31, pid=1, name=a Fatal b, MMU Fault", "xid-31", "00000000:03:00.0", "ignore"),
        (f"{GPU}): 145, pid=4242, name=python3, RLW_SRC_TRACK Fatal   {NVLINK}", "xid-145", PCI, "reset"),
        (f"{GPU}): 145, pid=1, name=a, b Fatal XC0, RLW_REMAP Nonfatal {NVLINK}", "xid-145", PCI, "ignore"),
        (f"{GPU}): 31, pid=1, name=: 1, Fatal, MMU Fault", "xid-31", PCI, "ignore"),
        (f"{GPU} GPU-I:01): 48, pid=4242, name=python3, double bit error", "xid-48", PCI, "reset"),
        (f"{GPU} GPU-I:01 GPU-CI:00): 95, pid='<unknown>', name=<unknown>, Uncontained", "xid-95", PCI, "reset"),
        (f"{RECOVERY} 0x0 (None) to 0x2 (Node Reboot Required)", "xid-154", PCI, "reboot"),
        (f"{RECOVERY} 0x0 (None) to 0x1 (GPU Reset Required)", "xid-154", PCI, "reset"),
        (f"{RECOVERY} 0x0 (None) to 0x4 (Drain and Reset)", "xid-154", PCI, "reset"),
        (f"{RECOVERY} 0x0 (None) to 0x3 (Drain P2P)", "xid-154", PCI, "ignore"),
        (f"{RECOVERY} 0x1 (GPU Reset Required) to 0x0 (None)", "xid-154", PCI, "ignore"),
        (f"{SWITCH}20034, Fatal, Link 12 LTSSM Fault Up", "sxid-20034", "00000000:C3:00.0", "reboot"),
        (f"{SWITCH}20009, Non-fatal, Link 28 RX Short Error Rate", "sxid-20009", "00000000:C3:00.0", "ignore"),
        ("NVRM: GPU 0000:01:00.0: GPU has fallen off the bus.", "off-bus", "00000000:01:00.0", "reboot"),
        (
            THREE_LINES,
            "off-bus",
            "00000000:41:00.0",
            "reboot",
        ),
    ],
)
def test_an_error_line(line, code, pci, verdict):
    [error] = parse_kmsg(f"4,812,5000123,-,caller=T1;{line}\n SUBSYSTEM=pci\n")
    assert error.time == 5000123
    assert error.code == code
    assert error.pci == pci
    assert verdict_of(error.code, error.fatal, {}, error.message) == verdict


@pytest.mark.parametrize(
    "line",
    [
        f"{SWITCH}24007, Severity 1 Engine instance 12 Sub-engine instance 00",
        "NVRM: GPU at PCI:0000:48:00: GPU-5fc0bcec-c2e1-38dc-8994-2a9f9f3b709e",
        'audit: name="NVRM: Xid (PCI:0000:b4:00): 79, GPU has fallen off the bus."',
    ],
)
def test_other_lines_are_skipped(line):
    assert parse_kmsg(f"4,1,1,-;{line}\n") == ()


@pytest.mark.parametrize(("first", "since", "times"), [(7, -1, [5, 9]), (0, -1, [9]), (7, 9, [9])])
def test_the_journal_has_the_lines_that_the_ring_buffer_has_overwritten(first, since, times):
    line = f"{GPU}): 48, double bit error"
    journal = "".join(json.dumps({"MESSAGE": line, "_SOURCE_MONOTONIC_TIMESTAMP": time}) + "\n" for time in "59")
    host = FakeHost({KMSG: f"4,{first},9,-;{line}\n"}, programs={"journalctl": lambda _host, _argv: Answer(0, journal)})
    assert [error.time for error in read_errors(host, since)] == times


def closed_host(answer):
    host = FakeHost(programs={"journalctl": lambda _host, _argv: answer})
    host.unreadable.add(KMSG)
    return host


def test_the_journal_stands_in_for_a_closed_device():
    line = "NVRM: Xid (PCI:0000:b4:00): 48, An uncorrectable double bit error"
    entries = [{"MESSAGE": text, "_SOURCE_MONOTONIC_TIMESTAMP": "77"} for text in (line, list(line.encode()), None)]
    host = closed_host(Answer(0, "".join(json.dumps(entry) + "\n" for entry in entries)))
    assert read_errors(host) == parse_kmsg(f"4,1,77,-;{line}\n") * 2
    assert read_errors(closed_host(Answer(1, ""))) == ()


@pytest.mark.parametrize("answer", [Answer(127, "", "not found"), Answer(1, "", "No journal"), Answer(0, "{cut")])
def test_an_unreadable_log_is_not_an_empty_one(answer):
    with pytest.raises(StepFailed, match="journalctl"):
        read_errors(closed_host(answer))

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""GPUs that were set up by hand with NVIDIA's nvidia-smi are adopted as they are."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.gather import choose, propose
from tests.real.nvidia.hosts import RealSmiHost
from tests.unit.gpu.test_gpu_hosts import H100, MIG, SETTINGS, converge


def test_a_power_limit_and_a_layout_are_adopted(branch):
    host = RealSmiHost(branch, [H100, H100])
    for line in ("-i 0 -pl 500", "-i 1 -mig 1", "mig -i 1 -cgi 3g.40gb,3g.40gb -C"):
        assert host.ask(("nvidia-smi", *line.split())).rc == 0
    first, second = ({"pci": card.pci} for card in host.machine.cards)
    expected = [
        (SETTINGS, {"ecc": True, "gpus": [{"select": first, "powerLimitWatts": 500}]}),
        (MIG, {"gpus": [{"select": first, "layout": "off"}, {"select": second, "layout": "3g.40gb:2"}]}),
    ]
    for unit, settings in expected:
        assert choose(unit, host, propose(unit, host, None), None) == (settings, ())
        converge(unit, host, settings)
    assert [call for call in host.calls if call.startswith("nvidia-smi")] == []

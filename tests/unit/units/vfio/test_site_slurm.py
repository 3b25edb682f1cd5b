# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""vfio on a Slurm node whose gres.conf the site wrote."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.vfio.unit import UNIT
from tests.unit.fakes.gres_host import CONF, Node
from tests.unit.fakes.promises import converge_unit
from tests.unit.fakes.vfio_host import VfioHost


def test_a_gpu_of_a_drained_node_moves_only_after_it_has_left_gres_conf(tmp_path):
    host = VfioHost(gpus=2)
    address = next(iter(host.cards))
    settings = {"gpus": [{"select": {"pci": address}}]}
    Node(host, tmp_path, gres="gpu:2", drain=True, reason="passthrough")
    host.put(CONF, "Name=gpu File=/dev/nvidia[0-1]\n")
    assert "list only the other GPUs" in converge_unit(UNIT, host, settings).pending[0].message
    assert host.driver(address) == "nvidia"

    host.put(CONF, "Name=gpu File=/dev/nvidia1\n")
    assert converge_unit(UNIT, host, settings).state == "converged"
    assert host.driver(address) == "vfio-pci"

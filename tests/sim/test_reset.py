# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The reset playbook on simulated hosts. tests/unit/maintenance has its decisions."""

from __future__ import annotations

import pytest

from tests.sim import interrupt, slurm
from tests.sim.driver_rollout import MACHINE
from tests.sim.few_hosts import build
from tests.sim.marks import in_namespace

pytestmark = [pytest.mark.newest_core, in_namespace]


def test_a_gpu_with_an_xid_is_reset_once_its_slurm_node_is_empty(tmp_path):
    names = ("sick", "well")
    hosts = build(tmp_path, dict.fromkeys(names), dict.fromkeys(names, MACHINE))
    host, at_reset = hosts.host("sick"), []
    slurm.install(host.tree, "sick", jobs={"7": 4})
    with host.gpus() as gpus:
        address = gpus.cards[0].pci[4:-2].lower()
    host.write("/dev/kmsg", f"4,1,1,-;NVRM: Xid (PCI:{address}): 95, pid=1, name=python, Uncontained\n")

    with interrupt.before("Resetting GPU", lambda: at_reset.append(slurm.node(host.tree))) as environment:
        played = hosts.play("reset", as_json=True, variables=environment)

    assert played.rc == 0, played.out + played.err
    assert played.events()["custom"]["_run"]["bcd_reset"]["reset"] == ["sick-01"]
    assert [(node["drain"], node["jobs"]) for node in (*at_reset, slurm.node(host.tree))] == [(True, {}), (False, {})]
    resets = [
        [call for call in hosts.host(name).calls("nvidia-smi") if {"-r", "--gpu-reset"} & {*call}] for name in names
    ]
    assert list(map(len, resets)) == [1, 0]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The health playbook and gpu_reset on a simulated host: a GPU falls sick, gets no hold, and recovers."""

from __future__ import annotations

import pytest

from tests.sim import controller, fleet, slurm
from tests.sim.host import SimulatedHost
from tests.sim.tree import PROFILES

RECOVER = """\
- hosts: all
  gather_facts: false
  tasks:
    - name: Configure
      bettercompute.bcd.host_config:
        health: {verdicts: {xid-31: reset}}
    - name: Check
      bettercompute.bcd.gpu_health:
      register: health
    - name: Hold
      bettercompute.bcd.cdi_holds:
        assignments:
          - {allocation_id: a1, binding: BINDING_HOLD, devices: [{id: "{{ health.findings[0].uuid }}"}]}
        fail_on: never
    - name: Reset
      bettercompute.bcd.gpu_reset:
        gpus: "{{ health.findings | selectattr('verdict', 'eq', 'reset') | map(attribute='pci') | unique }}"
"""


@pytest.mark.newest_core
def test_a_sick_gpu_fails_the_playbook_until_it_is_reset_or_cleared(tmp_path):
    scratch = str(tmp_path / "fleet")
    inventory = fleet.make(scratch, [fleet.Hosts("gpu", PROFILES["h100"])])
    host = SimulatedHost(f"{scratch}/trees/gpu-01")
    with host.gpus() as gpus:
        first, second = gpus.cards
        first.persistence, first.power = True, 400.0
    lines = [
        f"4,{number},{number},-;NVRM: Xid (PCI:{card.pci[4:-2].lower()}): {number}, pid=1, name=python, Error\n"
        for card, number in ((first, 31), (second, 79))
    ]
    host.write("/dev/kmsg", "".join(lines))

    def play(playbook, *arguments):
        played = controller.playbook(scratch, inventory, playbook, *arguments, as_json=True)
        return played.rc, {task["task"]: task["result"] for task in played.events()["tasks"]}

    rc, results = play("bettercompute.bcd.health")
    assert rc == 2
    assert results["Summarize all hosts"]["msg"] == ["gpu-01: sick (reboot)"]
    assert "reboot the node" in results["Fail hosts that are sick or could not be checked"]["msg"]

    rc, results = play("bettercompute.bcd.health", "-e", f"bcd_health_clear={second.pci}")
    assert rc == 0
    assert results["Check the GPUs"]["changed"] is True
    assert results["Show the findings"]["msg"][0] == "healthy"

    (tmp_path / "recover.yml").write_text(RECOVER)
    rc, results = play(str(tmp_path / "recover.yml"))
    assert rc == 0, results
    assert [failure["reason"] for failure in results["Hold"]["failures"]] == ["device-unhealthy"]
    assert results["Reset"]["reset"] == [first.uuid]
    assert results["Reset"]["health"]["findings"] == []
    with host.gpus() as gpus:
        assert gpus.cards[0].power == 400


def test_the_playbook_cordons_only_a_part_of_a_pool(tmp_path):
    """Each host is a Slurm cluster of its own, so only the inventory shows the pool."""
    scratch = str(tmp_path / "fleet")
    inventory = fleet.make(scratch, [fleet.Hosts("gpu", PROFILES["h100"], 3)])
    hosts = [SimulatedHost(f"{scratch}/trees/gpu-0{number}") for number in (1, 2, 3)]
    for host in hosts:
        slurm.install(host.tree, "node")
        host.write("/etc/bcd/config.toml", "[health]\ncordon = true\n")
        with host.gpus() as gpus:
            host.write("/dev/kmsg", f"4,1,1,-;NVRM: Xid (PCI:{gpus.cards[0].pci[4:-2].lower()}): 48, pid=1, Error\n")
    played = controller.playbook(scratch, inventory, "bettercompute.bcd.health", as_json=True)
    results = {task["task"]: task["result"] for task in played.events()["tasks"]}
    assert results["Summarize all hosts"]["msg"] == [
        "gpu-01: sick (reset)",
        "gpu-02: sick (reset), left in service",
        "gpu-03: sick (reset), left in service",
    ]
    assert [slurm.node(host.tree)["drain"] for host in hosts] == [True, False, False]

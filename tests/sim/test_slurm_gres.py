# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The module slurm_gres on a simulated node. tests/real/slurm has the real Slurm."""

from __future__ import annotations

import time

import pytest
import yaml

from tests import manual
from tests.sim import controller, fleet, slurm
from tests.sim.host import SimulatedHost
from tests.sim.tree import PROFILES

PLAYBOOK = """
- hosts: all
  gather_facts: false
  tasks:
    - bettercompute.bcd.slurm_gres:
      check_mode: true
    - bettercompute.bcd.slurm_gres: {exclude: [{index: 0}], types: {NVIDIA H100 80GB HBM3: h100, 3g.40gb: half}}
    - bettercompute.bcd.mig_layout: {layout: "3g.40gb:2"}
"""


@pytest.mark.matrix
@pytest.mark.newest_core
def test_the_file_is_written_and_follows_the_layout(tmp_path):
    inventory = fleet.make(str(tmp_path), [fleet.Hosts("node", PROFILES["worker-h100"])])
    host = SimulatedHost(str(tmp_path / "trees" / "node-01"))
    host.write("/etc/systemd/system/slurmd.service", "[Service]\nExecStart=/usr/sbin/slurmd\n")
    (tmp_path / "play.yml").write_text(PLAYBOOK, encoding="utf-8")

    played = controller.playbook(str(tmp_path), inventory, str(tmp_path / "play.yml"), as_json=True)

    assert played.rc == 0, played.out + played.err
    results = [task["result"] for task in played.events()["tasks"]]
    assert [(result["changed"], result["gres"]) for result in results[:2]] == [
        (True, "gpu:h100_80gb_hbm3:2"),
        (True, "gpu:h100:1"),
    ]
    assert host.read("/etc/slurm/gres.conf").count("Type=half MultipleFiles=/dev/nvidia1,") == 2


def test_the_guides_steps_give_slurm_its_gpus(tmp_path):
    section = "workloads: Give GPUs to Slurm"
    inventory = fleet.make(str(tmp_path), [fleet.Hosts("gpu", PROFILES["worker-h100"])])
    host = SimulatedHost(str(tmp_path / "trees" / "gpu-01"))
    slurm.install(host.tree, "gpu-01", started=int(time.time()) + 3600)  # the stand-in does not see slurmd start
    host.write("/etc/systemd/system/slurmd.service", "[Service]\nExecStart=/usr/sbin/slurmd\n")
    host.write("/etc/slurm/slurm.conf", "NodeName=gpu-01 CPUs=64\n")
    [tasks] = manual.texts(section, "yaml")
    play = {"hosts": "all", "gather_facts": False, "tasks": yaml.safe_load(tasks)}
    (tmp_path / "play.yml").write_text(yaml.safe_dump([play]), encoding="utf-8")

    def run_task():
        played = controller.playbook(str(tmp_path), inventory, str(tmp_path / "play.yml"), as_json=True)
        assert played.rc == 0, played.out + played.err
        return played.events()["tasks"][0]["result"]

    [wait] = run_task()["pending"]
    assert "Set Gres=gpu:h100_80gb_hbm3:1 " in wait["message"]
    assert "Set TaskProlog=/etc/slurm/bcd-task-prolog " in wait["message"]
    assert slurm.node(host.tree)["drain"]

    host.write("/etc/slurm/slurm.conf", manual.texts(section, "conf")[0])
    slurm.change(host.tree, gres="gpu:h100_80gb_hbm3:1")
    assert run_task()["state"] == "converged"
    assert not slurm.node(host.tree)["drain"]

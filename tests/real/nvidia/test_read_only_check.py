# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`make check-gpu`, on a simulated host with the real nvidia-smi over the mock driver."""

from __future__ import annotations

import json
import shutil
from contextlib import contextmanager

import pytest

from tests.hardware import comparisons, read_only
from tests.real.nvidia import cuda_library
from tests.real.nvidia.programs import nvidia_smi
from tests.sim import controller, gpu
from tests.sim.few_hosts import build
from tests.sim.tree import PROFILES


class SimulatedMachine(read_only.Machine):
    def __init__(self, folder):
        super().__init__(folder)
        self.fleet = build(folder, {"gpu": None}, {"gpu": PROFILES["rtx"]})
        self.host = self.fleet.host("gpu")
        shutil.copytree(nvidia_smi(550), self.host.tree + gpu.REAL_SMI)
        self.host.write(gpu.REAL_CUDA, "")
        shutil.copy(cuda_library.build() / "libcuda.so.1", f"{self.host.tree}{gpu.LIBRARY}/libcuda.so.1")

    def play(self, playbook, *arguments):
        played = controller.playbook(str(self.folder), self.fleet.inventory, playbook, *arguments)
        return played.rc, played.out + played.err

    def smi(self, *arguments):
        return self.host.run("nvidia-smi", *arguments).stdout

    @contextmanager
    def computing(self, uuid):
        machine = gpu.gpus(self.host.tree)
        machine.occupy([card.uuid for card in machine.cards].index(uuid), 4242)
        gpu.save(self.host.tree, machine)
        yield 4242


@pytest.mark.matrix
def test_the_check_passes_changes_nothing_and_notices_a_wrong_answer(tmp_path):
    machine = SimulatedMachine(tmp_path)
    machine.host.forget_calls()

    has_passed = read_only.check(machine)

    table = (tmp_path / "results.txt").read_text()
    assert has_passed, table
    assert table.count(" agrees\n") == 12
    assert machine.host.changes() == []
    assert not (tmp_path / "trees/gpu-01/var/lib/bcd-hostconfig").exists()
    idle = json.loads((tmp_path / "idle/modules.json").read_text())
    gpus = read_only.read_gpus(machine)
    differing = [it.subject for it in comparisons.compare(idle, gpus, [(gpus[0]["uuid"], "7")]) if it[1] != it[2]]
    assert differing == ["the processes that compute", "the whole GPUs that are free, and pass the CUDA test"]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The MIG gate holds a layout change back under every strategy."""

from __future__ import annotations

import json
import shlex
import sys

import pytest

from tests.gpu.model import Process
from tests.real import install
from tests.sim import controller, fleet
from tests.sim.host import SimulatedHost
from tests.sim.tree import PROFILES

PACKAGES = ("mitogen==0.3.54", "ansible-core==2.22.1")
HOST = "gpu-01"
FLEET = {
    "version": 1,
    "profiles": [{"name": "gpus", "hostConfig": {"mig-layout": {"from": "pool"}}}],
    "pools": [
        {
            "name": "gpus",
            "site": "fra",
            "class": "host",
            "profile": "gpus",
            "hosts": {HOST: {}},
            "policy": {"migLayout": "3g.40gb:2"},
        }
    ],
}
# Drop ssh's options and run the command inside the simulated host.
SSH = """#!/bin/sh
while [ "$1" != {host} ]; do shift || exit 255; done
shift
exec {shell} "$*"
"""


@pytest.fixture(scope="module")
def venv():
    def build(folder):
        install.run(sys.executable, "-m", "venv", folder)
        install.run(folder / "bin/python", "-m", "pip", "install", "--quiet", *PACKAGES)

    return install.cached("mitogen", (PACKAGES, sys.version), build)


def converge(tmp_path, venv, strategy, *words):
    """Run the converge playbook and return the result of its first task."""
    [plugins] = venv.glob("lib/*/site-packages/ansible_mitogen/plugins/strategy")
    variables = {"ANSIBLE_STRATEGY": strategy, "ANSIBLE_STRATEGY_PLUGINS": str(plugins)}
    # Ansible deprecates every strategy plugin but its own.
    variables["ANSIBLE_DEPRECATION_WARNINGS"] = str(not strategy.startswith("mitogen"))
    played = controller.playbook(
        str(tmp_path),
        str(tmp_path / "sim/inventory.yml"),
        "bettercompute.bcd.converge",
        *("--inventory", "fleet.json", *words),
        python=str(venv / "bin/python"),
        as_json=True,
        variables=variables,
    )
    assert played.rc == 0, played.out + played.err
    [result] = [task["result"] for task in played.events()["tasks"] if task["action"].endswith("_converge")]
    return result


def instance_counts(host):
    with host.gpus() as gpus:
        return [len(gpus.instances(index)) for index in range(len(gpus.cards))]


@pytest.mark.matrix
@pytest.mark.parametrize("strategy", ["mitogen_linear", "free"])
def test_a_busy_gpu_holds_the_layout_back_until_it_is_free(tmp_path, venv, strategy):
    ssh = tmp_path / "ssh"
    connection = {"ansible_connection": "ssh", "ansible_ssh_executable": str(ssh)}
    connection["ansible_python_interpreter"] = "/.sim/venv/bin/python"
    fleet.make(str(tmp_path / "sim"), [fleet.Hosts("gpu", PROFILES["h100"])], hostvars={HOST: connection})
    host = SimulatedHost(str(tmp_path / "sim/trees" / HOST))
    ssh.write_text(SSH.format(host=HOST, shell=shlex.join(host.entry("/bin/sh", "-c"))))
    ssh.chmod(0o755)
    (tmp_path / "fleet.json").write_text(json.dumps(FLEET))
    with host.gpus() as gpus:
        gpus.cards[0].processes.append(Process(4242, "train"))

    held_back = converge(tmp_path, venv, strategy, "-e", "bcd_converge_fail_on=failed")
    assert instance_counts(host) == [0, 0]
    assert "is waiting for GPU 0 (process 4242 (train))" in held_back["ansible_facts"]["bcd_layout_waits"]

    with host.gpus() as gpus:
        gpus.cards[0].processes.clear()
    applied = converge(tmp_path, venv, strategy)
    assert instance_counts(host) == [2, 2]
    assert applied["ansible_facts"]["bcd_layout_waits"] == ""

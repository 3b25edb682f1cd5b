# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Maintenance reaches the right hosts and keeps its lease, over a real sshd with OpenSSH and with paramiko."""

from __future__ import annotations

import json
import sys
from typing import NamedTuple

import pytest

from tests.real import install
from tests.real.ansible import sshd
from tests.real.container import wait_until
from tests.sim import interrupt, slurm
from tests.sim.driver_rollout import stats
from tests.sim.few_hosts import SYSCTL, build

PACKAGES = ("mitogen==0.3.54", "paramiko==4.0.0", "ansible-core==2.19.14")  # 2.22 has no paramiko plugin
LEASE = "/run/bcd-hostconfig/lease.json"
NAMES = ("one", "two", "three")


class Transport(NamedTuple):
    connection: str
    strategy: str


PARAMIKO = pytest.param(Transport("paramiko_ssh", "linear"), id="paramiko")
MITOGEN = pytest.param(Transport("ssh", "mitogen_linear"), id="mitogen", marks=pytest.mark.matrix)


@pytest.fixture(scope="module")
def venv():
    def make(folder):
        install.run(sys.executable, "-m", "venv", folder)
        install.run(folder / "bin/python", "-m", "pip", "install", "--quiet", *PACKAGES)

    return install.cached("paramiko", (PACKAGES, sys.version), make)


def roll_out(fleet, venv, transport, hosts, *arguments, **environment):
    [plugins] = venv.glob("lib/*/site-packages/ansible_mitogen/plugins/strategy")
    environment.update(
        ANSIBLE_STRATEGY=transport.strategy, ANSIBLE_STRATEGY_PLUGINS=str(plugins), ANSIBLE_DEPRECATION_WARNINGS="false"
    )
    variables = {**sshd.serve(fleet.scratch / "sshd", hosts), "ansible_connection": transport.connection}
    words = ("-e", json.dumps(variables), *arguments)
    return fleet.play("rollout", *words, python=str(venv / "bin/python"), as_json=True, variables=environment)


@pytest.mark.parametrize("transport", [PARAMIKO, MITOGEN])
@pytest.mark.parametrize("differs", ["name", pytest.param("port", marks=pytest.mark.matrix)])
def test_each_host_outside_the_run_is_probed_itself(tmp_path, venv, transport, differs):
    if differs == "name":
        variables = {name: {"ansible_host": "{{ inventory_hostname }}.invalid"} for name in NAMES}
        addresses = [f"{name}-01.invalid:22" for name in NAMES]
    else:
        variables = {name: {"ansible_host": "nat.invalid", "ansible_port": n} for n, name in enumerate(NAMES, 1)}
        addresses = [f"nat.invalid:{it['ansible_port']}" for it in variables.values()]
    fleet = build(tmp_path, dict.fromkeys(NAMES, SYSCTL), variables=variables)
    slurm.install(fleet.host("three").tree, "three-01", up=False)
    hosts = dict(zip(addresses, map(fleet.host, NAMES)))
    end = stats(roll_out(fleet, venv, transport, hosts, "--check", "--limit", "one-01"))
    assert end["waves"] == []
    assert end["failed"] == {}
    assert "used up by three-01 (its Slurm node cannot be queried)." in end["left_out"]["one-01"]


@pytest.mark.matrix
@pytest.mark.parametrize("transport", [PARAMIKO, MITOGEN])
def test_the_lease_is_renewed_during_the_run_and_released_after_it(tmp_path, venv, transport):
    fleet = build(tmp_path, {"one": SYSCTL})
    host = fleet.host("one")

    def wait_for_renewal():
        taken = host.read(LEASE)
        assert taken
        wait_until(lambda: host.read(LEASE) not in (taken, None), "the lease's renewal")

    with interrupt.before("Report the results", wait_for_renewal) as environment:
        played = roll_out(fleet, venv, transport, {"one-01:22": host}, **environment)
        assert played.rc == 0
        assert stats(played)["changed"] == ["one-01"]
    assert host.read(LEASE) is None

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Maintenance reaches the right hosts and keeps its lease, over a real sshd with OpenSSH and with paramiko."""

from __future__ import annotations

import json
import shlex
import socket
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.real import install
from tests.real.ansible import sshd
from tests.real.container import wait_until
from tests.sim import interrupt, slurm
from tests.sim.driver_rollout import stats
from tests.sim.few_hosts import SYSCTL, build
from tests.tools import pythons
from tests.tools.paths import TOP

PACKAGES = ("mitogen==0.3.54", "paramiko==5.1.0", "ansible-core==2.19.15")  # 2.22 has no paramiko plugin
LEASE = "/run/bcd-hostconfig/lease.json"
NAMES = ("one", "two", "three")


class Transport(NamedTuple):
    connection: str
    strategy: str


PARAMIKO = pytest.param(Transport("paramiko_ssh", "linear"), id="paramiko")
MITOGEN = pytest.param(Transport("ssh", "mitogen_linear"), id="mitogen")
NEWEST_CORE = pytest.param(sys.executable, id="newest")
OLDEST_CORE = pytest.param(str(TOP / ".build/old-core/bin/python"), id="oldest")


@pytest.fixture(scope="module")
def venv():
    python = pythons.first(pythons.OLDEST_CORE)  # 2.19 does not support the default one

    def make(folder):
        install.run(python, "-m", "venv", folder)
        install.run(folder / "bin/python", "-m", "pip", "install", "--quiet", *PACKAGES)

    return install.cached("paramiko", (PACKAGES, python), make)


def roll_out(fleet, venv, transport, hosts, *arguments, **environment):
    [plugins] = venv.glob("lib/*/site-packages/ansible_mitogen/plugins/strategy")
    environment.update(
        ANSIBLE_STRATEGY=transport.strategy, ANSIBLE_STRATEGY_PLUGINS=str(plugins), ANSIBLE_DEPRECATION_WARNINGS="false"
    )
    python = str(venv / "bin/python")
    variables = {**sshd.serve(fleet.scratch / "sshd", hosts, python), "ansible_connection": transport.connection}
    words = ("-e", json.dumps(variables), *arguments)
    return fleet.play("rollout", *words, python=python, as_json=True, variables=environment)


@pytest.mark.matrix
@pytest.mark.parametrize("transport", [PARAMIKO, MITOGEN])
@pytest.mark.parametrize("differs", ["name", "port"])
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


@pytest.fixture
def closed_port():
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield reserved.getsockname()[1]


@pytest.mark.matrix
@pytest.mark.parametrize("python", [NEWEST_CORE, OLDEST_CORE])
def test_a_dead_host_does_not_inherit_the_connection_of_the_host_before_it(tmp_path, closed_port, python):
    """The loop probes head, dead, simulated and live in this order. Only head and simulated name their connection."""
    fleet = build(tmp_path, dict.fromkeys(("one", "head", "simulated", "live"), SYSCTL))
    slurm.install(fleet.host("live").tree, "live-01", up=False)
    served = {"one-01:22": fleet.host("one"), "live-01:2222": fleet.host("live")}
    over_ssh = sshd.serve(tmp_path / "sshd", served, python)
    hosts = {
        "one-01": {**over_ssh, "bcd_converge_units": SYSCTL},
        "head-01": {"ansible_connection": "local"},
        "dead-01": {"ansible_host": "127.0.0.1", "ansible_port": closed_port},
        "simulated-01": {"ansible_connection": "sim", "sim_tree": fleet.host("simulated").tree},
        "live-01": {**over_ssh, "ansible_port": 2222},
    }
    shared = {"ansible_python_interpreter": "/.sim/venv/bin/python", "ansible_shell_executable": "/bin/sh"}
    hosts["simulated-01"]["ansible_python_interpreter"] = python
    Path(fleet.inventory).write_text(json.dumps({"all": {"hosts": hosts, "vars": shared}}))
    # Every local connection runs in this shell, and so reaches the simulated head instead of this machine.
    shell = tmp_path / "shell"
    enter_head = shlex.join(fleet.host("head").entry("/bin/sh"))
    shell.write_text(f'#!/bin/sh\ncase "$2" in *trees/simulated*) exec /bin/sh "$@";; esac\nexec {enter_head} "$@"\n')
    shell.chmod(0o755)

    arguments = ("--check", "--limit", "one-01", "-e", "bcd_rollout_max_unavailable=2")
    played = fleet.play(
        "rollout", *arguments, python=python, as_json=True, variables={"ANSIBLE_EXECUTABLE": str(shell)}
    )

    assert played.rc == 0, played.out + played.err
    assert stats(played)["waves"] == []
    reason = stats(played)["left_out"]["one-01"]
    assert "dead-01 (" in reason
    assert "live-01 (its Slurm node cannot be queried)" in reason
    assert "head-01" not in reason
    assert "simulated-01" not in reason

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ordinary plays that set no option share a worker with its inventory, and none undoes another.

The collection comes from its tarball. One host is converged as root, one through the helper, and on one the agent runs
after every task.
"""

from __future__ import annotations

import json
from typing import NamedTuple

import pytest
import yaml

from tests.cluster.control_plane import Cluster
from tests.sim import controller, fleet, helper_socket
from tests.sim.host import SimulatedHost
from tests.sim.marks import with_accounts
from tests.sim.tree import PROFILES
from tests.tarball import install_tarball

pytestmark = [with_accounts, pytest.mark.newest_core, pytest.mark.matrix]

KINDS = ("root", "helper", "agent")
GPU0, GPU1 = "GPU-00000000-0000-4000-8000-000000000000", "GPU-00000001-0000-4000-8000-000000000001"
PLAYS = """
- hosts: all
  vars:
    bcd_converge_units:
      cpu: {governor: performance}
  roles: [bettercompute.bcd.bcd_converge]

- hosts: all
  tasks:
    - bettercompute.bcd.sysctl: {values: {vm.swappiness: 10}}
    - bettercompute.bcd.sysctl: {values: {vm.max_map_count: 1048576}}
    - bettercompute.bcd.gpu_settings: {power_limit_watts: 400}
    - bettercompute.bcd.gpu_settings: {ecc: true}
    - bettercompute.bcd.cdi_holds:
        assignments: [{allocation_id: job_42, binding: BINDING_HOLD, devices: [{id: "0"}]}]
"""
INSTALL_AGENT = {
    "hosts": "agent",
    "gather_facts": False,
    "vars": {"bcd_program_python": "/.sim/venv/bin/python"},
    "roles": ["bettercompute.bcd.bcd_agent"],
}
RUN_AGENT = {
    "ansible.builtin.command": "/usr/local/sbin/bcd agent",
    "when": "'agent' in group_names",
    "register": "agent",
    "changed_when": "agent.stdout_lines != ['host CONVERGED', 'devices CONVERGED']",
}


class Outcome(NamedTuple):
    """What the runs have left. `second` has the recap of the runs after the reboot, by host."""

    rebooted: dict[str, dict]
    at_last: dict[str, dict]
    second: dict[str, dict]
    nodes: set[str]


def plays_with_agent():
    role, tasks = yaml.safe_load(PLAYS)
    role["tasks"] = [RUN_AGENT]
    tasks["tasks"] = [step for task in tasks["tasks"] for step in (task, RUN_AGENT)]
    return [{**play, "gather_facts": False} for play in (role, tasks)]


def inventory_variables(cluster):
    return {
        "bcd_converge_units": {
            "container-toolkit": {},
            "k8s-join": {"apiServer": cluster.url, "caCertSha256": cluster.pin},
        },
        "bcd_converge_join_token": cluster.token(),
        "bcd_devices_assignments": [{"allocation_id": "server", "binding": "BINDING_HOLD", "devices": [{"id": "1"}]}],
    }


def observe(host):
    """Return what the plays and the inventory have asked for, as the host's own files and tools show it."""
    query = ("nvidia-smi", "--query-gpu=power.limit,ecc.mode.current", "--format=csv,noheader,nounits")
    specs = {name: json.loads(host.read(f"/etc/cdi/bcd-{name}.json") or "{}") for name in ("server", "job_42")}
    return {
        "governor": host.read("/sys/devices/system/cpu/cpu1/cpufreq/scaling_governor"),
        "sysctls": [host.read(f"/proc/sys/vm/{key}") for key in ("swappiness", "max_map_count")],
        "gpus": host.run(*query).stdout.splitlines(),
        "holds": {name: [device["name"] for device in spec.get("devices", ())] for name, spec in specs.items()},
        "env files": [name for name in specs if host.read(f"/run/bcd/allocations/{name}.env")],
        "kubelet": host.run("systemctl", "is-active", "kubelet").stdout,
    }


@pytest.fixture(scope="module")
def outcome(tmp_path_factory):
    folder = tmp_path_factory.mktemp("two-writers")
    installed = install_tarball(folder / "installed")
    site = [{"import_playbook": "bettercompute.bcd.converge"}, *plays_with_agent()]
    for name, plays in {"first.yml": [INSTALL_AGENT, *site], "second.yml": site}.items():
        (folder / name).write_text(json.dumps(plays))

    with Cluster(version="1.36.2") as cluster:
        hostvars = {f"{kind}-01": inventory_variables(cluster) for kind in KINDS}
        hostvars["helper-01"]["sim_account"] = helper_socket.MEMBER
        kinds = [fleet.Hosts(kind, PROFILES["worker-h100"]) for kind in KINDS]
        inventory = fleet.make(str(folder), kinds, hostvars=hostvars)
        hosts = {kind: SimulatedHost(str(folder / f"trees/{kind}-01")) for kind in KINDS}
        for host in hosts.values():
            host.write(helper_socket.CONFIG, f'[kubernetes]\nallowed_clusters = "{cluster.url}#sha256:{cluster.pin}"\n')

        def play(playbook):
            with hosts["helper"].helper():
                played = controller.playbook(str(folder), inventory, playbook, as_json=True, variables=installed)
            events = played.events()
            assert [task["result"].get("msg") for task in events["tasks"] if task["status"] == "failed"] == []
            assert played.rc == 0, played.err
            return events["stats"]

        play("first.yml")
        for host in hosts.values():
            host.reboot()
        rebooted = {kind: observe(host) for kind, host in hosts.items()}
        second = play("second.yml")
        return Outcome(rebooted, {kind: observe(host) for kind, host in hosts.items()}, second, set(cluster.nodes))


@pytest.mark.parametrize("kind", KINDS)
def test_everything_that_any_writer_set_is_in_effect_after_a_reboot(outcome, kind):
    assert outcome.rebooted[kind] == {
        "governor": "performance\n",
        "sysctls": ["10\n", "1048576\n"],
        "gpus": ["400.00, Enabled"] * 2,
        "holds": {"server": [GPU1], "job_42": [GPU0]},
        "env files": ["server", "job_42"],
        "kubelet": "active\n",
    }
    assert f"{kind}-01" in outcome.nodes


@pytest.mark.parametrize("kind", KINDS)
def test_a_second_run_of_each_writer_changes_nothing(outcome, kind):
    assert outcome.second[f"{kind}-01"]["changed"] == 0
    assert outcome.at_last[kind] == outcome.rebooted[kind]

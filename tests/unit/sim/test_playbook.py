# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The real ansible-playbook works on simulated hosts and changes nothing outside their trees."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.sim import controller, fleet, mode, no_namespaces
from tests.sim.host import SimulatedHost
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES

from .conftest import fingerprint

pytestmark = pytest.mark.slow

MODULES = """
- hosts: all
  gather_facts: true
  become: true
  tasks:
    - {name: login, command: id -u, become: false}
    - {name: become, command: id -u}
    - name: facts
      debug:
        msg: "{{ ['hostname', 'distribution', 'kernel', 'service_mgr'] | map('extract', ansible_facts) | join(' ') }}"
    - {name: copy, copy: {content: "hello", dest: /etc/marker-of-sim, mode: "0600"}}
    - {name: file, file: {path: /srv/made, state: directory}}
    - {name: template, template: {src: one.j2, dest: /etc/one}}
    - {name: command, command: cat /etc/marker-of-sim /etc/one /proc/cmdline}
    - {name: slurp, slurp: {src: /proc/sys/vm/swappiness}}
    - {name: raw, raw: "cat /proc/sys/kernel/random/boot_id"}
    - {name: reboot, reboot: {reboot_timeout: 300}}
    - {name: again, raw: "cat /proc/sys/kernel/random/boot_id"}
    - {name: fetch, fetch: {src: /etc/os-release, dest: "{{ playbook_dir }}/fetched/"}}
"""
UNIT = """
- hosts: all
  gather_facts: false
  tasks:
    - name: unit
      bettercompute.bcd.kernel_modules: {load: [tun, vhost_net], options: {vhost_net: experimental_zcopytx=1}}
"""
AFTER_UNIT = """
    - {name: plan, bettercompute.bcd.host_plan: {units: {kernel-modules: {load: [veth]}}}}
    - {name: plan with become, become: true, bettercompute.bcd.host_plan: {units: {kernel-modules: {load: [veth]}}}}
    - name: unit with become
      become: true
      bettercompute.bcd.kernel_modules: {load: [tun, vhost_net], options: {vhost_net: experimental_zcopytx=1}}
"""
ESCAPES = """
- hosts: all
  gather_facts: false
  ignore_errors: true
  tasks:
    - {name: command, command: "touch MARK"}
    - {name: raw, raw: "touch MARK"}
    - {name: raw plumbing, raw: "echo ~ && sleep 0; touch MARK"}
    - {name: copy, copy: {content: x, dest: MARK}}
    - {name: script, script: script.sh}
"""


def play(scratch: Path, inventory: str, text: str, **more: Any) -> tuple[controller.Played, dict[str, Any]]:
    """Run a playbook; what was played and the result of each task by name."""
    (scratch / "play.yml").write_text(text, encoding="utf-8")
    played = controller.playbook(str(scratch), inventory, "play.yml", as_json=True, **more)
    assert "{" in played.out, played.out + played.err
    return played, {task["task"]: task for task in played.events()["tasks"]}


def one_host(scratch: Path, profile: str = "debian", **variables: Any) -> tuple[str, SimulatedHost]:
    kinds = [fleet.Hosts("node", PROFILES[profile])]
    inventory = fleet.make(str(scratch / "fleet"), kinds, sys.executable, {"node-01": variables})
    return inventory, SimulatedHost(str(scratch / "fleet" / "trees" / "node-01"))


@in_namespace
def test_builtin_modules_work_and_stay_inside_the_tree(tmp_path: Path) -> None:
    """Without pipelining, which the other playbook tests use."""
    inventory, host = one_host(tmp_path, "rocky", sim_user="admin")
    (tmp_path / "one.j2").write_text("{{ inventory_hostname }}\n", encoding="utf-8")
    before = fingerprint("/etc")
    played, tasks = play(tmp_path, inventory, MODULES, variables={"ANSIBLE_PIPELINING": "0"})
    assert played.rc == 0, played.out + played.err
    assert [tasks[name]["result"]["stdout"] for name in ("login", "become")] == ["1000", "0"]
    assert tasks["facts"]["result"]["msg"] == "node-01 Rocky 5.14.0-427.13.1.el9_4.x86_64 systemd"
    assert tasks["command"]["result"]["stdout"].startswith("hellonode-01\nBOOT_IMAGE=")
    assert tasks["reboot"]["result"]["rebooted"] is True
    assert tasks["raw"]["result"]["stdout"] != tasks["again"]["result"]["stdout"]
    assert (
        (tmp_path / "fetched" / "node-01" / "etc" / "os-release").read_text(encoding="utf-8").startswith('NAME="Rocky')
    )
    assert host.read("/etc/marker-of-sim") == "hello"
    assert fingerprint("/etc") == before
    assert not Path("/srv/made").exists()


def oldest_python() -> str:
    """The oldest Python for hosts that is at hand."""
    for minor in range(9, sys.version_info.minor):
        if path := shutil.which(f"python3.{minor}"):
            done = subprocess.run([path, "-c", "import sys; print(sys.executable)"], check=False, capture_output=True)
            if done.returncode == 0:
                return done.stdout.decode().strip()
    return sys.executable


@pytest.fixture(scope="module")
def first_run(tmp_path_factory):
    """The hosts and their tasks, by group, after one run of a unit. One host kills the module and one is down."""
    scratch, groups = tmp_path_factory.mktemp("unit"), ("plain", "oldest", "killed", "down")
    kinds = [fleet.Hosts(group, PROFILES["debian"]) for group in groups]
    variables = {"oldest-01": {"ansible_python_interpreter": oldest_python()}}
    inventory = fleet.make(str(scratch / "fleet"), kinds, sys.executable, variables)
    hosts = {group: SimulatedHost(str(scratch / "fleet" / "trees" / f"{group}-01")) for group in groups}
    hosts["killed"].fault({"path": "modprobe -- tun", "do": "kill", "when": "after"})
    hosts["down"].change(misboot="never-back")
    hosts["down"].reboot()
    played, _last = play(scratch, inventory, UNIT)
    return hosts, {task["host"].removesuffix("-01"): task for task in played.events()["tasks"]}


@pytest.mark.matrix
@pytest.mark.parametrize("group", ["plain", "oldest"])
def test_the_collections_modules_run_on_the_simulated_kernel(first_run, group: str) -> None:
    host, task = (by_group[group] for by_group in first_run)
    assert task["result"]["changed"] is True
    assert task["result"]["state"] == "converged"
    assert host.read("/sys/module/vhost_net/parameters/experimental_zcopytx") == "1\n"
    loads = [call for call in host.calls("modprobe") if "--dry-run" not in call]
    assert loads == [["modprobe", "--", "tun"], ["modprobe", "--", "vhost_net"]]
    assert "run modprobe -- tun" in host.changes()


@pytest.mark.matrix
def test_a_module_killed_at_a_change_fails(first_run) -> None:
    host, task = (by_group["killed"] for by_group in first_run)
    assert task["status"] == "failed"
    assert host.read("/sys/module/tun/refcnt") == "0\n"  # it had been done
    assert host.read("/sys/module/vhost_net/refcnt") is None


@pytest.mark.matrix
def test_a_host_that_is_down_is_unreachable(first_run) -> None:
    _hosts, tasks = first_run
    assert tasks["down"]["status"] == "unreachable"


@pytest.mark.matrix
def test_without_namespaces_only_the_collections_modules_run(tmp_path: Path) -> None:
    inventory, host = one_host(tmp_path)
    mark = tmp_path / "mark"
    (tmp_path / "script.sh").write_text(f"#!/bin/sh\ntouch {mark}\n", encoding="ascii")
    before = fingerprint("/etc")
    text = UNIT + AFTER_UNIT + ESCAPES.replace("MARK", str(mark))
    played, tasks = play(tmp_path, inventory, text, within=no_namespaces.prefix())
    assert played.rc == 0, played.out + played.err
    for how in ("", " with become"):
        assert tasks.pop(f"unit{how}")["result"]["state"] == "converged"
        assert tasks.pop(f"plan{how}")["result"]["todo"] == ["kernel-modules"]
    assert host.read("/sys/module/tun/refcnt") == "1\n"  # vhost_net uses it
    assert host.read("/etc/modules-load.d/bcd.conf") is not None
    assert {name: task["status"] for name, task in tasks.items()} == dict.fromkeys(tasks, "ignored")
    assert len(tasks) == 5
    assert "no namespace can be made here" in json.dumps(tasks["command"]["result"])
    assert not mark.exists()
    assert not Path(host.tree + str(mark)).exists()
    assert fingerprint("/etc") == before


@in_namespace
def test_the_isolation_mode_is_reported() -> None:
    assert mode.sentence() == "simulated hosts run in mount namespaces of their own"


def test_a_fleet_has_its_own_names_and_groups(tmp_path: Path) -> None:
    out = tmp_path / "fleet"
    command = [sys.executable, "-m", "tests.sim.fleet", str(out), "--hosts", "sand-box=debian:3", "--hosts", "el=rocky"]
    done = subprocess.run(command, check=False, capture_output=True, text=True, cwd=controller.CHECKOUT)
    assert done.stdout == f"{out}/inventory.yml\n", done.stderr
    groups = json.loads((out / "inventory.yml").read_text(encoding="utf-8"))["all"]["children"]
    assert sorted(groups["sand_box"]["hosts"]) == ["sand-box-01", "sand-box-02", "sand-box-03"]
    hosts = [SimulatedHost(str(out / "trees" / name)) for name in os.listdir(out / "trees")]
    assert len({host.read("/proc/sys/kernel/random/boot_id") for host in hosts}) == 4
    assert len({host.read("/etc/machine-id") for host in hosts}) == 4
    assert {host.run("hostname").stdout.strip() for host in hosts} == {
        "sand-box-01",
        "sand-box-02",
        "sand-box-03",
        "el-01",
    }


def test_a_fleet_with_an_unknown_profile_is_rejected(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "tests.sim.fleet", str(tmp_path / "fleet"), "--hosts", "a=b:1"]
    done = subprocess.run(command, check=False, capture_output=True, text=True, cwd=controller.CHECKOUT)
    assert done.returncode == 2
    assert "profiles are debian" in done.stderr

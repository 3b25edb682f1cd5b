# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host whose Python is too old gets a clear message on every route.

ansible-core 2.16 still runs modules on Python 3.6 (RHEL 8, SLES 15) and 3.8 (Ubuntu 20.04). Newer cores refuse them.
"""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program.install import render
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import SCRIPT
from tests.real.python.hosts import interpreter, play, variables
from tests.sim import fleet
from tests.sim.controller import CHECKOUT
from tests.sim.host import SimulatedHost
from tests.sim.tree import PROFILES

OLD_CORE = Path(CHECKOUT, ".build/old-core/bin/python")
PLUGINS = Path(CHECKOUT, "plugins")
HOST = "old-01"
UNITS = {"sysctl": {"vm.swappiness": 10}}


@pytest.fixture(params=["3.6", pytest.param("3.8", marks=pytest.mark.matrix)])
def version(request):
    return request.param


@pytest.fixture
def inventory(tmp_path, version):
    hostvars = {HOST: variables(version, bcd_converge_units=UNITS)}
    return fleet.make(str(tmp_path), [fleet.Hosts("old", PROFILES["debian"])], hostvars=hostvars)


@pytest.fixture
def host(tmp_path, inventory, version):
    return SimulatedHost(str(tmp_path / "trees" / HOST), interpreter(version))


def message(version, variable="ansible_python_interpreter"):
    return (
        f"bcd needs Python 3.9 or newer, but {interpreter(version)} is Python {version}. "
        f"Install a newer Python and set {variable} to its path."
    )


def test_tasks_are_refused_as_a_module_and_through_the_program(tmp_path, inventory, version):
    sysctl = {"bettercompute.bcd.sysctl": {"values": UNITS["sysctl"]}, "ignore_errors": True}
    tasks = [sysctl, {**sysctl, "vars": {"bcd_program_pass": False}}]
    results = [task["result"] for task in play(tmp_path, inventory, tasks, ansible=OLD_CORE)[HOST]]
    assert [result["msg"] for result in results] == [message(version)] * 2
    assert [(result["reason"], result["retryable"]) for result in results] == [("Refused", False)] * 2


@pytest.mark.matrix
@pytest.mark.parametrize("playbook", ["converge", "status", "enroll", "plan", "doctor", "reboot"])
def test_playbooks_fail_with_the_message(tmp_path, inventory, playbook):
    ran = play(tmp_path, inventory, playbook, ansible=OLD_CORE)
    failed = [task["result"] for task in ran[HOST] if task["status"] == "failed"]
    assert "bcd needs Python 3.9 or newer" in failed[-1]["msg"]
    assert "Traceback" not in json.dumps(ran)


@pytest.mark.matrix
def test_the_program_is_not_installed(tmp_path, inventory, version):
    ran = play(tmp_path, inventory, [{"import_role": {"name": "bettercompute.bcd.bcd_program"}}], ansible=OLD_CORE)
    assert ran[HOST][-1]["result"]["msg"] == message(version, "bcd_program_python")
    assert not (tmp_path / "trees" / HOST / SCRIPT.lstrip("/")).exists()


def test_an_installed_program_whose_python_was_downgraded(host, version):
    """On RHEL 8, `alternatives` can point /usr/bin/python3 back at Python 3.6."""
    shutil.copytree(PLUGINS / "module_utils", f"{host.tree}/usr/lib/bcd/version/bcd")
    host.write(SCRIPT, render(host.python, "version", ""), 0o755)
    for subcommand in ("status", "agent", "helper"):
        done = host.run(SCRIPT, subcommand)
        assert done.returncode == 1
        assert done.stderr == message(version, "bcd_program_python") + "\n"
    # Status 69 makes the action plugin try the next route, which uses ansible_python_interpreter.
    assert host.run(SCRIPT, "request", stdin="{}").returncode == 69


def test_every_module_checks_the_version_first(host, version):
    shutil.copytree(PLUGINS, f"{host.tree}/opt/ansible_collections/bettercompute/bcd/plugins")
    modules = {path.stem for path in PLUGINS.glob("modules/[!_]*.py")}
    assert "sysctl" in modules
    for module in sorted(modules):
        dotted = f"ansible_collections.bettercompute.bcd.plugins.modules.{module}"
        done = host.run("/usr/bin/env", "PYTHONPATH=/opt", host.python, "-m", dotted)
        assert module == module
        assert done.returncode == 1
        assert done.stderr == ""
        assert json.loads(done.stdout)["msg"] == message(version)

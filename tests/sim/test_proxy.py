# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Package managers get a task's proxy, and not one that only the login sets."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.sim import controller, fleet
from tests.sim.host import SimulatedHost
from tests.sim.tree import PROFILES


@pytest.mark.matrix
def test_apt_gets_only_the_tasks_proxy(tmp_path):
    inventory = fleet.make(str(tmp_path / "fleet"), [fleet.Hosts("gpu", PROFILES["h100-bare"])])
    tree = Path(inventory).parent / "trees/gpu-01"
    apt = tree / "usr/local/sbin/apt-get"
    apt.unlink(missing_ok=True)
    apt.write_text('#!/bin/sh\necho "[$http_proxy]" >> /etc/proxies\nexit 100\n')
    apt.chmod(0o755)
    shell = apt.with_name("login-sh")
    shell.write_text('#!/bin/sh\nhttp_proxy=http://login.example:1 exec /bin/sh "$@"\n')
    shell.chmod(0o755)
    login = {"ansible_shell_executable": "/usr/local/sbin/login-sh"}
    task = {"bettercompute.bcd.nvidia_driver": {"branch": "580"}, "ignore_errors": True}
    tasks = [
        {"ansible.builtin.command": "printenv http_proxy", "vars": login},
        {**task, "vars": login},
        {**task, "vars": {**login, "bcd_program_pass": False}},
        {**task, "environment": {"HTTP_PROXY": "{{ 'task.example:2' }}"}},
    ]
    (tmp_path / "play.yml").write_text(json.dumps([{"hosts": "all", "gather_facts": False, "tasks": tasks}]))
    played = controller.playbook(str(tmp_path), inventory, str(tmp_path / "play.yml"), as_json=True)
    assert played.rc == 0, played.out + played.err
    errors = [task["result"]["msg"] for task in played.events()["tasks"][1:]]
    assert ["exited with 100" in error for error in errors] == [True] * 3  # each task has run apt-get
    seen = SimulatedHost(str(tree)).read("/etc/proxies").split()
    assert list(dict.fromkeys(seen)) == ["[]", "[http://task.example:2]"], played.out

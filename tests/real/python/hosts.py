# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Simulated hosts that run a given version of Python."""

from __future__ import annotations

import json
import sys

from tests.real import install
from tests.sim import controller


def interpreter(version):
    python = install.conda(f"python{version}", f"python={version}", "--no-pyc") / f"bin/python{version}"
    python.chmod(0o755)  # conda-forge ships it group-writable, and `bcd install` refuses such an interpreter
    return str(python)


def variables(version, **more):
    python = interpreter(version)
    return {"ansible_python_interpreter": python, "bcd_program_python": python, "sim_hook": False, **more}


def play(folder, inventory, playbook, *options, ansible=sys.executable):
    """Run a playbook of the collection by its name, or a list of tasks. Return the tasks that ran, by host."""
    if isinstance(playbook, str):
        playbook = f"bettercompute.bcd.{playbook}"
    else:
        (folder / "play.yml").write_text(json.dumps([{"hosts": "all", "gather_facts": False, "tasks": playbook}]))
        playbook = "play.yml"
    run = controller.playbook(
        str(folder), inventory, playbook, "--forks=2", *options, python=str(ansible), as_json=True, timeout=3000
    )
    assert '{"tasks": ' in run.out, run.out + run.err
    tasks = {}
    for task in run.events()["tasks"]:
        if task["status"] != "skipped":
            tasks.setdefault(task["host"], []).append(task)
    return tasks

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A copy of the collection in a site's own project, with Ansible's default settings and output."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.sim import controller
from tests.sim.few_hosts import BOOT_ID, ISOLATED, SYSCTL, build

SITE = """
- hosts: all
  gather_facts: false
- import_playbook: bettercompute.bcd.converge
"""


class Project:
    """A project for one host, whose units are in the group_vars of `folder`."""

    def __init__(self, scratch, inventory, folder):
        hosts = build(scratch, {"node": None})
        self.host = hosts.host("node")
        self.root = scratch / "project"
        self.write(inventory, Path(hosts.inventory).read_text())
        self.write("site.yml", SITE)
        self.write(f"{folder}/group_vars/all.yml", json.dumps({"bcd_converge_units": {**SYSCTL, **ISOLATED}}))
        controller.freeze(str(scratch))
        path = os.pathsep.join([os.path.dirname(sys.executable), os.environ["PATH"]])
        self.environment = controller.environment(str(scratch), PATH=path)
        del self.environment["ANSIBLE_CONFIG"]

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def run(self, command, fails=False):
        """Return a command's output."""
        done = subprocess.run(
            shlex.split(command),
            cwd=self.root,
            env=self.environment,
            input="",
            capture_output=True,
            text=True,
            check=False,
        )
        assert bool(done.returncode) == fails, done.stdout + done.stderr
        return done.stdout + done.stderr


def printed_command(output):
    return re.search(r"ansible-playbook .*", output)[0]


def converge_and_follow_the_commands(project, inventory):
    boot = project.host.read(BOOT_ID)

    reboot = printed_command(project.run(f"ansible-playbook -i {inventory} -u ubuntu site.yml"))
    status = printed_command(project.run(reboot))

    assert "-u ubuntu" in reboot
    assert reboot.endswith("--limit node-01")
    assert project.host.read(BOOT_ID) != boot
    assert "converged" in project.run(status)


@pytest.mark.matrix
def test_misplaced_variables_stop_the_run_until_they_are_copied(tmp_path):
    project = Project(tmp_path, "inventories/production/hosts.yml", ".")
    for playbook in ("site.yml", "bettercompute.bcd.rollout"):
        output = project.run(f"ansible-playbook -i inventories/production {playbook}", fails=True)
        assert "TASK" not in output

    shutil.copytree(project.root / "group_vars", re.search(r"group_vars\s+into\s+(\S+),", output)[1] + "/group_vars")

    converge_and_follow_the_commands(project, "inventories/production")


@pytest.mark.matrix
def test_a_project_in_one_folder(tmp_path):
    converge_and_follow_the_commands(Project(tmp_path, "production.yml", "."), "production.yml")


@pytest.mark.matrix
def test_a_rollout_of_one_unit_follows_the_refusal_of_its_tag(tmp_path):
    project = Project(tmp_path, "production.yml", ".")
    rollout = "ansible-playbook -i production.yml bettercompute.bcd.rollout"
    boot = project.host.read(BOOT_ID)

    refusal = project.run(f"{rollout} --tags bcd_sysctl", fails=True)
    variable = re.search(r"extra\s+variable\s+(\S+)\.", refusal)[1]
    project.run(f"{rollout} -e {variable}")
    project.run(f"{rollout} --skip-tags bcd_cpu -e '{{bcd_hosts: [node-01]}}'")

    assert project.host.read("/proc/sys/vm/swappiness").strip() == "10"
    assert project.host.read(BOOT_ID) == boot


@pytest.mark.matrix
@pytest.mark.newest_core
def test_under_ansible_runner(tmp_path):
    project = Project(tmp_path, "../inventory/hosts.yml", ".")
    project.write("reboot.yml", "- import_playbook: bettercompute.bcd.reboot")
    boot = project.host.read(BOOT_ID)

    refusal = project.run("ansible-runner run .. -p site.yml", fails=True)
    assert "add the extra variable bcd_ignore_project_vars=true" in refusal
    Path(re.search(r"group_vars into (\S+),", refusal)[1], "group_vars").symlink_to(project.root / "group_vars")

    project.run("ansible-runner run .. -p site.yml")
    # AWX shows the events. On a busy machine, ansible-runner's own stdout can lack a warning.
    shown = (json.loads(path.read_text())["stdout"] for path in tmp_path.glob("artifacts/*/job_events/*.json"))
    assert "To reboot, run the reboot playbook, adding bcd_hosts=node-01" in " ".join(" ".join(shown).split())
    project.write("../env/extravars", json.dumps({"bcd_hosts": "node-01"}))
    project.run("ansible-runner run .. -p reboot.yml")

    assert project.host.read(BOOT_ID) != boot

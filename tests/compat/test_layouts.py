# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ordinary project layouts and commands run, and without a warning."""

from __future__ import annotations

import json
import shlex
import shutil
import sys
from typing import NamedTuple

import pytest
from ansible.parsing.vault import VaultLib, VaultSecret

from tests.compat.hosts import copy_trees
from tests.compat.versions import CHECKOUT
from tests.sim.host import SimulatedHost

HOST = "gpu-01"
BCD = "bettercompute.bcd"
CONNECTION = {"ansible_connection": "sim", "ansible_python_interpreter": sys.executable, "sim_tree": "TREE"}
YAML = json.dumps({"gpus": {"hosts": {HOST: CONNECTION}}})
INI = f"[gpus]\n{HOST} " + " ".join(f"{name}={value}" for name, value in CONNECTION.items())
LISTED = json.dumps({"gpus": {"hosts": [HOST]}, "_meta": {"hostvars": {HOST: CONNECTION}}})
OTHER_YAML = "gpus:\n  hosts:\n    gpu-99: {ansible_connection: sim}"
OTHER_INI = "[gpus]\ngpu-99 ansible_connection=sim"

UNITS = "bcd_converge_units: {sysctl: {vm.swappiness: 10}}\n"
OTHER_UNITS = UNITS.replace("10", "20")
WINDOW = "bcd_reboot_window: Sat 22:00-04:00 UTC\n"
VAULTED_UNITS = VaultLib().encrypt(UNITS, VaultSecret(b"password")).decode()
ROLE = f"- hosts: gpus\n  gather_facts: false\n  roles: [{BCD}.bcd_converge]\n"


def imported(playbook, *keywords):
    return "\n  ".join([f"- import_playbook: {BCD}.{playbook}", *keywords]) + "\n"


# The role gets these units, and bcd's playbooks do not.
BESIDE_SITE = {"site.yml": ROLE, "group_vars/all.yml": UNITS, "inventories/prod/hosts.yml": YAML}
WITH_WINDOW = {**BESIDE_SITE, "group_vars/all.yml": UNITS + WINDOW}
STAGING = {"staging/hosts.yml": YAML, "staging/group_vars/all.yml": UNITS}


class Project(NamedTuple):
    """The arguments of ansible-playbook, the project's files, and whether the run applies UNITS."""

    command: str
    files: dict[str, str]
    converges: bool = True
    template: str = ""  # a folder of the collection that the project is a copy of


PROJECTS = {
    "two inventories": Project(
        f"-i staging/hosts.yml {BCD}.converge",
        {**STAGING, "production.yml": OTHER_YAML, "group_vars/all.yml": OTHER_UNITS + WINDOW},
    ),
    "health beside the role": Project(f"-i inventories/prod {BCD}.health", BESIDE_SITE, converges=False),
    "the role, and imports that are not selected": Project(
        "-i inventories/prod site.yml --skip-tags rollout",
        {
            **WITH_WINDOW,
            "site.yml": ROLE
            + imported("reboot", "tags: [never, reboot]")
            + imported("rollout", "tags: rollout")
            + imported("converge", "when: everything | default(false)"),
        },
    ),
    "a NodeSpec beside the role": Project(
        f"-i inventories/prod {BCD}.converge -e bcd_node_spec_dir=specs",
        {**BESIDE_SITE, f"specs/{HOST}.json": '{"generation": 1, "host": {"sysctl": {"vm.swappiness": 10}}}'},
    ),
    "a tag skipped in ansible.cfg": Project(
        f"-i hosts.yml {BCD}.status", {"hosts.yml": YAML, "ansible.cfg": "[tags]\nskip = bcd_k8s_join"}, converges=False
    ),
    "the AWX project, with an inventory elsewhere": Project(
        "-i staging/hosts.yml converge.yml", STAGING, template="docs/awx-project"
    ),
    "Ansible's alternative layout, with a vault": Project(
        "site.yml",
        {
            "ansible.cfg": "[defaults]\ninventory = inventories/staging\nvault_password_file = vault_password",
            "vault_password": "password",
            "inventories/production/hosts": OTHER_INI,
            "inventories/production/group_vars/all.yml": OTHER_UNITS,
            "inventories/staging/hosts": INI,
            "inventories/staging/group_vars/all/vault.yml": VAULTED_UNITS,
            "group_vars/all.yml": "ntp_server: ntp.example.com",
            "site.yml": imported("converge"),
        },
    ),
    "Ansible's sample layout": Project(
        "-i staging site.yml",
        {
            "production": OTHER_INI,
            "staging": INI,
            "group_vars/gpus.yml": OTHER_UNITS,
            f"host_vars/{HOST}.yml": UNITS,
            "site.yml": "- import_playbook: gpus.yml",
            "gpus.yml": imported("converge"),
        },
    ),
    "the role, then verify": Project(
        "-i inventories/prod site.yml", {**BESIDE_SITE, "site.yml": ROLE + imported("verify")}
    ),
    "reboot beside the role": Project(f"-i inventories/prod {BCD}.reboot", BESIDE_SITE, converges=False),
    "reboot, with a second inventory": Project(
        f"-i staging/hosts.yml {BCD}.reboot",
        {**STAGING, "hosts": OTHER_INI, "group_vars/all.yml": WINDOW},
        converges=False,
    ),
    "reboot, with a tag skipped in ansible.cfg": Project(
        f"-i hosts.ini {BCD}.reboot", {"hosts.ini": INI, "ansible.cfg": "[tags]\nskip = bcd_k8s_join"}, converges=False
    ),
    "a vault beside the role": Project(
        "-i inventories/prod site.yml --vault-password-file vault_password",
        {
            **BESIDE_SITE,
            "site.yml": ROLE + imported("status"),
            "group_vars/all.yml": VAULTED_UNITS,
            "vault_password": "password",
        },
    ),
    "a folder of playbooks": Project(
        "-i hosts.ini playbooks/gpus.yml --tags bcd_sysctl",
        {"hosts.ini": INI, "group_vars/gpus.yml": UNITS, "playbooks/gpus.yml": imported("converge")},
    ),
    "an inventory script": Project(
        f"-i cmdb/hosts.sh {BCD}.converge",
        {
            "cmdb/hosts.sh": f"#!/bin/sh\necho '{LISTED}'",
            "cmdb/group_vars/gpus.yml": UNITS,
        },
    ),
}


@pytest.fixture(scope="module")
def built(current, tmp_path_factory):
    return current.build_fleet(tmp_path_factory.mktemp("fleet"), gpu="h100") / HOST


def run(version, project, tree, folder):
    if project.template:
        shutil.copytree(CHECKOUT / project.template, folder)
    for name, text in project.files.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text.replace("TREE", str(tree)))
        path.chmod(0o700 if text.startswith("#!") else 0o600)
    return version.run_in_project(folder, *shlex.split(project.command))


@pytest.mark.sampled
@pytest.mark.parametrize("name", PROJECTS)
def test_the_project_runs(current, built, tmp_path, name):
    project = PROJECTS[name]
    tree = copy_trees(built, tmp_path / HOST)

    done = run(current, project, tree, tmp_path / "project")

    assert done.returncode == 0, done.stdout + done.stderr
    assert "WARNING" not in done.stderr
    assert json.loads(done.stdout[done.stdout.index('{"tasks": ') :].splitlines()[0])["stats"][HOST]["ok"]
    swappiness = SimulatedHost(str(tree)).read("/proc/sys/vm/swappiness").strip()
    assert swappiness == ("10" if project.converges else "60")


@pytest.mark.parametrize("keyword", ["tags: [never, reboot]", "when: \"'gpus' in group_names\""])
def test_an_imported_reboot_that_would_miss_its_window_stops(current, built, tmp_path, keyword):
    files = {**WITH_WINDOW, "site.yml": imported("reboot", keyword)}
    project = Project("-i inventories/prod site.yml --tags all,reboot", files)

    done = run(current, project, built, tmp_path / "project")

    assert done.returncode != 0
    assert "(bcd_reboot_window)" in done.stderr

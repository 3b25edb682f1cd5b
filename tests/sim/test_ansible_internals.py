# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The contract between plugin_utils/ansible_internals and ansible-core, in one run of action_plugins/internals.py."""

from __future__ import annotations

import json
import sys
import textwrap

import pytest
from ansible.parsing.vault import VaultLib, VaultSecret

from tests.sim import controller

pytestmark = pytest.mark.oldest_core

# It connects to nothing, and fails, because -vvv shows the errors of a failed command on every ansible-core. The
# capitals tell that output from the command line.
SSH = '#!/bin/sh\necho "$@" | tr a-z A-Z >&2\nexit 1\n'
LOCAL = {"vars": {"ansible_connection": "local"}}
ADMIN = {"ansible_user": "admin", "ansible_port": 2222, "ansible_become": True, "ansible_become_user": "operator"}
LOOPED = {
    "special": {"ansible_host": "special.invalid", **ADMIN},
    "plain": {"ansible_host": "plain.invalid"},
    "local": {"ansible_host": "local.invalid", "ansible_connection": "local"},
    "templated": {},
    "local_again": {"ansible_connection": "local"},
    "last": {"ansible_host": "last.invalid"},
}
CASES = {
    "other_action": {},
    "temporary_directory": LOCAL,
    "lost_directory": LOCAL,
    "traces": {},
    "route": {},
    "delegate": {"delegate_to": "second"},
    "vault": {},
    "warning": LOCAL,
}


@pytest.fixture(scope="module")
def played(tmp_path_factory):
    folder = tmp_path_factory.mktemp("internals")
    vault = VaultLib().encrypt("dummy", VaultSecret(b"password")).decode()
    variables = {
        "ansible_host": "{{ inventory_hostname }}.invalid",
        "ansible_ssh_executable": str(folder / "ssh"),
        "ansible_python_interpreter": sys.executable,
        "ansible_remote_tmp": str(folder / "remote"),
        "plaintext": "dummy",
        "vault_file": str(folder / "vault"),
    }
    hosts = {"first": {}, "second": {"ansible_become": True, "ansible_become_user": "{{ inventory_hostname }}-admin"}}
    hosts.update(LOOPED)
    tasks = [{"name": case, "internals": {"case": case}, **keywords} for case, keywords in CASES.items()]
    tasks.append({"name": "loop", "internals": {"case": "delegate"}, "delegate_to": "{{ item }}", "loop": [*LOOPED]})
    files = {
        "ssh": SSH,
        "password": "password",
        "vault": vault,
        "token.yml": "token: !vault |\n" + textwrap.indent(vault, "  "),
        "hosts.json": json.dumps({"all": {"hosts": hosts, "vars": variables}}),
        "play.yml": json.dumps([{"hosts": "first", "gather_facts": False, "ignore_errors": True, "tasks": tasks}]),
    }
    for name, text in files.items():
        (folder / name).write_text(text)
    (folder / "ssh").chmod(0o700)
    arguments = ("-vvv", "-e", "@token.yml", "--vault-password-file", "password")
    settings = {"ANSIBLE_ACTION_PLUGINS": f"{controller.HERE}/action_plugins", "ANSIBLE_PIPELINING": "0"}
    return controller.playbook(str(folder), "hosts.json", "play.yml", *arguments, as_json=True, variables=settings)


def task_of(played, case):
    return next(task for task in played.events()["tasks"] if task["task"] == case)


def observed(played, case):
    task = task_of(played, case)
    assert task["status"] == "ok", task
    return task["result"]["observed"]


def test_another_action_uses_the_connection_and_leaves_the_task_alone(played):
    result = observed(played, "other_action")
    assert "FIRST.INVALID UPTIME" in result["ssh"]
    assert result["own_arguments"] == {"case": "other_action"}


def test_the_temporary_directory_is_removed(played):
    assert observed(played, "temporary_directory") == {"existed": True, "exists": False}


def test_the_temporary_directory_of_a_lost_host_is_forgotten(played):
    assert observed(played, "lost_directory") == "forgotten"


def test_output_is_hidden_only_while_no_traces_may_be_left(played):
    assert observed(played, "traces") == {"answered": True, "pipelines": True}
    assert "HIDDEN" not in played.out + played.err
    assert "SHOWN" in played.out + played.err


def test_the_shell_and_a_replaced_module_runner_are_recognized(played):
    assert observed(played, "route") == {"posix": True, "own_runner": [False, True]}


def test_a_delegates_templates_are_rendered_with_its_own_name(played):
    command = observed(played, "delegate")
    assert "SECOND.INVALID" in command
    assert "-U SECOND-ADMIN" in command


@pytest.mark.parametrize("host", ["plain", "templated", "last"])
def test_a_delegate_inherits_nothing_from_the_earlier_items_of_a_loop(played, host):
    commands = {item["item"]: item["observed"] for item in task_of(played, "loop")["result"]["results"]}
    assert f"{host.upper()}.INVALID" in commands[host]
    for setting in ('USER="ADMIN"', "PORT=2222", "-U OPERATOR"):
        assert setting in commands["special"]
        assert setting not in commands[host]


def test_a_vault_file_and_a_vault_value_are_decrypted(played):
    assert observed(played, "vault") == {"file": True, "is_plaintext": False, "value": True}


def test_a_modules_warning_reaches_the_action_as_text_unless_ansible_reports_it(played):
    text = "Both option path and its alias name are set."
    if received := observed(played, "warning"):
        assert received == [text]
    else:  # ansible-core 2.22 adds it to the task's result after the action has ended
        assert text in " ".join(task_of(played, "warning")["warnings"])

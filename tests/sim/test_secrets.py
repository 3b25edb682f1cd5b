# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""No secret reaches the output, a registered result or a host's files, whichever option has it."""

from __future__ import annotations

import base64
import json
import re

from tests import pki
from tests.sim import controller, fleet
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES

TOKEN = "abcdef.intended01234567"
# Ansible 2.22 masks a value everywhere once a no_log option has had it, so each use has its own.
MISPLACED_TOKEN = "ghijkl.misplaced0123456"
PASSWORD = "hunter2-in-a-url"
WORKER = pki.root().worker()
MISPLACED_KEY = pki.root().private_pem
VARIABLES = {
    "token": TOKEN,
    "misplaced_token": MISPLACED_TOKEN,
    "password": PASSWORD,
    "key": WORKER.private_pem,
    "misplaced_key": MISPLACED_KEY,
    "chain": WORKER.chain,
}
# Messages shorten long values, so look for the start of each key's own bytes.
SECRETS = [TOKEN[7:], MISPLACED_TOKEN[7:], PASSWORD, WORKER.private_pem[49:57], MISPLACED_KEY[49:57]]
CLUSTER = {"api_server": "https://192.0.2.1:6443", "ca_cert_sha256": "0" * 64}
SIGN = {"node_id": "n1", "generation": 1, "host": {}, "private_key": "{{ key }}", "certificates": "{{ chain }}"}
# These have an action that can run them through the program.
PROGRAM_TASKS = [
    ("k8s_join", {**CLUSTER, "token": "{{ token }}", "kubernetes_version": "{{ token }}"}),
    ("k8s_join", {**CLUSTER, "join_token_ref": "{{ misplaced_token }}"}),
    ("k8s_join", {**CLUSTER, "api_server": "kubeadm join 192.0.2.1:6443 --token {{ misplaced_token }}"}),
    ("k8s_join", {**CLUSTER, "api_server": "https://admin:{{ password }}@192.0.2.1:6443"}),
    ("host_section", {"units": {"k8s-join": {"token": "{{ misplaced_token }}"}}, "secrets": {"a": "{{ token }}"}}),
    ("host_plan", {"wire_units": [{"unit": "k8s-join", "settings": ' {"joinTokenRef":"{{ misplaced_token }}"}'}]}),
    ("cdi_holds", {"assignments": [], "exclusive": True, "node_id": "n1", "signing_key": "{{ misplaced_key }}"}),
]
MODULE_TASKS = [
    ("k8s_join", {**CLUSTER, "join_token": "{{ misplaced_token }}"}),
    ("host_config", {"signing_key": "{{ misplaced_key }}"}),
    ("host_config", {"command_roots": ["{{ misplaced_key }}"]}),
    ("sign_spec", SIGN),
    ("sign_spec", {**SIGN, "certificates": ["{{ chain | join }}{{ misplaced_key }}"]}),
    ("sign_spec", {**SIGN, "certificates": ["{{ misplaced_key }}"], "generation": "first"}),
]


def leaked(text):
    return [secret for secret in SECRETS if secret in text]


def run(tmp_path, tasks, hostvars):
    """Play the tasks with all output on. Return that output and the text of the hosts' own files."""
    hosts = [fleet.Hosts("host", PROFILES["debian"], len(hostvars))]
    inventory = fleet.make(str(tmp_path / "sim"), hosts, hostvars=hostvars)
    (tmp_path / "secrets.yml").write_text(json.dumps(VARIABLES))
    (tmp_path / "play.yml").write_text(json.dumps([{"hosts": "all", "gather_facts": False, "tasks": tasks}], indent=1))
    arguments = ("play.yml", "--extra-vars", "@secrets.yml", "-vvv", "--diff")
    played = controller.playbook(str(tmp_path), inventory, *arguments, variables={"ANSIBLE_INJECT_INVOCATION": "1"})
    assert played.rc == 0, played.out
    files = [path for path in (tmp_path / "sim").rglob("*") if not path.is_symlink() and path.is_file()]
    return played.out + played.err, "".join(path.read_text("latin-1") for path in files)


@in_namespace
def test_modules_and_the_program_hide_secrets(tmp_path):
    tasks = [
        {f"bettercompute.bcd.{module}": options, "when": when, "ignore_errors": True, "register": f"r{len(when)}_{n}"}
        for when, calls in (([], PROGRAM_TASKS), (["bcd_program_pass is defined"], MODULE_TASKS))
        for n, (module, options) in enumerate(calls)
    ]
    # Encoded, because Ansible 2.22 masks what it displays but not what it registers.
    registered = ", ".join(task["register"] for task in tasks)
    tasks.append({"ansible.builtin.debug": {"msg": f"<<{{{{ [{registered}] | to_json | b64encode }}}}>>"}})
    output, files = run(tmp_path, tasks, {"host-01": {}, "host-02": {"bcd_program_pass": False}})
    results = [base64.b64decode(text).decode() for text in re.findall(r"<<([\w+/=]+)>>", output)]
    found = {"output": leaked(output), "results": leaked("".join(results)), "files": leaked(files)}
    assert found == {"output": [], "results": [], "files": []}
    one, other = (json.loads(text) for text in results)
    assert one[: len(PROGRAM_TASKS)] == other[: len(PROGRAM_TASKS)]
    [envelope, *_others] = [result["envelope"] for result in one + other if "envelope" in result]
    assert envelope["certificates"] == WORKER.chain


@in_namespace
def test_roles_and_filters_hide_secrets(tmp_path):
    roles = [
        ("bcd_config", {"bcd_config_authorized_keys": "{{ misplaced_key }}"}),
        ("bcd_converge", {"bcd_converge_units": {"k8s-join": {"joinTokenRef": "{{ misplaced_token }}"}}}),
        (
            "bcd_devices",
            {
                "bcd_devices_assignments": [],
                "bcd_devices_exclusive": True,
                "bcd_devices_signing_key": "{{ misplaced_key }}",
            },
        ),
    ]
    tasks = [
        {"ansible.builtin.import_role": {"name": f"bettercompute.bcd.{role}"}, "vars": variables}
        for role, variables in roles
    ]
    profile = "{'name': 'p', 'hostConfig': {'k8s-join': {'apiServer': 'kubeadm join --token ' ~ misplaced_token}}}"
    units = f"{{'name': 'a', 'site': 'b', 'class': 'c'}} | bettercompute.bcd._host_units({profile})"
    tasks.append({"ansible.builtin.debug": {"msg": f"{{{{ {units} }}}}"}})
    rescued = [{"block": [task], "rescue": [{"ansible.builtin.debug": {"msg": "refused"}}]} for task in tasks]
    output, files = run(tmp_path, rescued, {"host-01": {}})
    assert {"output": leaked(output), "files": leaked(files)} == {"output": [], "files": []}
    assert f"rescued={len(tasks) + 1}" in output  # bcd_converge has a rescue of its own

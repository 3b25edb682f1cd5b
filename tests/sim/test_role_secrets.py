# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The bcd_converge role looks up a join token once, only when a join is due, and never shows it.

The tests use a copy of the collection in which gate.py replaces the k8s-join unit. Each case is a host.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests import pki
from tests.sim import controller, fleet
from tests.sim.host import SimulatedHost
from tests.sim.host_run import HostRun
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES

pytestmark = in_namespace

TOKEN = "k7q2xw.m4t9zr1vb8n3hj5p"  # no part of which stands in any code, as the hexadecimal digits in a row do
WRONG = "zyxwvu.fedcba9876543210"
REFERENCE = "vault:kubernetes/gpu-pool"
SECTION = {"sysctl": {"vm.swappiness": 10}, "k8s-join": {"joinTokenRef": REFERENCE}}
# Logs each reference to a file of the host's name, and returns the host's token from the environment.
LOOKUP = """
from __future__ import annotations

import json
import os

from ansible.errors import AnsibleError
from ansible.plugins.lookup import LookupBase


class LookupModule(LookupBase):
    def run(self, terms, variables=None, **kwargs):
        host = variables["inventory_hostname"]
        with open(os.path.join(os.environ["TEST_LOOKUPS"], host), "a", encoding="utf-8") as asked:
            asked.write("".join(term + chr(10) for term in terms))
        token = json.loads(os.environ["TEST_TOKENS"])[host]
        if token == "down":
            raise AnsibleError("the vault is sealed")
        return [token]
"""
JOIN_TOKEN = "{{ lookup('counted', bcd_converge_join_token_ref) }}"
PLANE = pki.ControlPlane()
SIGNED = {"units": None, "signed_spec": PLANE.desired_state(host=SECTION, generation=3)}
WITH_FAILING_UNIT = {**SECTION, "kernel-modules": {"load": ["no_such_module"]}}
# The role's variables of each case, without their prefix. None leaves a variable undefined.
CASES: dict[str, dict[str, Any]] = {
    "plain": {"node_id": "node_01", "site": "fra", "overrides": {"gpu-settings": None}},
    "strict": {"fail_on": "progressing"},
    "signed": SIGNED,
    "wrong": {"units": {**SECTION, "cpu": {"isolate": "1"}}},
    "missing": {"join_token": None, "fail_on": "never"},
    "sealed": {},
    "mapping": {"join_token": {"data": {"token": TOKEN}}},
    "unready": {},
    "upfront": {"secrets": {REFERENCE: TOKEN}, "join_token": None},
    "default": {"units": '{"k8s-join": {}}'},
    "wire": {"units": None, "wire_units": [{"unit": "k8s-join", "settings": json.dumps({"joinTokenRef": REFERENCE})}]},
    "overrides": {
        "units": {"k8s_join": {"joinTokenRef": "another"}},
        "overrides": {"k8s-join": {"join_token_ref": REFERENCE}},
    },
    "compromised": SIGNED,
    "failing": {"units": WITH_FAILING_UNIT},
}


class Site:
    """A host for each case, the copy of the collection, and a vault that counts."""

    def __init__(self, scratch: Path, *cases: str) -> None:
        self.scratch = scratch
        defaults = {"units": SECTION, "join_token": JOIN_TOKEN}
        hostvars = {
            f"{case}-01": {
                f"bcd_converge_{name}": value
                for name, value in {**defaults, **CASES[case]}.items()
                if value is not None
            }
            for case in cases
        }
        kinds = [fleet.Hosts(case, PROFILES["vm"]) for case in cases]
        self.inventory = fleet.make(str(scratch / "fleet"), kinds, hostvars=hostvars)
        self.tokens = {**dict.fromkeys(hostvars, TOKEN), "wrong-01": WRONG, "sealed-01": "down"}
        for case in cases:
            self.host(case).write("/etc/gate/ready", "")
            if "signed_spec" in CASES[case]:
                self.host(case).write("/etc/bcd/config.toml", PLANE.config(), 0o640)
        controller.freeze(str(scratch))
        gate = Path(__file__).with_name("gate.py").read_text(encoding="utf-8")
        unit = gate.replace("ansible_collections.bettercompute.bcd.plugins.module_utils.", "...")  # a program's, too
        (scratch / "bcd/plugins/module_utils/units/k8s_join/unit.py").write_text(unit, encoding="utf-8")
        (scratch / "lookups").mkdir()
        (scratch / "lookup_plugins").mkdir()
        (scratch / "lookup_plugins/counted.py").write_text(LOOKUP, encoding="utf-8")
        role = {"name": "bettercompute.bcd.bcd_converge", "rolespec_validate": False}
        play = {"hosts": "all", "gather_facts": False, "tasks": [{"ansible.builtin.import_role": role}]}
        (scratch / "play.yml").write_text(json.dumps([play]), encoding="utf-8")

    def host(self, case: str) -> SimulatedHost:
        return SimulatedHost(str(self.scratch / f"fleet/trees/{case}-01"))

    def lookups(self, case: str) -> list[str]:
        """Return the references that were looked up for a host so far."""
        log = self.scratch / f"lookups/{case}-01"
        return log.read_text("utf-8").splitlines() if log.exists() else []

    def run(self, *arguments: str, as_json: bool = True, **environment: str) -> controller.Played:
        """Apply the role."""
        vault = {"TEST_LOOKUPS": str(self.scratch / "lookups"), "TEST_TOKENS": json.dumps(self.tokens)}
        variables = {**vault, **environment}
        return controller.playbook(
            str(self.scratch), self.inventory, "play.yml", *arguments, as_json=as_json, variables=variables
        )

    def traces(self, *secrets: str) -> list[Path]:
        """Return the files of the hosts and of Ansible that contain one of the secrets."""
        paths = [path for top in ("fleet/trees", "ansible") for path in (self.scratch / top).rglob("*")]
        files = {path: path.read_bytes() for path in paths if path.is_file() and not path.is_symlink()}
        return [path for path, content in files.items() if any(secret.encode() in content for secret in secrets)]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Site:
    site = Site(tmp_path_factory.mktemp("cases"), *CASES)
    applied = json.dumps({"version": 1, "units": {"gpu-settings": {}}})
    site.host("plain").write("/var/lib/bcd-hostconfig/applied.json", applied, 0o600)
    site.host("unready").remove("/etc/gate/ready")
    site.host("compromised").write("/etc/gate/wants", "vault:root")
    return site


@pytest.fixture(scope="module")
def first(site: Site) -> controller.Played:
    return site.run()


def test_a_join_looks_the_token_up_once(site, first):
    run = HostRun(first, "plain")
    assert run.recap.keys() == {"ok", "changed"}, run.errors
    assert site.lookups("plain") == [REFERENCE], run.errors
    assert run.status["removed"] == ["gpu-settings"]  # by the pass before the join
    assert run.states == {"sysctl": "converged", "gpu-settings": "converged", "k8s-join": "converged"}
    assert run.status["changed"] is True
    assert run.status["section"]["state"] == "CONVERGED"
    assert site.host("plain").read("/etc/gate/names") == "node_01 fra\n"


def test_tasks_mode_joins_with_the_token_that_the_signed_section_names(site, first):
    run = HostRun(first, "signed")
    assert run.errors == []
    assert site.lookups("signed") == [REFERENCE]
    assert run.states == {"sysctl": "converged", "k8s-join": "converged"}
    assert run.status["section"]["observed_generation"] == 3


def test_a_converged_host_causes_no_lookup(site, first):
    second = site.run("--limit", "plain-01,signed-01")
    assert HostRun(second, "plain").recap == {"ok": 1}
    assert site.lookups("plain") == [REFERENCE]
    assert HostRun(second, "signed").recap == {"ok": 1}
    assert site.lookups("signed") == [REFERENCE]


def test_no_result_or_file_has_the_token(site, first):
    secret = TOKEN.partition(".")[2]
    assert secret not in first.out + first.err
    assert site.traces(secret) == []


def test_an_invalid_token_is_reported_with_the_pending_reboot(first):
    run = HostRun(first, "wrong")
    (report,) = run.results("fail")
    assert 'token: Invalid value: "********"' in report["msg"].replace('***"', '********"').replace("*" * 13, "*" * 8)
    assert "reboot the node" in report["msg"]
    assert run.failed is True
    assert run.states["k8s-join"] == "progressing"
    assert run.status["msg"] == report["msg"]
    reboots = first.events()["custom"]["_run"]["bcd_converge_reboot_required"]
    assert list(reboots) == ["wrong-01"]
    assert "reboot the node" in reboots["wrong-01"]["cpu"]


def test_a_missing_variable_is_reported_with_its_name_and_the_reference(site, first):
    run = HostRun(first, "missing")
    assert run.failed
    assert "bcd_converge_join_token is not defined" in run.errors[-1]
    assert REFERENCE in run.errors[-1]
    # The first pass's changes remain and are reported.
    assert run.states == {"sysctl": "converged", "k8s-join": "progressing"}
    assert site.host("missing").read("/proc/sys/vm/swappiness") == "10\n"


def test_a_failed_lookup_reports_its_cause(first):
    run = HostRun(first, "sealed")
    assert run.failed is True
    assert run.status["secrets_needed"] == [REFERENCE]
    assert "the vault is sealed" in run.errors[-1]


def test_the_lookup_must_return_a_string(first):
    run = HostRun(first, "mapping")
    error = f"Invalid bcd_converge_join_token: it must be a non-empty string. Check its lookup of '{REFERENCE}'."
    assert run.failed is True
    assert run.errors[-1] == error


def test_a_join_is_not_blocked_by_fail_on_progressing(site, first):
    run = HostRun(first, "strict")
    assert run.failed is False
    assert run.status["section"]["state"] == "CONVERGED"
    assert site.lookups("strict") == [REFERENCE]


def test_a_join_that_is_not_due_causes_no_lookup(site, first):
    assert HostRun(first, "unready").status["units"][-1]["pending"][0]["reason"] == "NotReady"
    assert site.lookups("unready") == []


def test_secrets_passed_up_front_work_in_one_task(site, first):
    assert HostRun(first, "upfront").recap == {"ok": 1, "changed": 1}
    assert site.host("upfront").read("/etc/gate/open") == ""


@pytest.mark.parametrize(("case", "reference"), [("default", "token"), ("wire", REFERENCE), ("overrides", REFERENCE)])
def test_each_form_of_a_section_names_the_reference(site, first, case, reference):
    assert HostRun(first, case).errors == []
    assert site.lookups(case) == [reference]


def test_a_host_receives_only_the_secret_that_its_section_names(site, first):
    run = HostRun(first, "compromised")
    assert run.failed is True
    assert site.lookups("compromised") == []
    assert "needs the secret 'vault:root'" in run.errors[0]


def test_a_failed_unit_does_not_block_the_join(site, first):
    run = HostRun(first, "failing")
    assert run.failed
    assert "modprobe -- no_such_module exited with 1" in run.results("fail")[0]["msg"]
    assert site.host("failing").read("/etc/gate/open") == ""


def test_check_mode_plans_the_join_without_a_lookup(tmp_path):
    site = Site(tmp_path, "strict")
    run = HostRun(site.run("--check"), "strict")
    assert run.recap == {"ok": 1, "changed": 1}, run.errors
    assert site.lookups("strict") == [], run.errors
    assert run.status["secrets_needed"] == [REFERENCE]
    (join,) = [unit for unit in run.status["units"] if unit["unit"] == "k8s-join"]
    assert [step["action"] for step in join["steps"]] == ["open the gate"]


@pytest.mark.matrix
@pytest.mark.oldest_core
def test_the_output_shows_the_outcome_of_a_join_and_never_its_token(tmp_path):
    """Pipelining is off, so Ansible would copy a module to a file with its options in it."""
    site = Site(tmp_path, "plain", "wrong", "sealed")
    settings = {"ANSIBLE_PIPELINING": "0", "ANSIBLE_CALLBACKS_ENABLED": "bettercompute.bcd.pass_report"}
    as_module = json.dumps({"bcd_program_pass": "{{ inventory_hostname != 'plain-01' }}"})
    played = site.run("-vvvv", "--diff", "-e", as_module, as_json=False, **settings)
    secrets = [token.partition(".")[2] for token in (TOKEN, WRONG)]
    assert [secret for secret in secrets if secret in played.out + played.err] == []
    assert site.traces(*secrets) == []
    assert site.traces("sh -c") != []  # the search finds what is there: the journal of programs
    assert site.host("plain").read("/etc/gate/found") == ""  # nor was it in a file during the join
    report = " ".join(played.out.partition("PASS REPORT")[2].split())
    outcomes = ("plain-01 converged sysctl, k8s-join -", "wrong-01 failed", "sealed-01 failed")
    causes = ("token: Invalid value", "the vault is sealed")
    assert [text for text in (*outcomes, *causes) if text not in report] == [], report

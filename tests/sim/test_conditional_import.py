# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A site imports the playbooks under a `when`. A host for which it is false is left out, as by --limit."""

from __future__ import annotations

import base64
import json

import pytest
import yaml

from tests.sim import controller, slurm
from tests.sim.few_hosts import ISOLATED, SYSCTL, build, of_task, put_down, state_of
from tests.sim.marks import in_namespace
from tests.sim.test_patch import OUTDATED
from tests.tools.paths import TOP

pytestmark = in_namespace
PLAYBOOKS = sorted(path.stem for path in TOP.glob("playbooks/*.yml"))
ALLOWED = "hostvars[inventory_hostname].allowed | default(false) | bool"
LIMIT = ("--limit", "excluded-01,allowed-01")
SITE_TASK = "The site's own task"
SITE_PLAY = {"hosts": "all", "gather_facts": False, "tasks": [{"name": SITE_TASK, "debug": {}}]}
SYSCTL_FILE = "/etc/sysctl.d/90-bcd.conf"
BOOTS = "/var/lib/sim/boots"


def imports(*names, when=ALLOWED):
    return [{"import_playbook": f"bettercompute.bcd.{name}", "when": when} for name in names]


def run_site(hosts, plays, *arguments):
    (hosts.scratch / "site.yml").write_text(json.dumps([*plays, SITE_PLAY]), encoding="utf-8")
    return controller.playbook(str(hosts.scratch), hosts.inventory, "site.yml", *arguments, as_json=True)


def in_site_play(played):
    return {event["host"] for event in played.events()["tasks"] if event["task"] == SITE_TASK}


def statistics(played, playbook):
    return played.events()["custom"]["_run"][f"bcd_{playbook}"]


def pair(folder, section):
    """Return two hosts. The condition is false for the first, on which Ansible would run the run_once tasks."""
    return build(folder, {"excluded": section, "allowed": section}, variables={"allowed": {"allowed": True}})


@pytest.mark.parametrize(
    "limit", [pytest.param("all", marks=pytest.mark.oldest_core), pytest.param("one-01", marks=pytest.mark.matrix)]
)
def test_no_playbook_runs_or_refuses_if_the_condition_is_false_for_all_hosts(tmp_path, limit):
    hosts = build(tmp_path, {"one": SYSCTL})
    played = run_site(hosts, imports(*PLAYBOOKS), *(() if limit == "all" else ("--limit", limit)))
    assert played.rc == 0, played.out + played.err
    assert in_site_play(played) == {"one-01"}
    assert {event["task"] for event in played.events()["tasks"] if event["status"] != "skipped"} == {SITE_TASK}


@pytest.mark.matrix
def test_only_the_allowed_host_is_rebooted_and_reported(tmp_path):
    hosts = pair(tmp_path, ISOLATED)
    played = run_site(hosts, [{"import_playbook": "bettercompute.bcd.converge"}, *imports("reboot", "status")])
    assert played.rc == 0, played.out + played.err
    assert in_site_play(played) == {"excluded-01", "allowed-01"}
    assert statistics(played, "reboot")["rebooted"] == ["allowed-01"]
    assert hosts.host("excluded").read(BOOTS) == "1"
    assert hosts.report()["hosts"].keys() == {"allowed-01"}
    assert "Left out by the import's `when` (1): excluded-01" in played.out


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("when", "limit"), [(ALLOWED, ()), (ALLOWED, LIMIT), ("true", LIMIT)], ids=["some", "some-limited", "all-limited"]
)
def test_several_imports_finish_on_the_allowed_hosts(tmp_path, when, limit):
    hosts = pair(tmp_path, SYSCTL)
    before = state_of(hosts.host("excluded"))
    names = ("plan", "converge", "status", "adopt", "doctor", "health", "verify", "reboot", "reset")
    settings = ("-e", "bcd_doctor_fail_on=never", "-e", "bcd_verify_fail_on=never")
    played = run_site(hosts, imports(*names, when=when), *settings, *limit)
    assert played.rc == 0, played.out + played.err
    assert in_site_play(played) == {"excluded-01", "allowed-01"}
    selected = {"allowed-01"} if when == ALLOWED else {"excluded-01", "allowed-01"}
    groups = yaml.safe_load((tmp_path / "bcd-adopted.yml").read_text())
    assert {host for group in groups.values() for host in group["hosts"]} == selected
    assert hosts.report()["hosts"].keys() == selected
    assert (state_of(hosts.host("excluded")) == before) == (when == ALLOWED)


@pytest.mark.matrix
def test_patch_enroll_and_uninstall_preview_only_the_allowed_host(tmp_path):
    hosts = build(tmp_path, {"excluded": None, "allowed": None}, {"allowed": OUTDATED}, {"allowed": {"allowed": True}})
    played = run_site(hosts, imports("patch", "enroll", "uninstall"), "--check", *LIMIT)
    assert played.rc == 0, played.out + played.err
    assert statistics(played, "patch")["waves"] == [["allowed-01"]]
    ran = {
        event["task"]
        for event in played.events()["tasks"]
        if event["host"] == "excluded-01" and event["status"] != "skipped"
    }
    assert ran == {SITE_TASK}


@pytest.mark.matrix
def test_a_launch_converges_only_the_allowed_host(tmp_path):
    hosts = pair(tmp_path, None)
    spec = json.dumps({"generation": 1, "host": SYSCTL})
    launch = base64.b64encode(json.dumps(dict.fromkeys(("excluded-01", "allowed-01"), spec)).encode()).decode()
    played = run_site(hosts, imports("node_specs"), "-e", f"bcd_node_specs_base64={launch}")
    assert played.rc == 0, played.out + played.err
    assert statistics(played, "node_statuses").keys() == {"allowed-01"}


@pytest.mark.matrix
def test_a_rollout_changes_only_the_allowed_host(tmp_path):
    hosts = pair(tmp_path, SYSCTL)
    played = run_site(hosts, imports("rollout", when=["true", "allowed is defined"]))
    assert played.rc == 0, played.out + played.err
    assert statistics(played, "rollout")["changed"] == ["allowed-01"]
    assert hosts.host("excluded").read(SYSCTL_FILE) is None
    assert "--limit excluded-01" not in played.out


@pytest.mark.matrix
def test_an_excluded_host_that_is_out_of_service_uses_up_the_budget(tmp_path):
    hosts = pair(tmp_path, SYSCTL)
    slurm.install(hosts.host("excluded").tree, "excluded-01", up=False)
    played = run_site(hosts, imports("rollout"))
    assert "used up by excluded-01" in statistics(played, "rollout")["left_out"]["allowed-01"]


@pytest.mark.matrix
@pytest.mark.parametrize("playbook", ["rollout", "status"])
def test_the_site_goes_on_with_the_excluded_host_if_all_others_fail(tmp_path, playbook):
    hosts = pair(tmp_path, SYSCTL)
    put_down(hosts.host("allowed"))
    played = run_site(hosts, imports(playbook))
    assert played.rc != 0
    assert in_site_play(played) == {"excluded-01"}


@pytest.mark.matrix
def test_a_reboot_that_makes_its_condition_false_is_reported(tmp_path):
    hosts = build(tmp_path, {"idle": SYSCTL, "due": ISOLATED})
    prepare = [
        {"import_playbook": "bettercompute.bcd.converge"},
        {"hosts": "all", "gather_facts": False, "tasks": [{"bettercompute.bcd.host_info": {}}]},
    ]
    played = run_site(hosts, [*prepare, *imports("reboot", when="ansible_facts.bcd.reboot_required")])
    assert played.rc == 0, played.out + played.err
    assert statistics(played, "reboot")["rebooted"] == ["due-01"]
    assert in_site_play(played) == {"idle-01", "due-01"}


@pytest.mark.matrix
def test_uninstall_still_needs_its_hosts_named_if_the_condition_is_true_for_one(tmp_path):
    played = run_site(pair(tmp_path, None), imports("uninstall"))
    assert "This playbook needs its hosts named" in played.err


@pytest.mark.matrix
def test_maintenance_refuses_a_condition_that_only_a_task_can_evaluate_if_it_excludes_the_first_host(tmp_path):
    hosts = pair(tmp_path, SYSCTL)
    played = run_site(hosts, imports("rollout", when="inventory_hostname in ansible_play_hosts[1:]"))
    [result] = of_task(played, "Count the unavailable hosts of the pools", "excluded-01")
    assert "is false for excluded-01" in result["msg"]
    assert hosts.host("allowed").read(SYSCTL_FILE) is None

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Previews and summaries as people, JSON callbacks and ansible-runner get them."""

from __future__ import annotations

import json
import re
import shutil

import pytest

from tests.real.install import debian_files
from tests.sim.few_hosts import SYSCTL, build, of_task, state_of
from tests.sim.marks import in_namespace
from tests.sim.test_runner import Awx
from tests.sim.tree import PROFILES

pytestmark = in_namespace
LOG = "/var/lib/dkms/nvidia/580.105.08/build/make.log"
ODD = "{{ 6 * 7 }} \x1b[2J"
BUILD = f"Error! Bad return status {ODD}\nConsult {LOG} for more information.\n" + "Processing triggers ...\n" * 500
PATCH = ("-e", "bcd_reboot_request=december", "-e", "bcd_reboot_patch_tasks=patch.yml")


@pytest.fixture
def stock(tmp_path):
    (tmp_path / "stock.cfg").touch()
    return {"ANSIBLE_CONFIG": str(tmp_path / "stock.cfg")}


@pytest.fixture
def hosts(tmp_path):
    """The patch fails on each host, in a pool of its own."""
    names = ("build", "secret")
    hosts = build(tmp_path, dict.fromkeys(names, SYSCTL), variables={name: {"bcd_pool": name} for name in names})
    hosts.host("build").write("/etc/motd", BUILD)
    hosts.host("build").write("/etc/issue", f"E: dpkg gave up {ODD}")
    hosts.host("secret").write("/etc/motd", "hunter2")
    fails = {"ansible.builtin.raw": "cat /etc/motd; cat /etc/issue >&2; exit 100"}
    tasks = [
        {"block": [fails], "no_log": True, "when": "bcd_pool == 'secret'"},
        {"name": "Upgrade", **fails},
    ]
    (tmp_path / "patch.yml").write_text(json.dumps(tasks), encoding="utf-8")
    return hosts


@pytest.mark.matrix
def test_people_get_the_cause_in_the_fatal_line_and_the_output_in_the_summary(hosts, stock):
    played = hosts.play("reboot", *PATCH, variables=stock)
    assert played.rc == 2, played.out + played.err
    assert re.findall(r"(?m)^(\S+) +: .* failed=1", played.out) == ["build-01", "secret-01"]
    assert "\n  wave 1: build-01\n" in played.out
    assert '"msg": "build-01: Your patch tasks failed: Upgrade: exit status 100."}' in played.out
    summary = played.out.rpartition("TASK [Report the results]")[2]
    assert "\nFailed (1): build-01\n    Your patch tasks failed: Upgrade: exit status 100.\n        " in summary
    assert LOG in summary
    assert r"{ { 6 * 7 }} \x1b[2J" in " ".join(summary.split())
    assert len(summary) < 2000
    assert "hunter2" not in played.out + played.err
    assert [path for path, text in state_of(hosts.host("secret")).items() if "hunter2" in text] == ["/etc/motd"]

    (hosts.scratch / "patch.yml").write_text("[]", encoding="utf-8")
    assert hosts.play("reboot", *PATCH, variables=stock).rc == 0


@pytest.mark.matrix
def test_a_json_callback_gets_the_lines_and_the_errors_in_the_results(hosts):
    played = hosts.play("reboot", *PATCH, as_json=True)
    assert json.loads(played.out)["custom"]["_run"]["bcd_reboot"]["failed"].keys() == {"build-01", "secret-01"}
    assert "  wave 1: build-01" in of_task(played, "Show the waves", "build-01")[0]["msg"]
    assert LOG in of_task(played, "Fail the hosts that had errors", "build-01")[0]["msg"]
    assert any(LOG in line for line in of_task(played, "Report the results", "build-01")[0]["msg"])


@pytest.mark.matrix
def test_the_json_callback_of_ansible_posix_has_the_preview_and_the_summary(hosts):
    [plugin] = debian_files("ansible", "trixie", "ansible").glob("usr/lib/**/ansible/posix/plugins/callback/json.py")
    folder = hosts.scratch / "callbacks"
    folder.mkdir()
    shutil.copy(plugin, folder / "posix_json.py")
    variables = {"ANSIBLE_STDOUT_CALLBACK": "posix_json", "ANSIBLE_CALLBACK_PLUGINS": str(folder)}
    variables["ANSIBLE_DEPRECATION_WARNINGS"] = "false"  # of the plugin's own imports
    plays = json.loads(hosts.play("reboot", *PATCH, variables=variables).out)["plays"]
    results = {it["task"]["name"]: it["hosts"].get("build-01") for play in plays for it in play["tasks"]}
    assert "  wave 1: build-01" in results["Show the waves"]["msg"]
    assert any(LOG in line for line in results["Report the results"]["msg"])


def test_a_refused_run_has_its_problem_in_the_fatal_line(tmp_path, stock):
    played = build(tmp_path, {"one": SYSCTL}).play("reboot", "-e", "bcd_reboot_drain=perhaps", variables=stock)
    assert played.rc == 2
    assert "\nNo host was changed.\n" in played.out
    assert re.search(r"(?m)^fatal: .*Invalid bcd_reboot_drain 'perhaps'", played.out)


@pytest.mark.matrix
@pytest.mark.newest_core
def test_the_log_of_ansible_runner_has_plain_lines_and_its_events_have_the_message(hosts):
    (hosts.scratch / "project").mkdir()
    (hosts.scratch / "project/reboot.yml").write_text("- import_playbook: bettercompute.bcd.reboot", encoding="utf-8")
    awx = Awx(hosts.scratch, {}, {})
    job = awx.run("reboot", f"-i {hosts.inventory} --check", bcd_reboot_request="december")
    assert job.status == "successful", job.printed()
    assert job.printed().splitlines().count("  wave 1: build-01") == 1
    results = [event["event_data"] for event in job.events if event["event"] == "runner_on_ok"]
    [preview] = [result["res"]["msg"] for result in results if result["task"] == "Show the waves"]
    assert "  wave 1: build-01" in preview
    assert job.artifacts()["bcd_reboot"]["waves"]


@pytest.mark.newest_core
@pytest.mark.matrix
def test_under_ansible_runner_the_failed_hosts_event_has_the_cause_and_no_advice_has_a_flag(hosts):
    (hosts.scratch / "project").mkdir()
    (hosts.scratch / "project/reboot.yml").write_text("- import_playbook: bettercompute.bcd.reboot", encoding="utf-8")
    variables = {"bcd_reboot_request": "december", "bcd_reboot_patch_tasks": str(hosts.scratch / "patch.yml")}
    awx = Awx(hosts.scratch, {}, {})

    job = awx.run("reboot", f"-i {hosts.inventory} --limit build-01", **variables)

    [failure] = [event["event_data"] for event in job.events if event["event"] == "runner_on_failed"][-1:]
    assert failure["host"] == "build-01"
    assert failure["res"]["msg"].startswith("build-01: Your patch tasks failed: Upgrade: exit status 100: ")
    assert LOG in failure["res"]["msg"]

    job = awx.run("reboot", f"-i {hosts.inventory} --limit build-01", bcd_reboot_request="january")

    advice = job.artifacts()["bcd_reboot"]["failed"]["build-01"]
    assert "bcd_reboot_request=december" in advice
    assert " -e " not in advice
    assert "in its survey, or else in its template's Variables" in " ".join(job.printed().split())


@pytest.mark.matrix
@pytest.mark.parametrize("playbook", ["status", "plan", "doctor", "verify", "health", "adopt"])
def test_no_playbook_prints_a_list(tmp_path, stock, playbook):
    played = build(tmp_path, {"one": SYSCTL}).play(playbook, variables=stock)
    assert re.search(r"(?m)^(one-01:|path: )", played.out), played.out + played.err
    assert "=> {\n" not in played.out


@pytest.mark.matrix
def test_converge_prints_its_choice_of_branch_and_status_the_mixed_pool(tmp_path, stock):
    sections = {"old": {"nvidia-driver": {"branch": "550"}}, "new": {"nvidia-driver": {"branch": "auto"}}}
    hosts = build(tmp_path, sections, dict.fromkeys(sections, PROFILES["h100-bare"]._replace(nvswitch=0)))
    played = hosts.play("converge", variables=stock)
    [branch] = re.findall(r"new-01: nvidia-driver: Branch (580|595) is the", " ".join(played.err.split()))

    printed = " ".join(hosts.play("status", variables=stock).out.split())
    assert f"Driver branches differ in the default pool: 550 (1): old-01 {branch} (1): new-01" in printed

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The shipped playbooks, run by the real ansible-playbook on simulated hosts."""

from __future__ import annotations

import json
import re
import stat
from pathlib import Path

import pytest

from tests.sim import controller
from tests.sim.few_hosts import SYSCTL, build, put_down

newest_core = pytest.mark.newest_core
TABLE = {"ANSIBLE_CALLBACKS_ENABLED": "bettercompute.bcd.pass_report"}
REFUSED = {"sysctl": {"kernel.core_pattern": "|/tmp/x"}}


# -- the pass report


@pytest.fixture(scope="module")
def reported(tmp_path_factory):
    """Run a play for each outcome. Return the pass report's text and the path of its JSON file."""
    refused = {"bettercompute.bcd.sysctl": {"values": REFUSED["sysctl"]}}
    mistyped = {"bettercompute.bcd.sysctl": {"no_such_option": 1}}
    applied = {"bettercompute.bcd.host_section": {"units": SYSCTL}}
    tasks = {
        "planned": [{"bettercompute.bcd.host_plan": {"units": SYSCTL}}],
        "ignored": [{**refused, "ignore_errors": True}],
        "rescued": [applied, {"block": [mistyped], "rescue": [{"ansible.builtin.meta": "noop"}]}],
        "killed:gone": [applied],
    }
    hosts = build(tmp_path_factory.mktemp("reported"), dict.fromkeys(":".join(tasks).split(":")))
    hosts.host("killed").fault({"at_step": 1, "do": "kill"})
    put_down(hosts.host("gone"))
    book, path = hosts.scratch / "book.json", hosts.scratch / "pass.json"
    book.write_text(json.dumps([{"hosts": name, "gather_facts": False, "tasks": tasks[name]} for name in tasks]))
    variables = {**TABLE, "BCD_PASS_JSON": str(path)}
    played = controller.playbook(str(hosts.scratch), hosts.inventory, str(book), variables=variables)
    return played.out.partition("PASS REPORT")[2], path


def test_the_pass_report_shows_plans_and_tolerated_errors(reported):
    table, _path = reported
    rows = [re.split(" {2,}", line) for line in table.splitlines()]
    assert {row[0]: row[1:3] for row in rows if len(row) == 5} == {
        "host": ["state", "changed"],
        "planned-01": ["progressing (drift)", "-"],
        "ignored-01": ["ignored", "-"],
        "rescued-01": ["converged", "sysctl"],
        "killed-01": ["no result", "-"],
        "gone-01": ["no result", "-"],
    }, table
    assert re.search(r"rescued-01: note: .*no_such_option.*ignored or rescued", table.replace("\n    ", " "))


def test_the_pass_report_shows_a_killed_module(reported):
    table, _path = reported
    assert "killed-01: The module was killed (rc 137), possibly for lack of memory. It is safe to run again." in table
    assert "deserialization" not in table


def test_the_json_report_is_private_and_matches_the_table(reported):
    _table, path = reported
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    document = json.loads(path.read_text())
    assert document["kind"] == "PassReport"
    assert document["version"] == 1
    assert [document["hosts"]["rescued-01"][key] for key in ("state", "changed")] == ["converged", ["sysctl"]]
    assert document["hosts"]["gone-01"]["failures"][0].startswith("Unreachable: ")


# -- plan


@pytest.fixture(scope="module")
def planned(tmp_path_factory):
    """Plan a host for each outcome, in check mode. Return the output and the hosts of the report."""
    absent = [{"allocation_id": "a1", "binding": "BINDING_HOLD", "devices": [{"id": "GPU-0"}]}]
    variables = {
        "drifted": {"bcd_converge_fail_on": "progressing"},
        "holds": {"bcd_devices_assignments": absent},
        "lenient": {"bcd_devices_assignments": absent, "bcd_devices_fail_on": "never", "bcd_converge_fail_on": "never"},
    }
    sections = {
        "drifted": {**SYSCTL, "cpu": {"governor": "performance"}, "gpu-settings": "unmanaged"},
        "holds": {},
        "lenient": REFUSED,
    }
    hosts = build(tmp_path_factory.mktemp("planned"), {**sections, "unset": None}, variables=variables)
    applied = json.dumps({"version": 1, "units": {"gpu-settings": {}}})
    hosts.host("drifted").write("/var/lib/bcd-hostconfig/applied.json", applied, 0o600)
    played = hosts.play("plan", "--check", "-e", f"bcd_report_dir={hosts.scratch}/deep/report", variables=TABLE)
    return played.out, hosts.report("deep/report")["hosts"]


@pytest.mark.matrix
def test_plan_fails_as_configured_and_never_for_drift(planned):
    output, _hosts = planned
    failures = dict(re.findall(r"^(\w+)-01 +: ok=.* failed=(\d)", output, re.MULTILINE))
    assert failures == {"drifted": "0", "holds": "1", "lenient": "0", "unset": "1"}


def test_plan_reports_why_a_host_failed(planned):
    _output, hosts = planned
    assert [hosts["holds-01"][key] for key in ("state", "failing")] == ["failed", ["devices"]]
    assert hosts["holds-01"]["message"] == "devices: a1: GPU-0 not present"
    assert hosts["unset-01"]["state"] == "unknown"
    assert "bcd_converge_units is not defined. Set it to the host's units" in hosts["unset-01"]["message"]


def test_plan_names_what_would_be_removed(planned):
    output, hosts = planned
    assert output.count("drifted-01: would be removed: gpu-settings") == 1
    assert hosts["drifted-01"]["removed"] == ["gpu-settings"]


def test_a_plan_shows_its_steps(planned):
    table = planned[0].partition("PASS REPORT")[2]
    assert re.search(r"^drifted-01 +progressing \(drift\) +.*sysctl, cpu.* +- +-$", table, re.MULTILINE), table
    assert planned[0].count("Set vm.swappiness") == 1
    steps = table.partition("drifted-01 would:")[2]
    assert ". sysctl: Write /etc/sysctl.d/90-bcd.conf\n" in steps
    assert ". cpu: Set the governor of CPU 0 to performance (now: powersave), and 7 similar\n" in steps


@pytest.mark.matrix
@newest_core
def test_plan_reports_a_fleet_with_no_reachable_host(tmp_path: Path) -> None:
    hosts = build(tmp_path, {"gone": SYSCTL})
    put_down(hosts.host("gone"))
    assert hosts.play("plan").rc != 0
    assert hosts.report()["summary"] == {
        **dict.fromkeys(("converged", "progressing", "failed", "unknown", "drifted", "failing"), 0),
        **dict.fromkeys(("reboot_required", "reboot_later"), 0),
        **dict.fromkeys(("hosts", "unreachable"), 1),
        "pools": {},
    }

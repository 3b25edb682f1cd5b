# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every role and playbook notices a misspelt variable, and a typo fails a host with one report."""

from __future__ import annotations

import json
import re

import pytest

from tests.awx.launch import encode_specs
from tests.sim import controller
from tests.sim.few_hosts import SYSCTL, build, state_of
from tests.sim.tree import PROFILES
from tests.tools.paths import TOP

DRY_RUN = ("-e", "bcd_converge_dry_run=true")


def role(name):
    return {"ansible.builtin.import_role": {"name": f"bettercompute.bcd.{name}", "rolespec_validate": False}}


def play(fleet, tasks, *arguments, **more):
    path = fleet.scratch / "play.yml"
    path.write_text(json.dumps([{"hosts": "all", "gather_facts": False, "tasks": tasks}]))
    return controller.playbook(str(fleet.scratch), fleet.inventory, str(path), *arguments, **more)


def rescued(task, *conditions):
    return {"block": [task], "rescue": [{"ansible.builtin.assert": {"that": conditions, "quiet": True}}]}


def test_no_role_or_module_changes_a_host_under_a_supposed_dry_run(tmp_path):
    fleet = build(tmp_path, {"one": SYSCTL}, variables={"one": {"bcd_devices_assignments": []}})
    before = state_of(fleet.host("one"))
    tasks = [role(path.name) for path in (TOP / "roles").iterdir()]
    tasks += [{"bettercompute.bcd.cpu": {"governor": "performance"}}, {"bettercompute.bcd.host_config": {}}]
    refused = [rescued(task, "'use --check' in ansible_failed_result.msg") for task in tasks]
    played = play(fleet, [*refused, {**role("bcd_converge"), "check_mode": True}], *DRY_RUN)
    assert played.rc == 0, played.out
    assert f"rescued={len(tasks) + 1} " in played.out  # bcd_converge has a rescue of its own
    assert state_of(fleet.host("one")) == before


@pytest.mark.matrix
def test_a_dry_run_of_maintenance_stops_the_roles_outside_maintenance(tmp_path):
    variables = {"bcd_maintenance_dry_run": True, "bcd_devices_assignments": []}
    fleet = build(tmp_path, {"one": SYSCTL}, variables={"one": variables})
    before = state_of(fleet.host("one"))
    roles = [role(path.name) for path in (TOP / "roles").iterdir()]
    refused = [rescued(task, "'use --check' in ansible_failed_result.msg") for task in roles]
    played = play(fleet, [*refused, {**role("bcd_converge"), "check_mode": True}])
    assert played.rc == 0, played.out
    assert f"rescued={len(roles) + 1} " in played.out
    converged = fleet.play("converge")
    assert converged.rc == 2
    assert "--check" in converged.out
    assert state_of(fleet.host("one")) == before

    tasks = tmp_path / "drain.yml"
    tasks.write_text(json.dumps([role("bcd_converge")]))
    extra = {"bcd_reboot_dry_run": False, "bcd_reboot_request": "now", "bcd_maintenance_drain_tasks": str(tasks)}
    played = fleet.play("reboot", "-e", json.dumps(extra))
    assert played.rc == 0, played.out
    assert "bcd_converge :" in played.out


@pytest.mark.matrix
@pytest.mark.oldest_core
def test_a_typo_fails_one_task_and_stays_in_the_status(tmp_path):
    errors = {"variable": "is not defined", "unit": "Unknown unit", "setting": "Unknown key"}
    sections = {"variable": None, "unit": {"sysclt": {}}, "setting": {"cpu": {"governer": "performance"}}}
    fleet = build(tmp_path, sections, variables={case: {"error": error} for case, error in errors.items()})
    task = rescued(
        role("bcd_converge"),
        "error in ansible_failed_result.msg and error in bcd_converge_status.msg",
        "bcd_converge_status is failed",
        "bcd_converge_units is undefined or error in bcd_converge_status.units[0].msg",
    )
    played = play(fleet, [task], "--diff", "-e", "bcd_converge_unit=x")
    assert played.rc == 0, played.out
    results = re.sub(r"(?m)^\[ERROR\].*", "", played.out)  # since 2.19, Ansible heads any failure with its message
    assert [results.count(error) for error in errors.values()] == [1, 1, 1]
    assert played.err.count("Unknown variable") == 1


@pytest.mark.matrix
def test_the_role_obeys_module_defaults_unless_its_variable_is_set(tmp_path):
    cases = {"default": {}, "variable": {"bcd_converge_max_disruption": "gpu"}}
    units = {"mig-layout": {"layout": "all-1g.5gb"}}
    fleet = build(tmp_path, dict.fromkeys(cases, units), dict.fromkeys(cases, PROFILES["a100"]), cases)
    defaults = {"group/bettercompute.bcd.all": {"max_disruption": "none"}}
    played = play(fleet, [{**role("bcd_converge"), "module_defaults": defaults}], as_json=True)
    assert played.rc == 0, played.out
    assert {task["host"] for task in played.events()["tasks"] if "HeldBack" in str(task["result"])} == {"default-01"}


def test_the_roles_leave_the_running_host_alone_under_the_units_default_target(tmp_path):
    hold = {"allocation_id": "a", "binding": "BINDING_HOLD", "devices": [{"id": "0"}]}
    fleet = build(tmp_path, {"one": SYSCTL}, variables={"one": {"bcd_devices_assignments": [hold]}})
    defaults = {"group/bettercompute.bcd.units": {"target": "image"}}
    played = play(fleet, [{"block": [role("bcd_converge"), role("bcd_devices")], "module_defaults": defaults}])
    assert played.rc == 0, played.out
    host = fleet.host("one")
    assert "vm.swappiness" in host.read("/etc/sysctl.d/90-bcd.conf")
    assert host.read("/proc/sys/vm/swappiness") == "60\n"
    assert "allocation_id" not in host.read("/var/lib/bcd-hostconfig/asked.json")


@pytest.mark.matrix
@pytest.mark.parametrize("playbook", sorted(path.stem for path in (TOP / "playbooks").glob("*.yml")))
def test_each_playbook_warns_once(tmp_path, playbook):
    fleet = build(tmp_path, {"one": SYSCTL, "two": SYSCTL})
    extra = {"bcd_device_assignments": "x"}
    if playbook == "uninstall":
        extra["bcd_hosts"] = "all"
    if playbook == "node_specs":
        extra["bcd_node_specs_base64"] = encode_specs({name: {"host": []} for name in ("one-01", "two-01")})
    played = fleet.play(playbook, "--check", "-e", json.dumps(extra), variables={"CONTROLLER_HOST": ""})
    assert re.findall(r"Unknown variable (\w+)", played.err) == ["bcd_device_assignments"]

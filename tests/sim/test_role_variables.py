# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Mistakes in variables, overrides and tags, through the shipped playbooks. Each host of a run is one case."""

from __future__ import annotations

import json

import pytest

from tests.sim import controller
from tests.sim.few_hosts import SYSCTL, build

MISSING = "{{ missing }}"
UNITS = {**SYSCTL, "kernel-modules": {"load": ["tun"]}}
SYSCTL_FILE, LOAD_FILE = "/etc/sysctl.d/90-bcd.conf", "/etc/modules-load.d/bcd.conf"
OVERRIDES = {"sysctl": {"vm.swappiness": "{{ 10 * 2 }}"}, "kernel_modules": None}


def failures(played):
    """Return the message of each host's last failed task."""
    events = played.events()
    failed = [event for event in events["tasks"] if event["status"] == "failed"]
    messages = {event["host"]: " ".join(event["result"]["msg"].split()) for event in failed}
    return {host.removesuffix("-01"): messages[host] for host, stats in events["stats"].items() if stats["failures"]}


def applied(host):
    return [unit for unit, path in (("sysctl", SYSCTL_FILE), ("kernel-modules", LOAD_FILE)) if host.read(path)]


def test_converge_fails_the_hosts_with_invalid_variables(tmp_path):
    slips = {
        "only": ("bcd_converge_only", MISSING),
        "limit": ("bcd_converge_max_disruption", MISSING),
        "holds": ("bcd_devices_assignments", [{"allocation_id": MISSING}]),
        "null": ("bcd_devices_assignments", None),
    }
    variables = {host: dict([slip]) for host, slip in slips.items()}
    variables["good"] = {
        "bcd_converge_overrides": OVERRIDES,
        **dict.fromkeys(("bcd_converge_only", "bcd_devices_assignments"), "{{ missing | default(omit) }}"),
    }
    sections = {"only": UNITS, "limit": UNITS, "holds": {}, "null": {}, "good": UNITS}
    hosts = build(tmp_path, sections, variables=variables)
    found = failures(hosts.play("converge", as_json=True))
    assert found.keys() == slips.keys(), found
    for host, (name, value) in slips.items():
        assert f"{name} is {'null' if value is None else 'set but cannot be rendered'}" in found[host]
        assert hosts.host(host).changes() == applied(hosts.host(host)) == []
    assert applied(hosts.host("good")) == ["sysctl"]
    assert hosts.host("good").read("/proc/sys/vm/swappiness") == "20\n"


def test_a_unit_tag_applies_that_unit_and_no_holds(tmp_path):
    variables = {"one": {"bcd_devices_assignments": []}}
    hosts = build(tmp_path, {"one": UNITS}, variables=variables)
    played = hosts.play("converge", "--tags", "kernel_modules,sysctl", "--skip-tags", "sysctl", as_json=True)
    assert played.rc == 0, played.out
    assert applied(hosts.host("one")) == ["kernel-modules"]
    assert not [event for event in played.events()["tasks"] if event["action"].endswith("_devices")]


@pytest.mark.matrix
def test_tags_work_on_an_imported_and_an_included_role(tmp_path):
    hosts = build(tmp_path, dict.fromkeys(("own", "always", "never", "included"), UNITS))
    role = {"name": "bettercompute.bcd.bcd_converge", "rolespec_validate": False}
    tasks = {
        "own": {"ansible.builtin.import_role": role, "tags": ["mine"]},
        "always": {"ansible.builtin.import_role": role, "tags": ["always"]},
        "never": {"ansible.builtin.import_role": role, "tags": ["never", "teardown"]},
        "included": {"ansible.builtin.include_role": role, "tags": ["always"]},
    }
    book = tmp_path / "site.yml"
    book.write_text(json.dumps([{"hosts": key, "gather_facts": False, "tasks": [task]} for key, task in tasks.items()]))
    played = controller.playbook(str(tmp_path), hosts.inventory, str(book), "--tags", "mine,sysctl")
    assert played.rc == 0, played.out
    assert [applied(hosts.host(name)) for name in tasks] == [*[["sysctl", "kernel-modules"]] * 2, [], ["sysctl"]]


@pytest.mark.matrix
def test_plan_uses_tags_and_overrides_and_reports_an_invalid_variable(tmp_path):
    variables = {"one": {"bcd_converge_overrides": OVERRIDES}, "slip": {"bcd_converge_overrides": {"cpu": MISSING}}}
    hosts = build(tmp_path, dict.fromkeys(variables, UNITS), variables=variables)
    played = hosts.play("plan", "--tags", "sysctl", as_json=True)
    found = failures(played)
    assert list(found) == ["slip"], found
    assert "bcd_converge_overrides is set but cannot be rendered" in found["slip"]
    report = json.dumps(hosts.report())
    assert "Set vm.swappiness to 20" in report
    assert "bcd_converge_overrides is set but cannot be rendered" in report


@pytest.mark.parametrize(
    ("playbook", "name"),
    [
        ("converge", "bcd_hosts"),
        ("reboot", "bcd_reboot_dry_run"),
        pytest.param("enroll", "bcd_config_join_pin", marks=pytest.mark.newest_core),
    ],
)
def test_an_invalid_variable_stops_a_playbook_before_it_changes_a_host(tmp_path, playbook, name):
    hosts = build(tmp_path, {"one": UNITS})
    played = hosts.play(playbook, "-e", json.dumps({name: MISSING}))
    assert played.rc != 0
    assert f"{name} is set but cannot be rendered" in " ".join((played.out + played.err).split())
    assert hosts.host("one").changes() == applied(hosts.host("one")) == []

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Through Ansible: whose holds a run edits and releases, and a release that a unit waits for."""

from __future__ import annotations

import json

import pytest

from tests.sim import controller
from tests.sim.few_hosts import build, of_task
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES

pytestmark = in_namespace
HOLDS = "Hold the host's devices"
TABLE = {"ANSIBLE_CALLBACKS_ENABLED": "bettercompute.bcd.pass_report"}
TOOLKIT = {"container-toolkit": {}}


def hold(name, device, **more):
    return {"allocation_id": name, "binding": "BINDING_HOLD", "devices": [device], **more}


def role(**variables):
    imported = {"name": "bettercompute.bcd.bcd_devices", "rolespec_validate": False}
    return {
        "ansible.builtin.import_role": imported,
        "vars": {f"bcd_devices_{key}": it for key, it in variables.items()},
    }


def converge(**variables):
    return {"import_playbook": "bettercompute.bcd.converge", "vars": variables}


def play(hosts, *plays):
    (hosts.scratch / "site.yml").write_text(json.dumps(plays))
    played = controller.playbook(str(hosts.scratch), hosts.inventory, "site.yml", as_json=True)
    assert "dummy-" not in played.out + played.err
    return played


def moves(played):
    results = of_task(played, HOLDS, "gpu-01")
    return [{key: result[key] for key in ("bound", "released") if result.get(key)} for result in results]


@pytest.mark.matrix
def test_a_plays_variable_only_adds_and_the_hosts_releases_only_its_own(tmp_path):
    server, job = hold("server", "1", env=["TOKEN=dummy-old"]), hold("job", "0")
    hosts = build(tmp_path, {"gpu": TOOLKIT}, {"gpu": PROFILES["h100"]}, {"gpu": {"bcd_devices_assignments": [server]}})
    tasks = {"hosts": "all", "gather_facts": False}
    played = play(
        hosts,
        converge(),
        {**tasks, "tasks": [role(assignments=[job]), role(assignments=[{**server, "env": ["TOKEN=dummy-new"]}])]},
        {**tasks, "tasks": [role()]},
        converge(bcd_devices_assignments=[]),
        {**tasks, "tasks": [role(assignments=[{"allocation_id": "job"}], state="absent"), role(assignments=[])]},
    )
    edited = {"bound": ["server"]}
    assert moves(played) == [
        {"bound": ["server"]},
        {"bound": ["job"]},
        edited,
        edited,
        {"released": ["server"]},
        {"released": ["job"]},
        {},
    ]
    assert "bcd_devices_exclusive" in of_task(played, HOLDS, "gpu-01")[-1]["msg"]


def test_one_converge_releases_a_hold_changes_the_layout_and_binds(tmp_path):
    hosts = build(tmp_path, {"gpu": TOOLKIT}, {"gpu": PROFILES["h100"]})
    halves = {**TOOLKIT, "mig-layout": {"layout": "all-3g.40gb"}}
    change = converge(bcd_devices_assignments=[hold("half", "0/gi1/ci0")], bcd_converge_units=halves)
    assert play(hosts, converge(bcd_devices_assignments=[hold("whole", "0")])).rc == 0

    for preview in (("plan",), ("converge", "--check")):
        planned = hosts.play(*preview, "-e", json.dumps(change["vars"]), variables=TABLE)
        text = " ".join(planned.out.split())
        assert "Enable MIG mode on GPU 0" in text, planned.out[-3000:]
        assert "would be released: whole" in text
        assert "Blocked by" not in text

    played = play(hosts, change)
    assert played.rc == 0, played.out[-3000:]
    assert moves(played) == [{"bound": ["half"], "released": ["whole"]}]
    units = of_task(played, "Converge the host", "gpu-01")[-1]
    assert units["section"]["state"] == "CONVERGED"
    assert "whole" not in str(units.get("warnings"))


@pytest.mark.matrix
def test_a_layout_fails_for_a_hold_that_stays(tmp_path):
    kept = {"bcd_devices_assignments": [hold("whole", "0")]}
    hosts = build(tmp_path, {"gpu": TOOLKIT}, {"gpu": PROFILES["h100"]}, {"gpu": kept})
    played = play(hosts, converge(), converge(bcd_converge_units={"mig-layout": {"layout": "all-3g.40gb"}}))
    assert played.rc == 2
    assert moves(played) == [{"bound": ["whole"]}, {}]

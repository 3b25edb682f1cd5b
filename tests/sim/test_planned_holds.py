# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The playbooks pass the plan of the units on to the plan of the holds."""

from __future__ import annotations

import json

import pytest

from tests.sim.few_hosts import build
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES

pytestmark = in_namespace
UNITS = {"mig-layout": {"layout": "all-3g.40gb"}}
HOLDS = [{"allocation_id": "a4", "binding": "BINDING_HOLD", "devices": [{"id": "0/gi1/ci0"}]}]


@pytest.mark.matrix
@pytest.mark.parametrize("command", [["plan"], ["converge", "--check"]])
def test_a_hold_on_a_future_mig_device_fails_no_plan(tmp_path, command):
    spec = tmp_path / "spec.json"
    spec.write_text(json.dumps({"generation": 1, "complete": True, "host": UNITS, "devices": HOLDS}))
    variables = {"spec": {"bcd_node_spec_file": str(spec)}, "own": {"bcd_devices_assignments": HOLDS}}
    hosts = build(tmp_path, {"spec": None, "own": UNITS}, dict.fromkeys(variables, PROFILES["h100"]), variables)

    played = hosts.play(*command, as_json=True)

    assert played.rc == 0, played.out[-3000:]
    results = [task["result"] for task in played.events()["tasks"]]
    results += [result["registered"]["bcd_devices_plan"] for result in results if "registered" in result]
    plans = [result for result in results if "bound" in result]
    assert [step["action"] for plan in plans for step in plan["steps"]] == ["a4: known after mig-layout"] * 2
    assert json.loads((tmp_path / "bcd-status/spec-01.json").read_text())["state"] == "PROGRESSING"


@pytest.mark.matrix
def test_one_spec_releases_a_hold_changes_the_layout_and_binds(tmp_path):
    spec = tmp_path / "spec.json"
    spec.write_text(json.dumps({"generation": 1, "complete": True, "host": UNITS, "devices": HOLDS}))
    hosts = build(tmp_path, {"spec": None}, {"spec": PROFILES["h100"]}, {"spec": {"bcd_node_spec_file": str(spec)}})
    assert hosts.play("converge").rc == 0
    thirds = {"mig-layout": {"layout": "2g.20gb:3"}}
    hold = {**HOLDS[0], "allocation_id": "b", "devices": [{"id": "0/gi3/ci0"}]}
    spec.write_text(json.dumps({"generation": 2, "complete": True, "host": thirds, "devices": [hold]}))

    for playbook, state in (("plan", "PROGRESSING"), ("converge", "PROGRESSING"), ("converge", "CONVERGED")):
        played = hosts.play(playbook)
        status = json.loads((tmp_path / "bcd-status/spec-01.json").read_text())
        assert played.rc == 0, played.out[-3000:]
        assert status["sections"]["devices"]["state"] == state
        assert status["sections"]["devices"]["failures"] == []

    assert [event["type"] for event in status["events"]] == ["AllocationBound", "AllocationReleased", "AllocationBound"]

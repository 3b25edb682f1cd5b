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


@pytest.mark.matrix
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


HALVES = {**TOOLKIT, "mig-layout": {"layout": "all-3g.40gb"}}


@pytest.mark.matrix
def test_one_converge_splits_a_gpu_and_moves_its_hold_to_a_slice(tmp_path):
    hosts = build(tmp_path, {"gpu": TOOLKIT}, {"gpu": PROFILES["h100"]})
    change = converge(bcd_devices_assignments=[hold("llm", {"profile": "3g.40gb"})], bcd_converge_units=HALVES)
    assert play(hosts, converge(bcd_devices_assignments=[hold("llm", {"count": 1})])).rc == 0

    planned = hosts.play("plan", "-e", json.dumps(change["vars"]), variables=TABLE)
    text = " ".join(planned.out.split())
    assert "Enable MIG mode on GPU 0" in text, planned.out[-3000:]
    assert "would be released: llm" in text

    played = play(hosts, change, change)
    assert played.rc == 0, played.out[-3000:]
    assert moves(played) == [{"bound": ["llm"]}, {}]
    assert "/gi" in of_task(played, HOLDS, "gpu-01")[-1]["chosen"]["llm"][0]


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("before", "held", "after", "device"),
    [
        pytest.param(TOOLKIT, "0", HALVES, "0/gi1/ci0", id="by its id"),
        pytest.param(HALVES, {"profile": "3g.40gb"}, {"mig-layout": {"layout": "off"}}, {"count": 1}, id="back"),
        pytest.param(
            HALVES, {"profile": "3g.40gb"}, {"mig-layout": {"layout": "3g.40gb,1g.10gb:3"}}, None, id="only the layout"
        ),
        pytest.param(
            TOOLKIT, "0", {"gpu-sharing": {"mode": "mps"}}, {"count": 1, "device_class": "gpu.slot"}, id="MPS"
        ),
    ],
)
def test_a_hold_moves_with_its_unit(tmp_path, before, held, after, device):
    hosts = build(tmp_path, {"gpu": TOOLKIT}, {"gpu": PROFILES["h100"]})
    assert play(hosts, converge(bcd_devices_assignments=[hold("llm", held)], bcd_converge_units=before)).rc == 0
    change = converge(bcd_devices_assignments=[hold("llm", device or held)], bcd_converge_units={**TOOLKIT, **after})
    previewed = hosts.play("converge", "--check", "-e", json.dumps(change["vars"]), variables=TABLE)
    assert "Blocked by" not in previewed.out
    played = play(hosts, change)
    assert played.rc == 0, played.out[-3000:]
    assert moves(played) == [{"bound": ["llm"]}]


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("device", "limit"),
    [
        pytest.param({"count": 1}, "gpu", id="the layout leaves no whole GPU"),
        pytest.param({"profile": "1g.10gb"}, "gpu", id="the layout lacks the profile"),
        pytest.param({"profile": "3g.40gb"}, "service", id="held back"),
    ],
)
def test_a_hold_stays_if_its_move_would_not_succeed(tmp_path, device, limit):
    hosts = build(tmp_path, {"gpu": TOOLKIT}, {"gpu": PROFILES["h100"]})
    assert play(hosts, converge(bcd_devices_assignments=[hold("llm", {"count": 1})])).rc == 0
    change = {"bcd_devices_assignments": [hold("llm", device)], "bcd_converge_max_disruption": limit}
    played = play(hosts, converge(bcd_converge_units=HALVES, **change))
    assert played.rc == 2
    assert moves(played) == [{}]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The units that an action plugin computes for a pool's host equal those that Ansible renders from the templates."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.host_variables import TEMPLATES, units_of
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import Variables
from tests.sim import controller

POOL = {
    "name": "a",
    "site": "fra",
    "class": "gpu-host",
    "labels": {"rack": "r1"},
    "policy": {"migLayout": "all-1g.10gb"},
}
UNITS = {"mig-layout": {"from": "pool"}, "sysctl": {"vm.swappiness": 10, "when": "rack == 'r1' and site == 'fra'"}}
OF_POOL = {**TEMPLATES, "bcd_pool_config": POOL, "bcd_profile_config": {"name": "p", "hostConfig": UNITS}}
BUSY = {"bcd": {"gpus": [{"uuid": "GPU-1", "index": 0, "layout": "7g.80gb", "allocations": ["a1"]}]}}
HOSTS: dict[str, dict[str, Any]] = {
    "plain": {},
    "labelled": {"bcd_labels": {"rack": "r2"}},
    "elsewhere": {"bcd_labels": {"site": "ber"}},
    "unlabelled": {"bcd_labels": None},
    "bare": {"bcd_profile_config": None},
    "busy": {"ansible_facts": BUSY},
    "signed": {"bcd_converge_signed_spec": {}},
}


def test_computed_units_equal_the_units_that_ansible_renders(tmp_path: Path) -> None:
    hosts, book = tmp_path / "hosts.json", tmp_path / "play.yml"
    hosts.write_text(json.dumps({"all": {"hosts": {"one": {"ansible_connection": "local"}}}}), encoding="utf-8")
    tasks = [{"ansible.builtin.debug": {"msg": "{{ bcd_converge_units }}"}, "vars": own} for own in HOSTS.values()]
    book.write_text(json.dumps([{"hosts": "all", "gather_facts": False, "vars": OF_POOL, "tasks": tasks}]))
    played = controller.playbook(str(tmp_path), str(hosts), str(book), as_json=True)
    ours: dict[str, Any] = {name: units_of(Variables({**OF_POOL, **own}, None)) for name, own in HOSTS.items()}
    assert [task["result"]["msg"] for task in played.events()["tasks"]] == list(ours.values())
    assert ours["labelled"] == {"mig-layout": {"layout": "all-1g.10gb"}}
    assert ours["busy"] == {"mig-layout": {"layout": "all-1g.10gb"}, "sysctl": {"vm.swappiness": 10}}


@pytest.mark.parametrize(
    "own",
    [
        {"bcd_converge_units": "{{ others }}"},
        {"bcd_fleet_labels": {"rack": "r2"}},
        {"bcd_labels": {"rack": "{{ rack }}"}},
        {"bcd_pool_config": "{{ other }}"},
        {"bcd_pool_config": {**POOL, "policy": {}}},
        {"bcd_converge_wire_units": []},
    ],
)
def test_unusual_input_is_left_to_ansible(own: dict[str, Any]) -> None:
    assert units_of(Variables({**OF_POOL, **own}, None)) is None

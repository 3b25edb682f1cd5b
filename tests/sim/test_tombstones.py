# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A call of a removed plugin prints its tombstone."""

from __future__ import annotations

import json

import pytest
import yaml

from tests.compat.removed import REMOVED
from tests.sim import controller
from tests.tools.paths import TOP


def call(kind, name):
    """Return a task that calls the plugin when it runs. A plain module name would end the run while it is parsed."""
    plugin = f"bettercompute.bcd.{name}"
    tasks = {
        "module": {"action": f"{{{{ '{plugin}' }}}}"},
        "filter": {"ansible.builtin.debug": {"msg": f"{{{{ 1 | {plugin} }}}}"}},
        "lookup": {"ansible.builtin.debug": {"msg": f"{{{{ lookup('{plugin}') }}}}"}},
    }
    return {"name": f"{kind} {name}", "ignore_errors": True, **tasks[kind]}


@pytest.mark.oldest_core
def test_each_removed_plugin_fails_and_names_its_successor(tmp_path):
    removed = [(kind, name) for kind, names in REMOVED.items() for name in names]
    play = tmp_path / "play.yml"
    play.write_text(json.dumps([{"hosts": "localhost", "gather_facts": False, "tasks": [call(*it) for it in removed]}]))

    played = controller.playbook(str(tmp_path), "localhost,", str(play), "-c", "local", as_json=True)

    assert played.rc == 0, played.out + played.err
    messages = {event["task"]: " ".join(event["result"]["msg"].split()) for event in played.events()["tasks"]}
    routing = yaml.safe_load((TOP / "meta/runtime.yml").read_text(encoding="utf-8"))["plugin_routing"]
    for kind, name in removed:
        advice = routing["modules" if kind == "module" else kind][name]["tombstone"]["warning_text"]
        assert REMOVED[kind][name] in advice
        assert advice in messages[f"{kind} {name}"]
        assert "2.0.0" in messages[f"{kind} {name}"]

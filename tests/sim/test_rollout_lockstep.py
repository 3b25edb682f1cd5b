# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A task file with `pause`, which Ansible runs only under the linear strategy, in a playbook that imports ours."""

from __future__ import annotations

import json

import pytest

from tests.sim import controller
from tests.sim.driver_rollout import stats
from tests.sim.few_hosts import SYSCTL, build, of_task


@pytest.mark.matrix
def test_a_pause_runs_in_every_wave_and_a_later_play_follows_a_failure(tmp_path):
    names = ("a", "b", "c", "d")
    hosts = build(tmp_path, dict.fromkeys(names, SYSCTL))
    tasks = [
        {"ansible.builtin.pause": {"seconds": 1}},
        {"ansible.builtin.fail": {"msg": "Too slow."}, "when": "inventory_hostname == 'c-01'"},
    ]
    (tmp_path / "verify.yml").write_text(json.dumps(tasks), encoding="utf-8")
    given = {"bcd_rollout_verify_tasks": str(tmp_path / "verify.yml"), "bcd_rollout_max_unavailable": 2}
    later = {"hosts": "all", "gather_facts": False, "tasks": [{"name": "Notify", "ansible.builtin.debug": {}}]}
    site = [{"import_playbook": "bettercompute.bcd.rollout", "vars": given}, later]
    (tmp_path / "site.yml").write_text(json.dumps(site), encoding="utf-8")
    played = controller.playbook(str(tmp_path), hosts.inventory, "site.yml", as_json=True, timeout=300)
    end = stats(played)
    assert end["changed"] == ["a-01", "b-01"]
    assert end["failed"] == {"c-01": "Too slow."}
    assert list(end["left_out"]) == ["d-01"]
    assert played.rc == 2
    assert len(of_task(played, "Notify", "d-01")) == 1

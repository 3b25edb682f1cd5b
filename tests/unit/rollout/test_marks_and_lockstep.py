# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When a rollout's marks end, the soak of a resumed run, and the task files that need the linear strategy."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.task_files import needs_lockstep
from tests.unit.rollout.fleet import Fleet, Killed


def kill_when(is_time):
    def hook(_operation, perform):
        if is_time():
            raise Killed
        return perform()

    return hook


def test_a_run_beside_an_unfinished_canary_removes_no_mark(tmp_path):
    fleet = Fleet(tmp_path, 3)
    fleet.run(hook=kill_when(lambda: fleet["a0"].phase == "applying"))
    fleet.let_leases_expire()
    assert list(fleet.run(limit=["a1", "a2"]).stats["left_out"]) == ["a1", "a2"]
    assert fleet.having(is_marked=True) == ["a0", "a1", "a2"]


def test_hosts_outside_the_limit_are_marked_for_as_long_as_the_canary_is_unfinished(tmp_path):
    fleet = Fleet(tmp_path, {"a": 2, "b": 2})
    fleet.run(limit=["a0"], hook=kill_when(lambda: fleet["a0"].phase == "applying"))
    assert fleet.run(limit=["b0"]).stats["changed"] == ["b0"]
    assert fleet.having(is_marked=True) == ["a0", "a1"]


def test_a_run_that_was_killed_after_its_canary_soaks_when_it_is_resumed(tmp_path):
    fleet = Fleet(tmp_path, 2)
    fleet.run(hook=kill_when(lambda: fleet["a0"].phase == "done"))
    fleet.let_leases_expire()
    started = fleet.clock.now
    assert fleet.run(soak=3600).stats["changed"] == ["a1"]
    assert fleet.clock.now - started >= 3600


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("- command: pause the balancer\n- wait_for: {timeout: 5}", False),
        ("- block: [{debug: {}}]\n  always: [{ansible.builtin.pause: {seconds: 1}}]", True),
        ("- debug: {}\n  run_once: true", True),
        ("- include_tasks: plain.yml", False),
        ("- import_tasks: {file: pausing.yml}", True),
        ("- include_tasks: '{{ name }}'", True),
        ("- include_tasks: own.yml", True),
        ("- include_role: {name: balancer}", True),
        ("$ANSIBLE_VAULT;1.1;AES256\n3132\n", True),
    ],
)
def test_which_task_files_need_lockstep(tmp_path, text, expected):
    for name, content in {"own": text, "plain": "- debug: {}", "pausing": "- pause: {seconds: 1}"}.items():
        (tmp_path / f"{name}.yml").write_text(content, encoding="utf-8")
    assert needs_lockstep(tmp_path / "own.yml") is expected


def test_a_run_beside_a_canary_that_no_longer_answers_removes_no_mark(tmp_path):
    def lose_canary(operation, perform):
        return {"unreachable": True, "msg": "No route."} if operation.machine.name == "a0" else perform()

    fleet = Fleet(tmp_path, 2)
    fleet.run(hook=kill_when(lambda: fleet["a0"].phase == "applying"))
    fleet.let_leases_expire()
    assert list(fleet.run(limit=["a1"], hook=lose_canary).stats["left_out"]) == ["a1"]
    assert fleet["a1"].is_marked

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The task files that need the linear strategy."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.variables.task_files import needs_lockstep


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

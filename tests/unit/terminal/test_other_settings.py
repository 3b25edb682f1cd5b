# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The lines on dropped units, removed settings and other writers."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal import verdicts
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.changes import describe_changes
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.pass_table import PassReport
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import Variables

SYSCTL = {"unit": "sysctl", "state": "converged", "changed": False, "pending": [], "steps": []}
SECTION = {"section": {"state": "CONVERGED"}, "units": [SYSCTL]}
TASKS = {"writer": "task", "unit": "hugepages", "settings": ["pages2m"]}
SHARED = {**SECTION, "dropped": ["cpu"], "others": [TASKS], "unlisted": ["cpu", "hugepages", "iommu"]}
DROPPED = "No longer listed, but still on the host: cpu. To remove, set cpu: absent."
UNLISTED = "Not in this input, and left alone: iommu."


def details(*results, planned=False):
    report = PassReport()
    for result in results:
        report.add("a", result, planned)
    return report.details()


def test_a_pass_names_only_dropped_units():
    assert details(SHARED) == [f"a: {DROPPED}"]


def test_a_plan_names_each_unit_once():
    others = "Set by a task or a play: hugepages (pages2m)."
    assert details(SHARED, planned=True) == [f"a: {DROPPED}", f"a: {others}", f"a: {UNLISTED}"]


def test_a_unit_that_a_later_task_lists_is_not_dropped():
    assert details(SHARED, {**SYSCTL, "unit": "cpu"}) == []


def test_a_removed_setting_is_named_even_without_a_step():
    result = {**SECTION, "units": [{**SYSCTL, "removed_settings": ["a", "b"]}]}
    assert describe_changes(result, "a", planned=False) == ["a changed: sysctl (removed settings: a, b)"]
    assert details(result) == ["a: sysctl: Removed the settings a, b."]
    assert details(result, planned=True) == ["a: sysctl: Would remove the settings a, b."]


def test_a_status_names_the_units_that_its_own_inventory_has_dropped(monkeypatch):
    monkeypatch.setattr(verdicts, "verdict", lambda *_arguments: "")
    monkeypatch.setattr(verdicts, "show", lambda _task, lines, *_arguments: lines)
    own = [{"writer": "named site", "unit": unit, "settings": []} for unit in ("sysctl", "cpu", "holds")]
    status = {
        "units": [{"unit": unit} for unit in ("sysctl", "hugepages", "iommu")],
        "writers": [*own, {**TASKS, "writer": "inventory"}],
    }
    values = {"inventory_hostname": "a", "bcd_status": status, "bcd_writer": "site"}
    host = Variables({**values, "bcd_converge_units": {"sysctl": {}}}, None)

    assert verdicts.judge_status(None, host) == [DROPPED, UNLISTED]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The line that names what a role's task has changed."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.changes import describe_changes

ACKNOWLEDGED = {"unit": "devices", "changed": True, "pending": []}


def test_only_changed_units_are_named():
    result = {"section": {}, "units": [{"unit": "sysctl", "changed": False}, {"unit": "cpu", "changed": True}]}
    assert describe_changes(result, "a", planned=False) == ["a changed: cpu"]
    assert describe_changes(result, "a", planned=True) == ["a would change: cpu"]


def test_new_holds_are_named():
    result = {**ACKNOWLEDGED, "section": {}, "bound": ["job_1", "job_2"], "kept": ["job_0"]}
    assert describe_changes(result, "a", planned=False) == ["a changed: devices (new holds: job_1, job_2)"]


def test_an_acknowledgement_changes_no_hold():
    assert describe_changes(ACKNOWLEDGED, "a", planned=False) == []

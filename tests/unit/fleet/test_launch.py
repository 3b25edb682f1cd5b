# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which host patterns and inventory sources stop a play. tests/sim/test_runner.py launches real jobs."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.launch import pattern_error, unread_fleet_error

GROUPS = {"all": ["gpu-01"], "gpus": ["gpu-01"], "bcd_pool_a": ["gpu-01"], "bcd_pool_b": []}
JOB = {"awx_job_id": 1}
SLICE = {**JOB, "awx_workflow_job_id": 2}
LAUNCHES = {
    "shell": {},
    "job": JOB,
    "slice": {**SLICE, "bcd_fleet_export": {"hosts": "gpu-01,db-01"}},
    "unlisted": SLICE,  # of an inventory that is no FleetConfig, or that an earlier release synced
    "mixed": {**SLICE, "bcd_fleet_export": {"hosts": "db-01"}},  # gpu-01 is from another source
}
ALL = " ".join(LAUNCHES)
TAB = "plugin: bettercompute.bcd.fleet\nversion: 1\npools:\n\t- {name: a, site: fra, class: c, hosts: {h1: {}}}\n"
VALID = json.dumps({"version": 1, "pools": []})


@pytest.mark.parametrize(
    ("pattern", "failing"),
    [
        *((valid, "") for valid in ("all", "bcd_pool_b", "gpus:&bcd_pool_b", "gpu-0*", "gpus[0:1]", "~gpu-\\d+")),
        *((valid, "") for valid in ("localhost", "all:!bcd_mig_gate", "all:!maintenance*", ["gpus", "gpu-01"], [])),
        *((typo, ALL) for typo in ("bcd_pool_c", "bcd_pol_*", "", " ")),
        *((typo, "job slice unlisted mixed") for typo in ("gpus,bcd_pool_c", "all:!bcd_pool_c")),
        *((typo, "shell job slice") for typo in ("gpsu", "gpu-1", "cpu*", "~(", ["gpsu"], "gpsu:!gpu-01", "gpus:&fra")),
        *((typo, "job slice") for typo in ("gpus:cpus", "all:!dbs", "!dbs")),
        ("db-01", "shell job"),
    ],
)
def test_a_name_that_does_not_exist_fails_unless_another_slice_may_have_it(pattern, failing):
    def fails(variables):
        return pattern_error(pattern, {"groups": GROUPS, **variables}, variables)

    assert [name for name, variables in LAUNCHES.items() if fails(variables)] == failing.split()


@pytest.mark.parametrize(
    ("name", "text", "hosts", "message"),
    [
        ("fleet.yml", TAB, ["other"], "Replace the tab in line 4"),
        ("fleet.yml", TAB.replace("version:", "version"), ["other"], "not valid JSON or YAML"),
        ("fleet.json", '{"version": 1, "pools" [', [], "not valid JSON or YAML"),
        ("fleet.json", None, [], "No such file"),
        ("fleet.json", VALID, [], "enable_plugins"),
        ("prod.json", VALID, [], "Rename the file"),
        ("fleet.yml", "all: {hosts: {other: }}", ["other"], ""),
        ("hosts.yml", "all: {}", [], ""),
        ("gpu-fleet.yml", "all: {}", [], ""),
        ("hosts.yml", "all: {vars: {version: 1, pools: [a]}}", ["other"], ""),
        ("fleet.yml", "all: {vars: {key: !vault x}}", ["other"], ""),
        ("prod.json", VALID, ["other"], "Rename the file"),
        ("fleet", VALID, [], "Rename the file"),
        ("tab.yml", TAB, ["other"], "Rename the file"),
        ("fleet.json", None, ["other"], "No such file"),
        ("fleet.json", VALID[:14], ["other"], "not valid JSON or YAML"),
    ],
)
def test_a_fleet_config_that_was_not_read_fails(tmp_path, name, text, hosts, message):
    if text is not None:
        (tmp_path / name).write_text(text)
    play = {"groups": {"all": hosts}, "ansible_inventory_sources": [str(tmp_path / name)]}
    error = unread_fleet_error(play)
    assert message in error
    assert bool(error) == bool(message)

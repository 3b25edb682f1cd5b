# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A pool's policy installs the device plugin, but switches no installed one to DRA."""

from __future__ import annotations

import json

import pytest

from tests.compat.versions import simulated

UNIT_FILE = "etc/systemd/system/bcd-device-plugin.service"
VARIABLES = "bcd_enroll_helper=false bcd_enroll_agent=false bcd_device_plugin_gpu_resource=invalid"


def warnings(run):
    return " ".join([run.stderr, *(warning for task in run.tasks for warning in task["warnings"])])


@pytest.mark.matrix
def test_the_policy_installs_the_plugin_unless_the_host_declines(current, tmp_path):
    trees = current.build_fleet(tmp_path, plain="debian", declined="debian")
    own = {"plain-01": {}, "declined-01": {"bcd_device_plugin_state": "absent"}}
    pool = {"name": "a", "site": "fra", "class": "gpu", "policy": {"kubernetes": {"gpu": "device-plugin"}}}
    pool["hosts"] = simulated(trees, own)["all"]["hosts"]
    fleet = tmp_path / "fleet.yml"
    fleet.write_text(json.dumps({"plugin": "bettercompute.bcd.fleet", "version": 1, "pools": [pool]}))

    # The invalid name stops the role at the first step of an installation.
    options = ("--check", "-e", VARIABLES)
    run = current.play("enroll", fleet, *options, check=False)

    installing = sorted(line.partition(":")[0] for line in run.failures() if "Invalid resource name" in line)
    assert installing == ["plain-01"]
    assert run.stats["declined-01"]["failures"] == 0


@pytest.mark.matrix
@pytest.mark.parametrize("policy", [{}, {"gpu": True}])
def test_the_policys_api_switches_no_installed_plugin(current, tmp_path, policy):
    own = {
        "plain": {},
        "old": {},
        "dra": {},
        "switch": {"bcd_device_plugin_api": "dra"},
        "new": {"bcd_device_plugin_state": "present"},
    }
    trees = current.build_fleet(tmp_path, **dict.fromkeys(own, "debian"))
    for name, option in (("old", ""), ("switch", ""), ("dra", " --api=dra")):
        (trees / f"{name}-01" / UNIT_FILE).write_text(f"[Service]\nExecStart=bcd device-plugin{option}\n")
    pool = {"name": "a", "site": "fra", "class": "gpu", "policy": {"kubernetes": {**policy, "gpuApi": "dra"}}}
    pool["hosts"] = simulated(trees, {f"{name}-01": variables for name, variables in own.items()})["all"]["hosts"]
    fleet = tmp_path / "fleet.yml"
    fleet.write_text(json.dumps({"plugin": "bettercompute.bcd.fleet", "version": 1, "pools": [pool]}))
    run = current.play("enroll", fleet, "--check", "-e", VARIABLES, check=False)
    checks = [task for task in run.tasks if task["task"].endswith("Check that the cluster has DRA")]
    with_dra = {task["host"] for task in checks if task["status"] != "skipped"}
    assert with_dra == {"plain-01", "dra-01", "switch-01", "new-01"}
    assert all("Invalid resource name" in line for line in run.failures())
    assert {line.partition(":")[0] for line in run.failures()} == {*with_dra, "old-01"}
    assert "policy.kubernetes.gpuApi does not switch" in warnings(run)

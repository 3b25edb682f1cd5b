# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Release 0.1.0 ignored policy.kubernetes.gpu, and 1.0.0 installed the device plugin for it. Both ignored gpuApi."""

from __future__ import annotations

import json

import pytest

from tests.compat.versions import simulated

UNIT_FILE = "etc/systemd/system/bcd-device-plugin.service"


def warnings(run):
    return " ".join([run.stderr, *(warning for task in run.tasks for warning in task["warnings"])])


def test_the_policy_alone_maintains_a_plugin_but_installs_none(current, tmp_path):
    trees = current.build_fleet(tmp_path, plain="debian", installed="debian", asked="debian")
    (trees / "installed-01" / UNIT_FILE).write_text("[Service]\n")
    own = {"plain-01": {}, "installed-01": {}, "asked-01": {"bcd_device_plugin_state": "present"}}
    pool = {"name": "a", "site": "fra", "class": "gpu", "policy": {"kubernetes": {"gpu": "device-plugin"}}}
    pool["hosts"] = simulated(trees, own)["all"]["hosts"]
    fleet = tmp_path / "fleet.yml"
    fleet.write_text(json.dumps({"plugin": "bettercompute.bcd.fleet", "version": 1, "pools": [pool]}))

    # The invalid name stops the role at the first step of an installation.
    options = ("--start-at-task", "Find the device plugin", "-e", "bcd_device_plugin_gpu_resource=invalid")
    run = current.play("enroll", fleet, *options, check=False)

    installing = sorted(line.partition(":")[0] for line in run.failures() if "Invalid resource name" in line)
    assert installing == ["asked-01", "installed-01"]
    assert run.stats["plain-01"]["failures"] == 0
    assert run.stats["plain-01"]["changed"] == 0
    assert "set bcd_device_plugin_state to present" in " ".join(run.results("plain-01")[-1]["msg"].split())
    assert "The pool has policy.kubernetes.gpu" in warnings(run)


@pytest.mark.matrix
@pytest.mark.parametrize(("policy", "maintained"), [({}, []), ({"gpu": True}, ["old-01"])])
def test_the_policys_api_alone_checks_no_cluster_and_switches_no_plugin(current, tmp_path, policy, maintained):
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
    variables = "bcd_enroll_helper=false bcd_enroll_agent=false bcd_device_plugin_gpu_resource=invalid"
    run = current.play("enroll", fleet, "--check", "-e", variables, check=False)
    checks = [task for task in run.tasks if task["task"].endswith("Check that the cluster has DRA")]
    with_dra = {task["host"] for task in checks if task["status"] != "skipped"}
    assert with_dra == {"dra-01", "switch-01", "new-01"}
    assert all("Invalid resource name" in line for line in run.failures())
    assert {line.partition(":")[0] for line in run.failures()} == {*with_dra, *maintained}
    assert "policy.kubernetes.gpuApi does not switch" in warnings(run)

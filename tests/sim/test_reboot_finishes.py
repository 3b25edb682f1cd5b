# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The reboot playbook applies the units that waited on the reboot."""

from __future__ import annotations

import json

import pytest

from tests.sim.few_hosts import RECORDS, SYSCTL, build
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES

pytestmark = [pytest.mark.newest_core, in_namespace]
GPU_UNITS = {"fabric-manager": {}, "gpu-settings": {"powerLimitWatts": 500}, "container-toolkit": {}, **SYSCTL}


def section(branch):
    return json.dumps({"bcd_converge_units": {"nvidia-driver": {"branch": branch}, **GPU_UNITS}})


@pytest.mark.matrix
def test_the_gpu_units_follow_the_new_driver_and_nothing_else_is_applied(tmp_path):
    hosts = build(tmp_path, {"gpu": None}, {"gpu": PROFILES["nvswitch"]})
    host = hosts.host("gpu")
    assert hosts.play("converge", "-e", section("580")).rc == 0
    with host.gpus() as gpus:
        gpus.occupy(0, pid=4242)
    at_once = ("-e", "bcd_converge_spare_driver=false")
    assert "reboot the node" in hosts.play("converge", "-v", "-e", section("550"), *at_once).out
    host.write("/etc/sysctl.d/90-bcd.conf", host.read("/etc/sysctl.d/90-bcd.conf") + "# drifted\n")
    accepted = host.read(f"{RECORDS}/asked.json")

    # The variables lack every unit but one, and have a value that the host has not accepted.
    variables = {"bcd_converge_units": {"nvidia-driver": {"branch": "550"}, "gpu-settings": {"powerLimitWatts": 400}}}
    played = hosts.play("reboot", "-e", json.dumps({**variables, "bcd_reboot_ignore_processes": True}), as_json=True)
    assert played.rc == 0, played.out
    assert host.read(f"{RECORDS}/asked.json") == accepted
    planned = hosts.play("plan", "-e", section("550"), as_json=True)
    assert planned.events()["tasks"][0]["result"]["registered"]["bcd_plan"]["unconverged"] == ["sysctl"]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Release 0.1.0 ignored policy.kubernetes.gpu, and 1.0.0 installed the device plugin for it."""

from __future__ import annotations

import json

from tests.compat.versions import simulated

UNIT_FILE = "etc/systemd/system/bcd-device-plugin.service"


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
    assert (run.stats["plain-01"]["failures"], run.stats["plain-01"]["changed"]) == (0, 0)
    assert "set bcd_device_plugin_state to present" in " ".join(run.results("plain-01")[-1]["msg"].split())

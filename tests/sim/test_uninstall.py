# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The uninstall playbook on simulated hosts: named hosts, the advice for a hold, check mode, and what is left."""

from __future__ import annotations

import json
import re
import shlex
from pathlib import Path

from tests.sim import controller, fleet
from tests.sim.host import SimulatedHost
from tests.sim.tree import PROFILES

UNINSTALL = "bettercompute.bcd.uninstall"


def test_a_named_host_is_left_without_bcd(tmp_path):
    scratch = str(tmp_path / "fleet")
    inventory = fleet.make(scratch, [fleet.Hosts("gpu", PROFILES["h100"])])
    tree = Path(scratch, "trees/gpu-01")
    SimulatedHost(str(tree)).describe_gpus()
    with SimulatedHost(str(tree)).gpus() as gpus:
        hold = {"allocation_id": "a1", "binding": "BINDING_HOLD", "devices": [{"id": gpus.cards[0].uuid}]}

    def play(*arguments):
        return controller.playbook(scratch, inventory, *arguments, as_json=True)

    def last_message(played):
        return [task["result"]["msg"] for task in played.events()["tasks"] if "msg" in task["result"]][-1]

    def traces():
        found = (path for folder in ("etc", "var", "run") for path in (tree / folder).rglob("*bcd*"))
        return {f"/{path.relative_to(tree)}" for path in found}

    units = ("-e", json.dumps({"bcd_converge_units": {"sysctl": {"vm.swappiness": 10}}}))
    assert play("bettercompute.bcd.converge", *units, "-e", json.dumps({"bcd_devices_assignments": [hold]})).rc == 0

    unnamed = play(UNINSTALL)
    assert unnamed.rc != 0
    assert "needs its hosts named" in unnamed.err

    refused = play(UNINSTALL, "--limit", "gpu-01")
    assert refused.rc == 2
    release = re.search(r"bettercompute.bcd.converge --limit gpu-01 -e '.*'", last_message(refused))[0]
    assert play(*shlex.split(release), *units).rc == 0

    before = traces()
    for name in ("bcd_uninstall_dry_run", "bcd_maintenance_dry_run"):
        assert "use --check" in last_message(play(UNINSTALL, "-e", "bcd_hosts=all", "-e", f"{name}=true"))
    preview = last_message(play(UNINSTALL, "-e", "bcd_hosts=all", "--check"))
    assert traces() == before
    report = last_message(play(UNINSTALL, "-e", "bcd_hosts=all"))
    assert report[1:] == preview[1:]
    assert "  /etc/sysctl.d/90-bcd.conf (sets kernel parameters at boot)" in report
    assert traces() == {"/etc/sysctl.d/90-bcd.conf"}

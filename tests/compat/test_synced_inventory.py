# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""AWX keeps the templates that a release's FleetConfig gave each host, and jobs use them until the next sync."""

from __future__ import annotations

import json

from tests.compat.versions import controller

PROFILE = {
    "sysctl": {"vm.swappiness": 10, "when": "rack == r1"},
    "kernel-modules": {"load": ["tun"], "when": "rack == r2"},
}


def test_the_inventory_that_the_release_exported_gives_the_same_units(release, current, tmp_path):
    local = {**controller()["all"]["hosts"]["localhost"], "bcd_labels": {"rack": "r1"}}
    pool = {"name": "vm", "site": "fra", "class": "vps-host", "profile": "kvm", "hosts": {"vm-01": local}}
    document = {"version": 1, "profiles": [{"name": "kvm", "hostConfig": PROFILE}], "pools": [pool]}
    fleet = tmp_path / "fleet.yml"
    fleet.write_text(json.dumps({"plugin": "bettercompute.bcd.fleet", **document}))
    exported = release.python("-m", "ansible", "inventory", "-i", fleet, "--list", "--export")
    assert "bettercompute.bcd.host_units" in exported
    script = tmp_path / "synced"  # as AWX gives it to a job
    script.write_text(f"#!/bin/sh\ncat <<'END'\n{exported}\nEND\n")
    script.chmod(0o755)

    shown = ["{{ bcd_converge_units }}", "{{ lookup('bettercompute.bcd.converge_units') }}"]
    run = current.play([{"ansible.builtin.debug": {"msg": shown}}], script)

    assert run.results("vm-01")[0]["msg"] == [{"sysctl": {"vm.swappiness": 10}}] * 2
    assert "DEPRECATION" not in run.stderr

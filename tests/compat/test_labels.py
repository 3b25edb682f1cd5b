# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A FleetConfig whose `when` tests labels that it does not type gives a release's hosts the units that they have."""

from __future__ import annotations

import json

import pytest

from tests.compat.hosts import read_files
from tests.compat.versions import RELEASES, simulated

HOST = "amd-01"  # has no GPUs
UNITS = {
    "sysctl": {"vm.swappiness": 10, "when": "cpu.vendor != amd"},
    "kernel-modules": {"load": ["tun"], "when": "not gpu.count"},
    "cpu": {"governor": "performance", "when": "cpu.vendor == 'amd'"},
}


def applied(tree):
    return sorted(json.loads((tree / "var/lib/bcd-hostconfig/applied.json").read_text())["units"])


@pytest.mark.matrix
def test_discovery_neither_removes_nor_adds_a_unit_unasked(release, current, tmp_path):
    tree = release.build_fleet(tmp_path, amd="amd") / HOST
    pool = {"name": "vm", "site": "fra", "class": "vps-host", "profile": "kvm"}
    document = {
        "plugin": "bettercompute.bcd.fleet",
        "version": 1,
        "profiles": [{"name": "kvm", "hostConfig": UNITS}],
        "pools": [{**pool, "hosts": simulated(tree.parent, {HOST: {}})["all"]["hosts"]}],
    }
    fleet = tmp_path / "fleet.yml"
    fleet.write_text(json.dumps(document))
    release.play("converge", fleet)
    files = read_files(tree)

    if release.commit == RELEASES[0]:
        refused = current.play("converge", fleet, check=False)
        assert "Set bcd_fleet_discovery to true" in " ".join(refused.failures())
        current.play("converge", fleet, "-e", "bcd_fleet_discovery=false")
        assert applied(tree) == ["kernel-modules", "sysctl"]
        assert read_files(tree) == files
        return

    # The generation rewrites the state files. A task of the user's then reads the units after a second discovery.
    tasks = [
        {"ansible.builtin.import_role": {"name": "bettercompute.bcd.bcd_converge"}},
        {"bettercompute.bcd.host_info": {"labels": True}, "register": "bcd_discovery"},
        {"bettercompute.bcd.host_plan": {"units": "{{ bcd_converge_units }}"}},
    ]
    run = current.play(tasks, fleet, "-e", "bcd_converge_generation=2")
    assert [unit["unit"] for unit in run.results(HOST)[-1]["units"] if unit["steps"] or unit["absent"]] == []

    assert applied(tree) == ["cpu", "kernel-modules"]
    assert files.items() <= read_files(tree).items()

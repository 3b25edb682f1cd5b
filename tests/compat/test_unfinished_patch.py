# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The command in a host's status finishes the update, or the drain for it, that a release has left in the middle."""

from __future__ import annotations

import json

import pytest

from tests.compat.test_maintenance import HOST, follow_status
from tests.compat.versions import RELEASES, simulated
from tests.sim import slurm
from tests.sim.few_hosts import build
from tests.sim.test_patch import NEW, OUTDATED

pytestmark = pytest.mark.matrix

V1_4, V1_5, _V1_6, V1_7, V2_0 = RELEASES[5:10]
RECIPE = {"bcd_reboot_request": "may", "bcd_reboot_update_system": True}
KEPT_DRAIN = "/var/lib/bcd-hostconfig/kept-drain.json"


def patch_record(host):
    return json.loads(host.read("/var/lib/bcd-hostconfig/patch.json"))


@pytest.mark.parametrize(("stage", "phase"), [("Updating the system", "patching"), ("Rebooting", "patched")])
@pytest.mark.parametrize(
    ("release", "playbook", "variables"),
    [
        (V1_4, "reboot", RECIPE),
        (V1_5, "reboot", RECIPE),
        (V1_5, "patch", {}),
        (V1_7, "reboot", RECIPE),
        (V1_7, "patch", {}),
        (V2_0, "patch", {}),
    ],
    indirect=["release"],
)
def test_it_is_finished(release, current, tmp_path, playbook, variables, stage, phase):
    host = build(tmp_path, {"gpu": None}, {"gpu": OUTDATED}).host("gpu")
    slurm.install(host.tree, HOST)
    release.kill(playbook, simulated(tmp_path / "trees", {HOST: variables}), at=stage)
    assert patch_record(host)["phase"] == phase
    assert slurm.node(host.tree)["drain"]
    host.reboot()  # which also ends the lease

    assert follow_status(current, simulated(tmp_path / "trees", {HOST: {}})) == "patch"

    assert NEW in host.read("/proc/driver/nvidia/version")
    assert not slurm.node(host.tree)["drain"]
    assert patch_record(host)["phase"] == "idle"
    assert patch_record(host)["patched_at"]
    assert patch_record(host)["finished"] == (["may"] if variables else [])


@pytest.mark.parametrize(
    ("release", "playbook", "variables"),
    [(V1_7, "reboot", RECIPE), (V1_7, "patch", {}), (V2_0, "patch", {})],
    indirect=["release"],
)
def test_its_kept_drain_is_finished(release, current, tmp_path, playbook, variables):
    host = build(tmp_path, {"gpu": None}, {"gpu": OUTDATED}).host("gpu")
    slurm.install(host.tree, HOST, jobs={"7": None})
    keeps = {"bcd_reboot_keep_draining": True, "bcd_reboot_slurm_timeout": 0}
    release.play(playbook, simulated(tmp_path / "trees", {HOST: variables | keeps}))
    assert json.loads(host.read(KEPT_DRAIN))["playbook"] == playbook
    slurm.change(host.tree, jobs={})

    assert follow_status(current, simulated(tmp_path / "trees", {HOST: {}})) == "patch"

    assert NEW in host.read("/proc/driver/nvidia/version")
    assert not slurm.node(host.tree)["drain"]
    assert not host.read(KEPT_DRAIN)
    assert patch_record(host)["finished"] == (["may"] if variables else [])

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The soak, and a run that takes over from another, compare a host with what it had."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.abilities import Abilities
from tests.unit.maintenance.support.fleet import Fleet, at, change, kill
from tests.unit.maintenance.support.machine import NEW, REBOOT_REASON, XID

LOSE_PLUGIN, LOST = change(abilities=Abilities()), "0 of its 1 nvidia.com/gpu"


@pytest.mark.slow
def test_a_loss_in_the_soak_stops_the_pool_until_it_is_repaired(tmp_path):
    fleet = Fleet(tmp_path)
    assert LOST in fleet.run(soak=5, hook=at("rollout_state done", LOSE_PLUGIN)).stats["failed"]["a0"]
    assert LOST in fleet.run(retry=True, ready_timeout=0).stats["failed"]["a0"]
    assert fleet.having(loaded=NEW) == ["a0"]
    fleet["a0"].abilities = fleet["a1"].abilities
    assert fleet.run(retry=True).stats["changed"] == ["a0", "a1"]


def test_the_soak_accepts_what_the_operator_does(tmp_path):
    run = Fleet(tmp_path).run(ignore_lost="resources", hook=at("rollout_state done", LOSE_PLUGIN))
    assert run.stats["changed"] == ["a0", "a1"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("playbook", "traits"),
    [("rollout", {}), ("reboot", {"reboot_reasons": {"cpu": REBOOT_REASON}}), ("reset", {"findings": [XID]})],
)
def test_the_baseline_outlasts_a_killed_run(tmp_path, playbook, traits):
    fleet = Fleet(tmp_path, 1, **traits)
    fleet.run(playbook, hook=at("gpu_verify", kill))
    LOSE_PLUGIN(fleet["a0"])
    assert LOST in fleet.run(playbook, ready_timeout=0).stats["failed"]["a0"]

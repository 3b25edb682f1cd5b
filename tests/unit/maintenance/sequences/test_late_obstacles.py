# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An obstacle that appears after a host's turn has begun still keeps it from the next harmful step."""

from __future__ import annotations

import pytest

from tests.unit.maintenance.support.fleet import Fleet, at, change
from tests.unit.maintenance.support.machine import GUEST, POD, PROCESS, REBOOT_REASON, XID

DUE = {"reboot_reasons": {"cpu": REBOOT_REASON}}
PATCH = {"request": "2026-12", "patch_tasks": "patch.yml"}
NO_MODULE = {"next_kernel": {"release": "6.8.0-90", "nvidia_module": False}}
UNKNOWN_KERNEL = {"unreadable": ["next_kernel: Cannot read grub.cfg."]}
TEN_MINUTES = "00:00-00:10 UTC"


@pytest.mark.parametrize("tenant", [PROCESS, GUEST], ids=["process", "guest"])
def test_a_workload_that_starts_during_the_patch_prevents_the_reboot(tmp_path, tenant):
    fleet = Fleet(tmp_path, 1)

    run = fleet.run("reboot", **PATCH, hook=at("patch.yml", change(tenants=[tenant])))

    assert fleet["a0"].boots == 0
    assert tenant.name in run.stats["failed"]["a0"]
    fleet["a0"].tenants = []
    assert fleet.run("reboot", **PATCH).stats["rebooted"] == ["a0"]


@pytest.mark.parametrize(
    ("facts", "reason"),
    [
        ({"going_down": "a poweroff is scheduled"}, "ShuttingDown"),
        ({"ineffective_reboots": ["cpu"]}, "RebootIneffective"),
        ({"unreadable": ["patch: Damaged."]}, "StateUnreadable"),
    ],
)
def test_no_pod_is_evicted_for_a_reboot_that_may_no_longer_happen(tmp_path, facts, reason):
    fleet = Fleet(tmp_path, 1, tenants=[POD], **DUE)

    run = fleet.run("reboot", hook=at("kube_node cordoned", change(facts=facts)))

    assert fleet["a0"].tenants == [POD]
    assert fleet["a0"].boots == 0
    assert run.stats["reasons"] == {"a0": reason}


def test_a_slurm_node_that_an_administrator_takes_over_is_not_rebooted(tmp_path):
    fleet = Fleet(tmp_path, 1, **DUE)

    run = fleet.run("reboot", skip_drained=True, hook=at("kube_node cordoned", change(drained_by="others")))

    assert fleet["a0"].boots == 0
    assert run.stats["reasons"] == {"a0": "TakenOutByOthers"}


def test_a_patch_that_leaves_the_next_boot_unknown_stops_the_pool(tmp_path):
    fleet = Fleet(tmp_path)

    run = fleet.run("reboot", **PATCH, max_unavailable=2, hook=at("patch.yml", change(facts=UNKNOWN_KERNEL)))

    assert fleet.having(boots=1) == []
    assert run.stats["reasons"]["a0"] == "NextBootUnknown"


@pytest.mark.parametrize(
    ("facts", "reason"), [({"mig_returns": False}, "would lose its MIG devices"), (NO_MODULE, "has no NVIDIA module")]
)
def test_a_failed_reset_is_not_followed_by_a_reboot_that_would_do_harm(tmp_path, facts, reason):
    fleet = Fleet(tmp_path, 1, findings=[XID], stays_sick=True, facts=facts)

    run = fleet.run("reset", allow_reboot=True)

    assert fleet["a0"].boots == 0
    assert reason in run.stats["failed"]["a0"]

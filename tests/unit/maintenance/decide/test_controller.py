# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""No playbook reboots the machine on which it runs."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.maintenance_status import read_rollout
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run.plays import batch_sizes
from tests.unit.maintenance.support.controller import CONTAINER_PIDS, MACHINE_PIDS, run_ansible_in
from tests.unit.maintenance.support.fleet import Fleet, at

PATCH = {"update_system": False, "patch_tasks": "patch.yml"}


@pytest.fixture
def fleet(tmp_path, monkeypatch):
    fleet = Fleet(tmp_path, {"a": 2, "b": 2})
    fleet.clock.now = 1_800_000_000
    fleet["a0"].facts = {"pid_namespace": MACHINE_PIDS}
    run_ansible_in("boot-0", MACHINE_PIDS, tmp_path, monkeypatch)
    return fleet


@pytest.mark.slow
def test_patch_takes_it_after_the_hosts_of_all_pools(fleet):
    batches = []

    run = fleet.run("patch", **PATCH, hook=at("patch.yml", lambda it: batches.extend(batch_sizes(it.run.ledger))))

    assert run.stats["waves"] == [["a1", "b0"], ["b1"], ["a0"]]
    assert batches == [3, "100%"]
    assert run.stats["reasons"] == {"a0": "AwaitsReboot"}
    assert "reboot" not in run.by_host["a0"]


@pytest.mark.slow
@pytest.mark.parametrize("given", [{}, {"limit": ["a1"]}, {"bcd_maintenance_unattended": True}], ids=str)
def test_its_wait_for_the_reboot_stops_no_pool(fleet, given):
    assert fleet.run("patch", **PATCH, limit=["a0"]).stats["reasons"] == {"a0": "AwaitsReboot"}

    run = fleet.run("patch", **PATCH, max_unavailable=2, **given)

    assert "a1" in run.stats["rebooted"]
    assert not run.end["errors"]


@pytest.mark.safeguard
@pytest.mark.parametrize(("playbook", "given"), [("patch", PATCH), ("reboot", {"request": "now"})])
def test_a_timer_skips_it(fleet, playbook, given):
    run = fleet.run(playbook, **given, bcd_maintenance_unattended=True)

    assert run.stats["reasons"] == {"a0": "CannotRebootController"}
    assert not run.end["errors"]
    assert not fleet["a0"].is_unavailable


@pytest.mark.slow
def test_while_it_is_drained_it_counts_against_the_budget(fleet):
    fleet.run("patch", **PATCH, limit=["a0"])

    assert fleet.run("patch", **PATCH).stats["reasons"] == {"a0": "AwaitsReboot", "a1": "BudgetUsedUp"}


@pytest.mark.slow
def test_without_a_scheduler_or_paused_workloads_it_uses_no_budget(fleet):
    fleet.run("patch", **PATCH, limit=["a0"])
    fleet["a0"].facts.update(node=None, slurm_node=None)

    assert fleet.run("patch", **PATCH, check=True).stats["reasons"] == {"a0": "AwaitsReboot"}


def test_its_wait_for_the_reboot_is_no_failure_in_the_status(fleet, monkeypatch):
    fleet.run("patch", **PATCH, limit=["a0"])
    monkeypatch.setattr(fleet["a0"].disk, "boot_id", lambda: "boot-0")

    status = read_rollout(fleet["a0"].disk)

    assert status["state"] == "progressing"
    assert "Reboot it yourself" in status["message"]


def test_reboot_refuses_it(fleet):
    run = fleet.run("reboot", request="now")

    assert run.stats["reasons"] == {"a0": "CannotRebootController"}
    assert "reboot" not in run.by_host["a0"]


def test_a_container_on_it_is_another_host(fleet):
    fleet["a0"].facts["pid_namespace"] = CONTAINER_PIDS

    assert "a0" in fleet.run("patch", **PATCH).stats["rebooted"]


@pytest.mark.slow
def test_a_machine_with_another_boot_id_is_another_host(fleet, tmp_path, monkeypatch):
    run_ansible_in("another", MACHINE_PIDS, tmp_path / "laptop", monkeypatch)

    assert "a0" in fleet.run("patch", **PATCH).stats["rebooted"]


def test_a_run_in_a_container_does_not_drain_its_own_node(fleet, tmp_path, monkeypatch):
    run_ansible_in("boot-0", CONTAINER_PIDS, tmp_path / "pod", monkeypatch)

    assert fleet.run("patch", **PATCH).stats["reasons"] == {"a0": "CannotRebootController"}
    assert not fleet["a0"].is_unavailable

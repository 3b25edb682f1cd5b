# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The options that a run sends to its hosts, and its handling of their results."""

from __future__ import annotations

import os

import pytest
from ansible.errors import AnsibleConnectionFailure, AnsibleError

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lease
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run import link
from tests.unit.maintenance.support.fleet import SYSCTL, Fleet, at, kill
from tests.unit.maintenance.support.machine import REBOOT_REASON

DUE = {"reboot_reasons": {"cpu": REBOOT_REASON}}


def sent(run, option):
    """Return the values of an option in the run's plans and passes, with None for its absence."""
    return {it.options.get(option) for it in run.log if it.name in ("plan", "pass")}


@pytest.mark.parametrize("playbook", ["rollout", "reboot"])
def test_a_run_never_forces_a_worker_out_of_its_cluster(tmp_path, playbook):
    run = Fleet(tmp_path, 1, **DUE).run(playbook, bcd_converge_force_leave=True)
    assert sent(run, "force_leave") == {None}


@pytest.mark.parametrize(("playbook", "generation"), [("rollout", 7), ("reboot", None)])
def test_only_a_rollout_sends_the_generation(tmp_path, playbook, generation):
    run = Fleet(tmp_path, 1, **DUE).run(playbook, bcd_converge_generation=7)
    assert sent(run, "generation") == {generation}


def test_a_rollout_is_not_held_back_by_its_own_mark(tmp_path):
    assert sent(Fleet(tmp_path, 1).run(), "ignore_rollout") == {True}


def test_a_rollout_judges_its_passes_itself(tmp_path):
    assert sent(Fleet(tmp_path, 1).run(bcd_converge_fail_on="failed"), "fail_on") == {"never"}


def test_the_plan_after_a_reboot_covers_every_unit(tmp_path):
    run = Fleet(tmp_path, 1, **DUE).run("reboot", bcd_converge_only=["sysctl"], bcd_converge_known=["iommu"])
    [plan] = [it.options for it in run.log if it.name == "plan"]
    assert "only" not in plan
    assert plan["known"] == ["iommu", "cpu"]


def test_the_reboot_gets_its_timeout(tmp_path):
    run = Fleet(tmp_path, 1).run(bcd_reboot_timeout=900)
    assert [it.options["reboot_timeout"] for it in run.log if it.name == "reboot"] == [900]


@pytest.mark.slow
@pytest.mark.parametrize("host", ["a0", "a1"], ids=["lease host", "other host"])
def test_a_lease_outlasts_a_long_task_file(tmp_path, host):
    leases = []

    def take_long(machine):
        machine.run.sleep(3 * lease.SECONDS)
        machine.disk.unix = int(machine.run.clock())
        leases.append(lease.read_lease(machine.disk))

    Fleet(tmp_path, 3).run(drain_tasks="drain.yml", ready_timeout=77, hook=at("drain.yml", take_long, host))
    [live] = leases
    assert live is not None
    assert live.patience == 77


def test_only_a_changed_host_reports_a_change(tmp_path):
    fleet = Fleet(tmp_path)
    fleet["a1"].applied.update(SYSCTL)
    assert fleet.run(section=SYSCTL).changed == {"a0"}


def test_check_mode_only_reads(tmp_path):
    run = Fleet(tmp_path, 1).run(check=True)
    assert run.by_host["a0"] == ["probe", "plan", "check_driver"]


def crash(_machine):
    return {"rc": 1, "msg": "No result."}


def raise_error(_machine):
    raise AnsibleError("No result.")


def lose_connection(_machine):
    raise AnsibleConnectionFailure("No result.")


@pytest.mark.parametrize("event", [crash, raise_error, lose_connection])
def test_a_verification_without_a_result_fails_the_host(tmp_path, event):
    assert Fleet(tmp_path, 1).run(hook=at("gpu_verify", event)).stats["failed"] == {"a0": "No result."}


def test_a_worker_ends_when_its_playbook_has_been_killed(tmp_path, monkeypatch):
    monkeypatch.setattr(link.os, "_exit", kill)
    orphan = at("kube_node drained", lambda _machine: monkeypatch.setattr(os, "getppid", lambda: -1))
    assert Fleet(tmp_path, 1).run(hook=orphan).by_host["a0"][-1] == "kube_node drained"


def test_an_orphaned_worker_does_not_begin_its_next_operation(tmp_path, monkeypatch):
    monkeypatch.setattr(link.os, "_exit", kill)
    orphan = at("rollout_state applying", lambda _machine: monkeypatch.setattr(os, "getppid", lambda: -1))
    fleet = Fleet(tmp_path, 1)

    run = fleet.run(hook=orphan)

    assert run.by_host["a0"][-1] == "rollout_state applying"

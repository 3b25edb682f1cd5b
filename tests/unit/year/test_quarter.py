# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A quarter of a small pool of each kind. `make year` has larger pools, every fault and twelve months."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.pool import admission, order
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.report import run_summary
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run import planning
from tests.unit.year import faults
from tests.unit.year.pool import open_pool

pytestmark = pytest.mark.slow

# The first month has no fault.
QUARTERS = {
    "slurm": lambda: [
        faults.LongMirrorOutage(2),
        faults.Xid119(2, day=8),
        faults.UrgentPatch(2, day=22),
        faults.LateFailure(),
    ],
    "kubernetes": lambda: [faults.ForgottenPod(2), faults.BlockingBudget(2), faults.GpuSwap(3, day=20)],
    "docker": lambda: [faults.DeadHost(2), faults.MirrorOutage(2), faults.BadUpdate(3)],
}


def violations(kind, planned, months=3, **variables):
    with open_pool(kind, 8, planned, seed=1) as pool:
        pool.hold_drivers()
        pool.recipe.update(variables)
        for _month in range(months):
            pool.live_month()
        pool.judge.end()
    return pool.judge.violations


@pytest.mark.matrix
@pytest.mark.parametrize("kind", QUARTERS)
def test_the_properties_hold(kind):
    assert violations(kind, QUARTERS[kind]()) == {}


@pytest.mark.parametrize("kind", ["slurm", pytest.param("kubernetes", marks=pytest.mark.matrix)])
def test_a_whole_cluster_needs_nobody_for_its_slow_host_or_a_canarys_repair(kind):
    with open_pool(kind, 8, [faults.CanaryRepair(1)], seed=1) as pool:
        pool.become_whole_cluster()
        pool.live_month()

    assert pool.judge.violations == {}
    assert pool.judge.alarm_days == set()
    assert pool.judge.unpatched() == []
    assert pool.faults[0].was_met


@pytest.mark.matrix
@pytest.mark.parametrize("kind", QUARTERS)
def test_a_dying_gpu_calls_a_person_once(kind):
    with open_pool(kind, 8, [faults.DyingGpu(1)], seed=1) as pool:
        pool.live_month()
        pool.live_month()

    days = sorted(pool.judge.alarm_days)
    assert pool.judge.violations == {}
    assert days == list(range(int(days[0]), int(days[-1]) + 1))
    assert (pool.active_faults, pool.judge.failing_timers, pool.judge.unpatched()) == ([], set(), [])


@pytest.mark.matrix
@pytest.mark.parametrize("raises_alarm", [True, False])
def test_the_judge_notices_a_stranded_host(monkeypatch, raises_alarm):
    if not raises_alarm:
        monkeypatch.setattr(run_summary, "_fail_long_waits", lambda _summary: None)
    found = violations("slurm", [faults.Rollout(1, day=18)], months=1)
    assert found.keys() - {"coverage", "recovery"} == (set() if raises_alarm else {"idle hosts"})


@pytest.mark.matrix
def test_the_judge_notices_a_patch_in_a_sick_hosts_place(monkeypatch):
    monkeypatch.setattr(planning, "CLAIM_SECONDS", 0)
    monkeypatch.setattr(
        faults.Xid119, "choose", lambda _fault, hosts, _budget: [max(hosts, key=lambda host: host.boots)]
    )
    assert "sick hosts" in violations("slurm", [faults.Xid119(1, day=5)], months=1)


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("violated", "kind", "fault", "variables"),
    [
        ("budget", "slurm", faults.DeadHost, {"bcd_patch_max_unavailable": 3}),
        ("jobs", "docker", faults.DeadHost, {"bcd_maintenance_pause_containers": ["train"]}),
        ("others' work", "slurm", faults.AdminDrain, {"bcd_patch_skip_drained": False}),
        ("overdue", "slurm", faults.DeadHost, {"bcd_patch_overdue_days": 50}),
        ("false alarms", "slurm", faults.DeadHost, {"bcd_patch_skip_unreachable": False}),
        ("quiet months", "slurm", faults.Xid119, {"bcd_patch_overdue_days": 20}),
        ("sick hosts", "docker", faults.Xid79, {"bcd_reset_allow_reboot": False}),
    ],
)
def test_the_judge_notices_a_wrong_recipe(violated, kind, fault, variables):
    assert violated in violations(kind, [fault(1)], months=2, **variables)


@pytest.mark.matrix
def test_the_judge_notices_a_missing_canary(monkeypatch):
    monkeypatch.setattr(admission.Pool, "_admit_to_wave", lambda *_arguments: admission.GO)
    assert "canary" in violations("docker", [faults.BadUpdate(1)], months=1)


@pytest.mark.matrix
@pytest.mark.parametrize("is_fair", [True, False])
def test_the_judge_notices_an_unfair_order(monkeypatch, is_fair):
    """Dead hosts use up the budget from the middle of one month's patch until the next month."""
    if not is_fair:
        monkeypatch.setattr(order, "_by_rank", lambda members, _canaries: sorted(member.host for member in members))
    found = violations("slurm", [faults.DeadRack(1, day=4), faults.DeadRack(1, day=4)], months=2)
    assert found.keys() - {"coverage"} == (set() if is_fair else {"fairness"})

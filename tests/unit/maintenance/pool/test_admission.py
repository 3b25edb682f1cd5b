# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The admission of 200 hosts in four pools, whose turns take random times."""

from __future__ import annotations

import random
from unittest import mock

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.blocker import Blocker, Effect
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.budget import Limit
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.work import UnfinishedWork
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.pool.member import Member
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run.entry import Entry
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run.planning import plan_run

CORDONED = Blocker("TakenOutByOthers", Effect.SKIP, "Cordoned.")
FAILED = Outcome(Blocker("GpuTestFailed", Effect.STOP_POOL, "Bad."), is_unavailable=True)


def pools_of(canary=1, **traits):
    """Return four pools of 50 with a budget of 10%. `traits` are the states that differ, by host."""
    names = [f"{pool}{number:02d}" for pool in "abcd" for number in range(50)]
    common = {"is_due": True, "max_unavailable": Limit(10, True), "canary": canary}
    return plan_run("rollout", [Entry(Member(it, it[0], **{**common, **traits.get(it, {})})) for it in names]).pools


def admitted(pool):
    """Return the hosts that may begin now. The probes that one must make first find nothing."""
    hosts = []
    for host in pool.operations:
        if host not in pool.ended and host not in pool.active:
            while (admission := pool.admit(host, 0)).verdict == "probe":
                assert set(admission.hosts) <= set(pool.passed())
            if admission.verdict == "leave":
                pool.end(host, Outcome(admission.blocker), 0)
            elif admission.verdict == "go":
                hosts.append(host)
            else:
                break
    return hosts


def play(pool, outcome_of, seed=0):
    """End the active hosts in a random order, and return how many were active before each end."""
    chance, counts = random.Random(seed), []
    while admitted(pool) or pool.active:
        assert len({*pool.active, *pool.unavailable}) <= 5
        counts.append(len(pool.active))
        host = chance.choice(pool.active)
        pool.end(host, outcome_of(host), 0)
    assert pool.ended.keys() == pool.operations.keys()
    return counts


def test_each_pool_grows_from_its_canary_to_the_remaining_budget_and_stays_full():
    away = {"unavailable": "cordoned", "stays_unavailable": True, "blocker": CORDONED}
    counts = [play(pool, lambda _host: Outcome()) for pool in pools_of(a48=away, a49=away)]
    assert counts == [[1, 2, *[3] * 44, 2, 1], *[[1, 2, 3, 4, *[5] * 42, 4, 3, 2, 1]] * 3]


@pytest.mark.parametrize(("canary", "changed"), [(1, 1), ("5%", 2), (20, 5)])
def test_a_bad_change_reaches_only_the_canaries(canary, changed):
    assert [len(play(pool, lambda _host: FAILED)) for pool in pools_of(canary)] == [changed] * 4


def test_every_canary_must_pass_before_another_host_begins():
    pool = pools_of(2)[0]
    pool.end(admitted(pool)[0], Outcome(), 0)
    assert admitted(pool) == []


@pytest.mark.parametrize("seed", range(3))
def test_hosts_that_stay_out_shrink_the_waves_until_the_budget_is_used_up(seed):
    for pool in pools_of():
        with mock.patch.object(pool, "end", wraps=pool.end) as end:
            play(pool, lambda host: Outcome(is_unavailable=host[2] == "3"), seed)
        assert len(pool.unavailable) == 5
        last, outcome, _now = end.call_args.args
        assert last == f"{pool.name}49"
        assert outcome.blocker.code == "BudgetUsedUp"
        assert "is used up by" in outcome.blocker.message


def test_no_host_begins_while_a_rollback_or_a_probe_may_still_stop_the_pool():
    pool = pools_of(2, a07={"unfinished_work": UnfinishedWork(needs_rollback=True)})[0]
    assert admitted(pool) == ["a07"]
    pool = pools_of()[0]
    pool.end(admitted(pool)[0], Outcome(), 0)
    assert pool.admit("a01", 0).hosts == ("a00",)
    pool.end("a01", Outcome(CORDONED), 0)  # before it has probed
    assert pool.admit("a02", 0).hosts == ("a00",)


def test_a_wave_waits_for_the_probes_that_another_host_makes():
    pool = pools_of()[0]
    pool.end(admitted(pool)[0], Outcome(), 0)
    pool.wave, pool.unprobed = 2, ["a00"]
    assert [pool.admit(host, 0).verdict for host in ("a02", "a01", "a02", "a01")] == ["probe", "wait", "wait", "go"]


def test_hosts_that_are_already_unavailable_go_no_faster_than_the_budget():
    pool = pools_of(0, **{f"a{number:02d}": {"unavailable": "not ready"} for number in range(9)})[0]
    assert len(admitted(pool)) == 5


def test_a_pool_that_another_run_has_taken_admits_not_even_a_rollback():
    pool = pools_of(a07={"unfinished_work": UnfinishedWork(needs_rollback=True)})[0]
    pool.is_displaced = True
    assert pool.admit("a07", 0).verdict == "leave"


def test_the_soak_counts_from_the_end_of_the_canarys_change():
    pool = pools_of()[0]
    pool.soak = 600
    pool.admit("a00", 1000)
    pool.end("a00", Outcome(), 2000)
    assert pool.admit("a01", 2599).verdict == "wait"
    assert pool.admit("a01", 2600).hosts == ("a00",)


def test_a_resumed_rollout_soaks_and_probes_the_hosts_of_the_interrupted_run():
    pool = pools_of(a00={"is_due": False})[0]
    pool.soak = 600
    pool.earlier = ["a00"]
    assert pool.admit("a01", 1000).verdict == "wait"
    assert pool.admit("a01", 1600).hosts == ("a00",)


def test_a_canary_above_the_budget_still_passes_as_a_whole_wave():
    pool = pools_of(20)[0]
    pool.end(admitted(pool)[0], Outcome(), 0)
    assert admitted(pool) == []


def test_a_host_without_a_gpu_that_goes_first_is_no_canary_for_those_with_one():
    with_gpu = {f"a{number:02d}": {"tests_gpu": True} for number in range(1, 50)}
    pool = pools_of(a00={"unavailable": "drained by an earlier run"}, **with_gpu)[0]

    for wave in (["a00"], ["a01"], ["a02", "a03"]):
        assert admitted(pool) == wave
        pool.end(wave[0], Outcome(), 0)

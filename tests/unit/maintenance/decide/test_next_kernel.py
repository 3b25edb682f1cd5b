# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The reboot playbook refuses a host whose next kernel is known to have no NVIDIA module."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.filter.legacy import reboot_plan, reboot_stays_up
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.legacy.replay import rollout_result
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.legacy.waves import Outcome
from tests.unit.maintenance.support.fleet import Fleet, at, change
from tests.unit.maintenance.support.probes import WAITS, probe_result

LACKING = {"release": "6.8.0-90", "nvidia_module": False}


def due(kernel):
    return probe_result(reboot_reasons={"cpu": WAITS}, next_kernel=kernel)


def plan(first, **options):
    return reboot_plan(["a", "b"], {"a": {"bcd_before": first}, "b": {"bcd_before": due({})}}, **options)


@pytest.mark.parametrize("operation", ["probe", "kube_node drained"], ids=["from the start", "since the drain"])
@pytest.mark.parametrize(("without_driver", "failed", "rebooted"), [(False, ["a0"], ["a1"]), (True, [], ["a0", "a1"])])
def test_a_run_boots_such_a_kernel_only_on_request(tmp_path, operation, without_driver, failed, rebooted):
    fleet = Fleet(tmp_path, reboot_reasons={"cpu": WAITS})
    run = fleet.run("reboot", without_driver=without_driver, hook=at(operation, change(facts={"next_kernel": LACKING})))
    assert list(run.stats["failed"]) == failed
    assert fleet.having(boots=1) == rebooted


# The released filters


def test_the_host_fails_and_its_pool_continues():
    planned = plan(due(LACKING))
    assert planned["queue"] == ["b"]
    assert list(planned["failed"]) == ["a"]
    assert planned["left_out"] == {}
    assert "6.8.0-90, has no NVIDIA module" in planned["failed"]["a"]


def test_the_check_is_repeated_just_before_the_reboot():
    recheck = reboot_stays_up(due(LACKING))
    outcomes = {"a": Outcome(recheck["state"], recheck["reason"], is_unavailable=recheck["away"]), "b": Outcome("done")}
    result = rollout_result(plan(due({})), outcomes)
    assert list(result.failed) == ["a"]
    assert result.rebooted == ["b"]


def test_the_variable_overrides_it():
    assert plan(due(LACKING), without_driver=True)["queue"] == ["a", "b"]
    assert reboot_stays_up(due(LACKING), without_driver=True)["reason"] == ""


@pytest.mark.parametrize("kernel", [None, {}, {**LACKING, "nvidia_module": None}, {**LACKING, "nvidia_module": True}])
def test_other_hosts_reboot(kernel):
    assert plan(due(kernel))["queue"] == ["a", "b"]


def test_a_host_that_needs_no_reboot_does_not_fail():
    assert plan(probe_result(next_kernel=LACKING))["failed"] == {}

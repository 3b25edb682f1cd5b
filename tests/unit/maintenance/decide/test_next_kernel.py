# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The reboot playbook refuses a host whose next kernel is known to have no NVIDIA module."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.options import Options
from tests.unit.maintenance.support.decisions import decide_reboot
from tests.unit.maintenance.support.fleet import Fleet, at, change
from tests.unit.maintenance.support.probes import WAITS, probe_result

LACKING = {"release": "6.8.0-90", "nvidia_module": False}


@pytest.mark.parametrize("operation", ["probe", "kube_node drained"], ids=["from the start", "since the drain"])
@pytest.mark.parametrize(("without_driver", "failed", "rebooted"), [(False, ["a0"], ["a1"]), (True, [], ["a0", "a1"])])
def test_a_run_boots_such_a_kernel_only_on_request(tmp_path, operation, without_driver, failed, rebooted):
    fleet = Fleet(tmp_path, reboot_reasons={"cpu": WAITS})
    run = fleet.run("reboot", without_driver=without_driver, hook=at(operation, change(facts={"next_kernel": LACKING})))
    assert list(run.stats["failed"]) == failed
    assert fleet.having(boots=1) == rebooted


@pytest.mark.parametrize("kernel", [None, {}, {**LACKING, "nvidia_module": None}, {**LACKING, "nvidia_module": True}])
def test_other_hosts_reboot(kernel):
    decision = decide_reboot(probe_result(reboot_reasons={"cpu": WAITS}, next_kernel=kernel), Options("reboot"))
    assert decision.blocker is None

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host whose verification fails or is incomplete stays out of service, and protects the rest of its pool."""

from __future__ import annotations

import pytest

from tests.unit.maintenance.support.fleet import FAILURE, UNREACHABLE, Fleet, at, both, change
from tests.unit.maintenance.support.machine import NEW, XID
from tests.unit.maintenance.support.timer import Timer

PATCH = {"request": "2026-12", "patch_tasks": "patch.yml"}
NEW_KERNEL = {"reboot_causes": {"kernel": "Kernel 6.8.0-90 is installed."}}


def lose_probe(after, nth=1):
    """Return a hook that lets only the nth probe after an operation fail."""
    failing = at("probe", lambda _machine: UNREACHABLE, nth=nth)

    def hook(operation, perform):
        return failing(operation, perform) if after in operation.machine.run.by_host["a0"] else perform()

    return hook


def clients_during(operation, running):
    """Return a hook that adds the clients that are not paused during the operation to `running`."""
    return at(operation, lambda machine: running.extend(machine.find_clients()))


@pytest.mark.slow
def test_a_failure_stops_the_pool_before_its_rollback_has_ended(tmp_path):
    fleet = Fleet(tmp_path, bad_driver=NEW)
    slow_drain = at("kube_node drained", lambda machine: machine.run.sleep(100), host="a1")
    slow_rollback = at("rollout_state rolling_back", lambda machine: machine.run.sleep(200))

    fleet.run(forks=2, canary=2, max_unavailable=2, rollback=True, hook=both(slow_drain, slow_rollback))

    assert fleet.having(is_changed=True) == ["a0"]


def test_a_reset_that_loses_a_unit_keeps_the_host_out(tmp_path):
    fleet = Fleet(tmp_path, 1, facts={"applied": ["gpu-settings"]})
    lost = {"not_ready": [], "lost": "gpu-settings: The power limit cannot be set."}

    run = fleet.run("reset", gpus="0", hook=at("restore", lambda _machine: lost))

    assert run.stats["reasons"] == {"a0": "RestoreFailed"}
    assert not fleet["a0"].takes_work


def test_a_lost_probe_does_not_prove_that_the_new_kernel_runs(tmp_path):
    fleet = Fleet(tmp_path, 1, facts=NEW_KERNEL)

    run = fleet.run("reboot", if_needed=True, hook=lose_probe(after="gpu_verify", nth=2))

    assert run.stats["reasons"] == {"a0": "Unreachable"}
    assert not fleet["a0"].takes_work


def test_a_lost_probe_does_not_prove_that_a_gpu_has_recovered(tmp_path):
    fleet = Fleet(tmp_path, 1, stays_sick=True)
    fleet.run(hook=at("gpu_verify", lambda _machine: FAILURE))
    fleet["a0"].findings = [XID]

    run = fleet.run("reset", hook=lose_probe(after="gpu_reset"))

    assert run.stats["reasons"] == {"a0": "Unreachable"}


def test_a_patch_that_only_a_rollout_can_verify_reaches_no_second_host(tmp_path):
    fleet = Fleet(tmp_path)
    fleet.run("reboot", **PATCH, hook=at("patch.yml", lambda _machine: FAILURE))
    fleet.run(hook=at("gpu_verify", lambda _machine: FAILURE))

    run = fleet.run("reboot", **PATCH, max_unavailable=2)

    assert run.stats["reasons"] == {"a0": "NeedsOtherRun", "a1": "PoolStopped"}
    assert fleet["a1"].boots == 0


@pytest.mark.slow
@pytest.mark.parametrize("unattended", [False, True])
def test_a_later_verification_pauses_the_clients_for_the_gpu_test(tmp_path, unattended):
    fleet = Fleet(tmp_path, 1, has_clients=True)
    fleet.run("reboot", **PATCH, hook=at("gpu_verify", lambda _machine: FAILURE))
    assert not fleet["a0"].is_paused
    running = []

    run = fleet.run("reboot", **PATCH, unattended=unattended, hook=clients_during("gpu_verify", running))

    assert "gpu_verify" in run.by_host["a0"]
    assert running == []


def test_a_later_verification_pauses_no_client_outside_the_window(tmp_path):
    fleet = Fleet(tmp_path, 1, has_clients=True, has_node=False, has_slurm=False)
    fleet.run("reboot", **PATCH, hook=at("gpu_verify", lambda _machine: FAILURE))
    fleet.clock.now = 3600

    run = fleet.run("reboot", **PATCH, window="00:00-00:10 UTC")

    assert "pause_clients" not in run.by_host["a0"]
    assert run.stats["reasons"] == {"a0": "WindowClosed"}


def test_a_timer_does_not_reboot_again_for_a_kernel_that_did_not_boot(tmp_path):
    pool = Timer(tmp_path, 1)
    pool.patch(hook=at("patch.yml", change(facts=NEW_KERNEL)))

    run = pool.patch()

    assert pool["a0"].boots == 1
    assert run.stats["reasons"] == {"a0": "RebootIneffective"}


def test_a_host_that_is_lost_before_its_verification_stops_the_pool(tmp_path):
    fleet = Fleet(tmp_path)
    fleet.run("reboot", **PATCH, hook=at("gpu_verify", lambda _machine: FAILURE))

    run = fleet.run("reboot", **PATCH, max_unavailable=2, hook=at("probe", lambda _machine: UNREACHABLE, nth=2))

    assert run.stats["reasons"] == {"a0": "Unreachable", "a1": "PoolStopped"}
    assert fleet["a1"].boots == 0


def test_a_client_that_crashes_is_not_restarted_until_it_passes_by_chance(tmp_path):
    fleet = Fleet(tmp_path, 1, has_clients=True)

    run = fleet.run(hook=at("restore_clients", lambda _machine: {**FAILURE, "retryable": False}))

    assert run.by_host["a0"].count("restore_clients") == 1
    assert not fleet["a0"].takes_work

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A canary verifies a kernel and a driver, across runs and racks."""

from __future__ import annotations

import pytest

from tests.unit.maintenance.support.fleet import FAILURE, at, both, change
from tests.unit.maintenance.support.machine import XID
from tests.unit.maintenance.support.timer import Timer

OLD, NEW, NEWER = "6.8.0-88-generic", "6.8.0-90-generic", "6.8.0-91-generic"
COMMAND = ["ansible-playbook", "bettercompute.bcd.reboot"]
PATCH_COMMAND = ["ansible-playbook", "bettercompute.bcd.patch"]
XID_79 = {**XID, "code": "xid-79", "verdict": "reboot"}
OWN_TASKS = {"patch_tasks": "patch.yml"}
ATTENDED = {"bcd_maintenance_unattended": False}
CLOSED = "Mon 03:00-03:01 UTC"


class KernelPool(Timer):
    """Its mirror has the kernel `offered`, and `following` after the next reboot. `broken` fails the GPU test."""

    def __init__(self, folder, size=4, **settings):
        super().__init__(folder, size)
        update = {"argv": COMMAND} if "patch_tasks" in settings else {"update_system": True, "argv": PATCH_COMMAND}
        self.settings = {"bcd_maintenance_unattended": True, "hook": self._play, **update, **settings}
        self.offered = NEW
        self.boot_defaults = {}
        self.following = self.broken = ""
        for machine in self.machines.values():
            machine.facts = {"kernel": OLD, "newest_kernel": OLD}

    def running(self, kernel):
        return [name for name, machine in self.machines.items() if machine.facts["kernel"] == kernel]

    def having_installed(self, kernel):
        return [name for name, machine in self.machines.items() if machine.facts["newest_kernel"] == kernel]

    def _play(self, operation, perform):
        machine = operation.machine
        if operation.name in ("patch.yml", "install_updates"):
            machine.facts["newest_kernel"] = self.offered
        if operation.name in ("read_updates", "install_updates"):
            versions = {"kernel": self.offered, "driver": machine.installed}
            return {"update": "", "updates": {"changes": [], "left_out": [], "versions": versions, "warnings": []}}
        if operation.name == "reboot":
            machine.facts["kernel"] = self.boot_defaults.get(machine.name, machine.facts["newest_kernel"])
            machine.findings = machine.findings if machine.stays_sick else []
            self.offered = self.following or self.offered
        if machine.stays_sick:  # the model knows no tolerated finding
            machine.unchecked.discard("health")
        machine.bad_driver = machine.loaded if machine.facts["kernel"] == self.broken else ""
        return perform()


def with_sick_canary(folder, finding=XID, **settings):
    pool = KernelPool(folder, **settings)
    pool.patch(limit=["a0"])
    pool["a0"].findings = [finding]
    return pool


@pytest.mark.safeguard
@pytest.mark.parametrize("settings", [{}, OWN_TASKS], ids=str)
def test_a_sick_canary_stops_the_next_rack_before_any_drain(tmp_path, settings):
    pool = with_sick_canary(tmp_path, **settings)

    run = pool.patch(limit=["a1", "a2"])

    assert run.stats["reasons"] == {"a1": "CanaryFailed", "a2": "CanaryFailed"}
    assert "xid-119" in run.stats["failed"]["a1"]
    assert "slurm_node draining" not in run.by_host["a1"]
    assert pool.having_installed(NEW) == ["a0"]
    assert run.text.endswith(f"-e bcd_{'reboot' if settings else 'patch'}_ignore_failed=a0")


@pytest.mark.slow
def test_a_sick_canary_names_the_versions_to_go_back_to(tmp_path):
    run = with_sick_canary(tmp_path).patch(limit=["a1"])

    outside, innocent = run.end["lines"][:2]
    assert outside.startswith("Failed outside this run (1): a0: It reported a GPU error after its patch: ")
    assert f"If kernel {NEW} is the cause, " in outside
    assert innocent == "Failed (1): a1: a0 stopped the pool."
    assert "xid-119" in run.end["errors"]["a1"]


@pytest.mark.slow
def test_a_recovery_reboot_does_not_end_the_stop(tmp_path):
    pool = with_sick_canary(tmp_path, XID_79)

    assert pool.patch("", if_needed=True).stats["rebooted"] == ["a0"]

    assert pool.patch().end["errors"]
    assert pool.running(NEW) == ["a0"]


@pytest.mark.slow
def test_another_sick_host_gets_its_reboot_without_the_patch(tmp_path):
    pool = with_sick_canary(tmp_path)
    pool["a3"].findings = [XID_79]

    assert pool.patch(if_needed=True).stats["rebooted"] == ["a3"]

    assert pool.having_installed(NEW) == ["a0"]
    assert pool.out_of_service == []


@pytest.mark.slow
def test_a_run_without_operations_reports_the_stop(tmp_path):
    pool = with_sick_canary(tmp_path)

    assert pool.patch(check=True).stats["reasons"]["a1"] == "CanaryFailed"
    assert pool.patch(window=CLOSED).end["errors"].keys() == {"a0"}
    pool["a0"].drained_by = "others"
    assert pool.patch().end["errors"].keys() == {"a0"}


@pytest.mark.slow
def test_the_override_lasts_even_if_its_run_patches_no_host(tmp_path):
    pool = with_sick_canary(tmp_path)

    assert not pool.patch(ignore_failed="a0", window=CLOSED, limit=["a1"]).end["errors"]

    assert pool.patch().stats["rebooted"] == ["a1", "a2", "a3"]


@pytest.mark.slow
def test_a_newer_kernel_gets_a_new_canary(tmp_path):
    pool = with_sick_canary(tmp_path)
    pool.offered = NEWER

    assert pool.patch().stats["rebooted"] == ["a1", "a2", "a3"]


@pytest.mark.safeguard
@pytest.mark.parametrize(("patched", "stops"), [(2, True), (3, False)])
def test_sickness_counts_from_half_of_the_hosts(tmp_path, patched, stops):
    pool = KernelPool(tmp_path)
    pool.patch(limit=list(pool.machines)[:patched])
    pool["a0"].findings = [XID]

    assert bool(pool.patch().end["errors"]) == stops


@pytest.mark.slow
def test_a_sickness_from_before_the_update_does_not_count(tmp_path):
    pool = KernelPool(tmp_path, 2)
    change(findings=[XID], stays_sick=True)(pool["a0"])
    assert pool.patch(limit=["a0"]).stats["rebooted"] == ["a0"]

    assert pool.patch().stats["rebooted"] == ["a1"]


def test_a_finished_round_only_probes_its_sick_hosts(tmp_path):
    run = with_sick_canary(tmp_path, size=1).patch()

    assert not run.end["errors"]
    assert run.by_host["a0"] == ["probe"]


@pytest.mark.safeguard
@pytest.mark.parametrize(("settings", "affected"), [({}, ["a1"]), (OWN_TASKS, ["a1", "a2"])], ids=str)
def test_a_bad_kernel_that_appears_during_a_run_boots_on_one_host(tmp_path, settings, affected):
    pool = KernelPool(tmp_path, max_unavailable=3, forks=4, **settings)
    pool.following = pool.broken = NEWER

    for _hour in range(2):
        assert pool.patch().end["errors"]

        assert pool.running(NEWER) == ["a1"]
        assert pool.having_installed(NEWER) == affected
        assert pool.out_of_service == affected


@pytest.mark.slow
@pytest.mark.parametrize("settings", [{}, OWN_TASKS], ids=str)
def test_a_good_kernel_that_appears_during_a_run_follows_its_canary(tmp_path, settings):
    pool = KernelPool(tmp_path, 3, max_unavailable=2, forks=2, verify_tasks="verify.yml", **settings)
    pool.following = NEWER

    run = pool.patch()

    assert pool.running(NEWER) == ["a1", "a2"]
    assert run.time_of("a2", "reboot") >= run.time_of("a1", "verify.yml")
    assert pool.out_of_service == []


@pytest.mark.safeguard
@pytest.mark.parametrize("settings", [{}, OWN_TASKS], ids=str)
@pytest.mark.parametrize("retry", [{}, ATTENDED], ids=str)
def test_a_canary_on_its_old_kernel_verifies_nothing(tmp_path, settings, retry):
    pool = KernelPool(tmp_path, max_unavailable=3, forks=4, **settings)
    pool.broken = NEW
    pool.patch()
    pool["a0"].facts["kernel"] = pool.boot_defaults["a0"] = OLD
    pool["a0"].boots += 1

    assert pool.patch(**retry).stats["proved"] == ["a0"]

    assert f"went back to kernel {OLD}" in pool.patch().stats["failed"]["a0"]
    assert pool.having_installed(NEW) == ["a0"]
    assert pool.out_of_service == []


@pytest.mark.safeguard
@pytest.mark.parametrize("is_down", [False, True])
def test_a_failed_patch_stops_the_next_rack_until_the_override(tmp_path, is_down):
    pool = KernelPool(tmp_path, max_unavailable=2, **OWN_TASKS, **ATTENDED)
    first = pool.patch(limit=["a0", "a1"], hook=at("patch.yml", lambda _machine: FAILURE))
    assert first.text.endswith("-e bcd_reboot_ignore_failed=a0")
    pool["a0"].is_down = is_down

    assert pool.patch(limit=["a2"]).stats["reasons"] == {"a2": "CanaryFailed"}
    assert pool.patch(limit=["a2"], ignore_failed="a0").stats["rebooted"] == ["a2"]
    assert pool.patch(limit=["a3"]).stats["rebooted"] == ["a3"]


def test_a_canary_that_goes_down_stops_the_pool_until_the_override(tmp_path):
    pool = KernelPool(tmp_path, max_unavailable=3)
    pool.patch(limit=["a0"])
    pool["a0"].is_down = True

    assert "a0 (does not answer)" in pool.patch().stats["left_out"]["a1"]
    assert pool.having_installed(NEW) == ["a0"]

    pool.patch(ignore_failed="a0", window=CLOSED)
    assert pool.patch().stats["rebooted"] == ["a1", "a2", "a3"]


@pytest.mark.slow
def test_a_driver_that_was_given_up_stops_no_later_month(tmp_path):
    pool = KernelPool(tmp_path, **OWN_TASKS)
    canary = pool["a0"]
    canary.loaded = canary.installed = "999.1"
    pool.patch(limit=["a0"])
    canary.loaded = canary.installed = pool["a1"].loaded
    pool.patch(window=CLOSED)
    pool.offered = NEWER
    pool.patch("2027-02", limit=["a0"])

    assert pool.patch("2027-02").stats["rebooted"] == ["a1", "a2", "a3"]


@pytest.mark.slow
def test_a_kept_drain_outlasts_a_failure_of_the_second_reading(tmp_path):
    pool = KernelPool(tmp_path, 1)
    facts = pool["a0"].facts
    pool.book("a0")
    pool["a0"].facts = facts
    pool.patch()
    pool["a0"].tenants = []
    slow_drain = at("slurm_node drained", lambda _machine: pool.clock.sleep(600))
    failure = at("read_updates", lambda _machine: FAILURE, nth=2)

    pool.patch(hook=both(both(slow_drain, failure), pool.settings["hook"]))

    assert pool.out_of_service == ["a0"]
    assert pool.patch().stats["rebooted"] == ["a0"]
    assert pool.out_of_service == []


def without_working_gpu(pool, name, sign):
    """Return a hook by which the host passes every GPU test, because it has no GPU or CUDA failed before."""
    device = {"id": "GPU 0", "pci": "0000:18:00.0", "status": "failed", "cuda_error": 46, "message": "CUDA failed."}
    tests = {
        "cuda": {"state": "failed", "summary": "CUDA failed.", "devices": [device]},
        "no gpu": {"state": "untested", "summary": "No GPU."},
    }
    if sign == "no gpu":
        pool[name].facts["gpus"] = []
    play = pool.settings["hook"]

    def hook(operation, perform):
        result = play(operation, perform)
        if (operation.machine.name, operation.name) != (name, "gpu_verify"):
            return result
        operation.machine.unchecked.discard("gpus")
        return tests[sign]

    return hook


@pytest.mark.slow
@pytest.mark.parametrize("sign", ["cuda", "no gpu"])
def test_a_host_without_a_working_gpu_is_no_canary(tmp_path, sign):
    pool = KernelPool(tmp_path, max_unavailable=3, forks=4)
    pool.settings["hook"] = without_working_gpu(pool, "a0", sign)
    pool.broken = NEW

    assert pool.patch().end["errors"]

    assert pool.running(NEW) == ["a0", "a1"]


@pytest.mark.slow
def test_hosts_that_load_no_driver_need_only_a_canary_for_their_kernel(tmp_path):
    pool = KernelPool(tmp_path, 3, max_unavailable=2, forks=3, verify_tasks="verify.yml")
    for machine in pool.machines.values():
        machine.facts.update(gpus=[], driver={"loaded": None, "library": machine.installed})

    run = pool.patch()

    assert pool.running(NEW) == ["a0", "a1", "a2"]
    assert run.time_of("a2", "reboot") < run.time_of("a1", "verify.yml")

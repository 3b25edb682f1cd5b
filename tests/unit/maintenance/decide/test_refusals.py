# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host is not even drained for work that would harm it, or that cannot succeed."""

from __future__ import annotations

import pytest

from tests.unit.maintenance.support.decisions import decide_change
from tests.unit.maintenance.support.fleet import FAILURE, Fleet, at, change
from tests.unit.maintenance.support.machine import CONTAINER, HOLD, JOB, NEW, OLD, POD, XID
from tests.unit.maintenance.support.probes import node, probe_result
from tests.unit.maintenance.support.results import WRITE, options, planned, unit

REQUEST = {"request": "2026-12"}
PATCH = {**REQUEST, "patch_tasks": "patch.yml"}
BY_REBOOT = {"unattended": True, "allow_reboot": True}
XID_79 = {**XID, "code": "xid-79", "verdict": "reboot", "message": "GPU 0 has fallen off the bus."}
BROKEN_BOOT = {"next_boot": {"problems": {"InitramfsMissing": "Kernel 6.8.0-90 has no initramfs."}}}
UNMANAGED_MIG = {"mig_returns": False}


def unreadable(fact):
    return {"facts": {fact: None, "unreadable": [f"{fact}: Input/output error."]}}


@pytest.mark.parametrize(
    ("playbook", "given", "traits", "reason"),
    [
        ("rollout", {}, {"facts": BROKEN_BOOT}, "NextBootBroken"),
        ("rollout", {}, {"facts": UNMANAGED_MIG}, "DevicesWouldBeLost"),
        ("rollout", {}, {"tenants": [CONTAINER]}, "GpuInUse"),
        ("rollout", {"skip_unreachable": True}, unreadable("node"), "SchedulerUnreachable"),
        ("reboot", {"if_needed": True}, unreadable("reboot_causes"), "WorkUnknown"),
        ("reboot", REQUEST, unreadable("next_kernel"), "NextBootUnknown"),
        ("reboot", PATCH, {"facts": {"fragile_cdi_specs": ["/etc/cdi/nvidia.yaml"]}}, "StaticCdiSpec"),
        ("reboot", {**REQUEST}, unreadable("clients"), "PauseFailed"),
        ("reset", BY_REBOOT, {"findings": [XID_79], "facts": BROKEN_BOOT}, "NextBootBroken"),
        ("reset", BY_REBOOT, {"findings": [XID_79], "facts": UNMANAGED_MIG}, "DevicesWouldBeLost"),
        ("reset", {}, {"findings": [XID], "installed": NEW}, "DriverMismatch"),
        ("reset", {}, {"findings": [XID], "tenants": [CONTAINER]}, "GpuInUse"),
        ("reset", {"bcd_converge_max_disruption": "none"}, {"findings": [XID]}, "HeldBack"),
    ],
)
def test_the_host_stays_in_service_unchanged(tmp_path, playbook, given, traits, reason):
    fleet = Fleet(tmp_path, 1)
    vars(fleet["a0"]).update(traits)

    run = fleet.run(playbook, **given)

    assert fleet.most_unavailable == 0
    assert not fleet["a0"].is_changed
    assert run.stats["reasons"] == {"a0": reason}


def test_a_half_updated_driver_is_not_booted_by_a_run_without_the_update(tmp_path):
    def fail_installation(operation, perform):
        if operation.name == "read_updates":
            return {"updates": {"changes": []}}
        return FAILURE if operation.name == "install_updates" else perform()

    fleet = Fleet(tmp_path, 1)
    fleet.run("patch", **REQUEST, update_system=False, update_driver=True, hook=fail_installation)

    run = fleet.run("reboot", **REQUEST)

    assert fleet["a0"].boots == 0
    assert run.stats["reasons"] == {"a0": "PatchUnfinished"}


def test_a_gpu_that_outlasts_a_reset_and_a_reboot_gets_no_more_of_them(tmp_path):
    fleet = Fleet(tmp_path, 1, findings=[XID], stays_sick=True)
    fleet.run("reset", allow_reboot=True)

    run = fleet.run("reset", allow_reboot=True)

    assert fleet["a0"].resets == 1
    assert fleet["a0"].boots == 1
    assert run.stats["reasons"] == {"a0": "GpuStillUnhealthy"}


def test_a_gpu_that_needs_a_reboot_after_its_reset_fails_the_next_reset(tmp_path):
    fleet = Fleet(tmp_path, 1, findings=[XID], stays_sick=True)
    fleet.run("reset")
    fleet["a0"].findings = [XID_79]

    assert "Run the reboot playbook" in fleet.run("reset").stats["failed"]["a0"]
    assert not fleet["a0"].takes_work


def test_a_host_whose_gpu_fails_during_a_kept_drain_is_not_changed(tmp_path):
    fleet = Fleet(tmp_path, 1, tenants=[JOB], jobs_end_at=10**6)
    fleet.run(keep_draining=True)
    vars(fleet["a0"]).update(tenants=[], findings=[XID], cordoned_by="health")

    run = fleet.run(keep_draining=True)

    assert not fleet["a0"].is_changed
    assert run.stats["reasons"] == {"a0": "NeedsOtherRun"}


@pytest.mark.parametrize(("playbook", "finding"), [("reset", XID), ("reboot", XID_79)])
@pytest.mark.parametrize(("is_cured", "reason"), [(True, "NeedsOtherRun"), (False, "GpuStillUnhealthy")])
def test_the_recovery_of_a_gpu_does_not_return_a_half_changed_host(tmp_path, playbook, finding, is_cured, reason):
    fleet = Fleet(tmp_path, 1, stays_sick=not is_cured)
    fleet.run(hook=at("gpu_verify", lambda _machine: FAILURE))
    fleet["a0"].findings = [finding]
    after_boot = change(findings=[] if is_cured else [finding])

    run = fleet.run(playbook, bcd_reboot_if_needed=True, hook=at("reboot", after_boot))

    assert not fleet["a0"].takes_work
    assert run.stats["reasons"] == {"a0": reason}


def test_a_slurm_node_that_an_administrator_has_drained_is_not_reset(tmp_path):
    fleet = Fleet(tmp_path, 1, findings=[XID], drained_by="others")

    run = fleet.run("reset")

    assert fleet["a0"].resets == 0
    assert run.stats["reasons"] == {"a0": "TakenOutByOthers"}


def test_a_failed_host_with_a_hold_is_cordoned_but_not_rolled_back(tmp_path):
    fleet = Fleet(tmp_path, 1, bad_driver=NEW)
    fleet.run()
    fleet.reopened.add("a0")
    vars(fleet["a0"]).update(tenants=[HOLD, POD], cordoned_by=None)

    run = fleet.run(rollback=True)

    assert fleet["a0"].tenants == [HOLD, POD]
    assert not fleet["a0"].takes_work
    assert "The rollback cannot begin" in run.stats["failed"]["a0"]


def test_a_change_that_would_leave_a_mismatch_waits_for_the_reboot():
    probe = probe_result(driver={"loaded": OLD, "library": NEW, "flavour": "open"})
    plan = planned(unit("sysctl", {**WRITE, "disruption": "gpu"}))

    assert decide_change(probe, plan, options()).blocker.code == "DriverMismatch"


def test_a_cordon_does_not_hide_that_the_settings_are_refused():
    plan = planned(unit(reason="Refused", msg="nvidia-driver: Invalid branch."))

    decision = decide_change(probe_result(node=node(cordoned_by="other")), plan, options())

    assert decision.is_due
    assert decision.code == "OutOfService"
    assert "Invalid branch" in decision.blocker.message

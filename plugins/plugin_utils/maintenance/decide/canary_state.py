# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read what a host shows about a kernel and a driver."""

from __future__ import annotations

from ....module_utils.system.maintenance.patch_record import PATCHED, PatchRecord
from ....module_utils.system.maintenance.state import REBOOTING, Need
from ....module_utils.system.maintenance.updates import KERNEL_NOT_BOOTED, Versions
from ....module_utils.system.packages.model import version_key
from ..model.canary_state import CanaryState
from ..model.facts import Facts
from ..model.work import Work, WorkKind
from .availability import has_unverified_work
from .rollback_advice import abandoned_kernel, describe_rollback, describe_versions, versions_to_boot
from .work.reboot import HEALTH_CAUSE, reboot_causes

NO_WORKING_GPU = "no working GPU"  # among the known symptoms in a patch's record


def lacks_working_gpu(facts: Facts) -> bool:
    """Return whether the host runs a driver that has no GPU, or none that passed the test of its last patch."""
    has_failed_test = NO_WORKING_GPU in facts.stored.patch.last.known
    return bool(facts.nvidia.driver.loaded) and (has_failed_test or not facts.nvidia.lists_gpu)


def _runs_older(facts: Facts, versions: Versions | None) -> bool:
    if versions is None:
        return False
    parts = ((facts.boot.kernel, versions["kernel"]), (facts.nvidia.driver.loaded, versions["driver"]))
    return any(version_key(running) < version_key(other) for running, other in parts if running and other)


def record_with_fault(facts: Facts) -> PatchRecord:
    """Return the host's record with any sickness since its patch, or with its return to older versions."""
    record = facts.stored.patch
    if not record.has_booted_patch(facts.boot.id):
        return record
    boots_old_by_default = any(group["cause"] == KERNEL_NOT_BOOTED for group in record.last.left_out)
    if abandoned := abandoned_kernel(facts):
        record = record._replace(canary=record.canary._replace(abandoned_kernel=abandoned))
        boots_old_by_default = False
    installed = record.last.after
    if _runs_older(facts, installed) and not boots_old_by_default and record.canary.failed != installed:
        return record._replace(canary=record.canary._replace(failed=installed, sickness=""))
    findings = [f"{finding.pci} {finding.code}" for finding in facts.nvidia.findings or ()]
    return record.with_sickness(facts.running_versions, findings)


def _describe_fault(facts: Facts, record: PatchRecord) -> str:
    canary = record.canary
    if _runs_older(facts, canary.failed):
        return f"went back to {describe_versions(facts.running_versions)}"
    if canary.sickness and canary.failed == facts.running_versions:
        return f"reported a GPU error after its patch: {canary.sickness}"
    return ""


def verified_versions(facts: Facts, record: PatchRecord) -> str:
    """Return the versions with which a host has passed the verification of its patch, or ""."""
    if _runs_older(facts, record.last.after) or _describe_fault(facts, record):
        return ""
    return describe_versions(facts.running_versions)


def needs_recovery_reboot(facts: Facts, work: Work) -> bool:
    """Return whether the run would reboot the host for a sick GPU even without its patch."""
    return work.reboot.request.if_needed and not work.reboot.open_record and HEALTH_CAUSE in reboot_causes(facts)


def awaits_patch_reboot(facts: Facts) -> bool:
    """Return whether the host has installed a patch, and still runs its old versions."""
    attempt = facts.stored.patch.attempt
    return attempt.phase == PATCHED and attempt.boot_id == facts.boot.id


def has_failed_patch(facts: Facts) -> bool:
    """Return whether the host has a patch that has not passed its verification."""
    unverified = facts.stored.unverified
    if (
        unverified
        and unverified["playbook"] in REBOOTING
        and not unverified["boot_id"]
        and facts.stored.patch.last.after
    ):
        return True  # a probe between two waves has taken it out
    return Need.PATCH in facts.maintenance.needs and not facts.awaits_manual_reboot


def read_canary_state(facts: Facts, work: Work) -> CanaryState:
    """Return the canary state of a host that was probed with `health`."""
    if not facts.is_probed or WorkKind.REBOOT not in work.kinds:
        return CanaryState()
    record = record_with_fault(facts)
    fault = _describe_fault(facts, record)
    versions = "" if has_unverified_work(facts) else describe_versions(facts.running_versions)
    updates = work.reboot.reading.updates
    return CanaryState(
        versions=describe_versions(record.canary.failed) if record.canary.failed and fault else versions,
        fault=fault,
        lacks_gpu=lacks_working_gpu(facts),
        rollback_advice=describe_rollback(facts) if fault else "",
        has_failed_patch=has_failed_patch(facts) or bool(record.canary.uninstallable_kernel),
        is_ignored=record.canary.is_ignored,
        is_saved=record == facts.stored.patch,
        request=record.attempt.request or record.requests.last,
        installed=describe_versions(record.last.after) if record.last.after else "",
        updated_at=record.last.verified_at,
        awaits_patch=WorkKind.PATCH in work.kinds and Need.PATCH not in facts.maintenance.needs,
        predicted=describe_versions(versions_to_boot(facts, updates["versions"])) if updates else "",
        needs_recovery=needs_recovery_reboot(facts, work),
    )

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the work of the reboot playbook, on which that of patch builds."""

from __future__ import annotations

from .....module_utils.health.verdicts import REBOOT as REBOOT_VERDICT
from .....module_utils.system.boot.reboot_causes import KERNEL
from .....module_utils.system.maintenance.patch_record import PATCHED, PATCHING, UNPATCHED, Attempt, PatchRecord
from .....module_utils.system.maintenance.state import REBOOT, REBOOTING, RESET, ROLLOUT, Maintenance, Need
from ....sentences import sentences
from ...model.facts import Facts
from ...model.options import Options
from ...model.work import Reboot, Request, UnfinishedWork, Work, WorkKind
from ..availability import Availability, read_availability
from ..rollback_advice import abandoned_kernel
from .pause import plan_pause

DRIVER_CAUSE = "driver"
HEALTH_CAUSE = "health"


def find_reboot(facts: Facts, options: Options, *, repeats_reboot: bool = False) -> Work:
    """Return the reboot playbook's work on a host. `repeats_reboot` says that its units' last reboot was not enough."""
    request = applicable_request(
        facts, Request(options.patch.request, options.patch.if_needed, options.patch.patch_tasks)
    )
    reboot = read_reboot(facts, options, request, repeats_reboot=repeats_reboot)
    return reboot_work(facts, options, reboot, request_settings(request))


def reboot_work(facts: Facts, options: Options, reboot: Reboot, drain_settings: list[str]) -> Work:
    """Return the work of this reboot, with what earlier runs have left to do."""
    availability = read_availability(facts, options.drain, WorkKind.REBOOT)
    cannot_verify = facts.boot.rebooted_for and availability.is_unknown  # which the run has to report
    is_due = bool(reboot.units or reboot.request_reason or cannot_verify)

    if _can_resume(facts, reboot, force=options.boot.again):
        unfinished_work = _unfinished_work(facts, availability, is_due=is_due)
    else:
        unfinished_work = UnfinishedWork(needs_other_run=True)
    unfinished_work = unfinished_work._replace(owns_drain=_may_end_drain(availability.state, reboot, drain_settings))
    if availability.state.waiting:
        unfinished_work = unfinished_work._replace(needs_release=unfinished_work.owns_drain)

    takes_needed_reboots = reboot.request.if_needed or reboot.reading.updates is not None
    if takes_needed_reboots and not (is_due or unfinished_work.needs_release or unfinished_work.needs_verification):
        reboot = reboot._replace(error=facts.error("reboot_causes"))
        is_due = bool(reboot.error)
    return Work(_kinds(reboot), is_due, unfinished_work, plan_pause(facts, options), drain_settings, reboot=reboot)


def request_settings(request: Request) -> list[str]:
    """Return NAME=VALUE for each variable with which a later run has this request."""
    return request.written_into(Attempt(PATCHING)).settings() if request.is_given else []


def _may_end_drain(state: Maintenance, reboot: Reboot, settings: list[str]) -> bool:
    """Return whether the run finishes a host that a reboot or a patch has kept drained, or repeats that run."""
    drain = state.records.kept_drain
    if drain is None or drain.playbook not in REBOOTING:
        return False
    request = reboot.request
    if reboot.request_reason and (request.has_patch or request.name):
        return True
    is_up_to_date = reboot.reading.updates is not None or state.records.patch.complete_as_of.any_patch > drain.since
    if request.has_patch and is_up_to_date:
        return True
    return state.owns_drain(REBOOT, settings) and drain.request in ("", request.name)


def read_reboot(facts: Facts, options: Options, request: Request, *, repeats_reboot: bool, due: str = "") -> Reboot:
    """Return why the host is rebooted. `due` says why the playbook takes it even without a request."""
    reason = _request_reason(facts, request, due, force=options.boot.again)
    record = _open_record(facts)
    repeats_patch = not reason and options.pool.unattended and _may_have_lost_patch(facts, request)
    if repeats_patch:
        reason = "Its patch was not verified. If the host works now, it is patched again, in case a repair undid that."
    units = facts.boot.rebooted_for if repeats_reboot else facts.boot.reasons
    return Reboot(request, reason, units=units, open_record=record, repeats_patch=repeats_patch)


def _may_have_lost_patch(facts: Facts, request: Request) -> bool:
    """Return whether the host awaits the verification of a patch that this run would give to the next host."""
    if facts.stored.patch.attempt.phase != PATCHED or facts.maintenance.has_partial_change or facts.boot.reasons:
        return False
    if facts.stored.patch.attempt.is_reboot_manual or abandoned_kernel(facts):
        return False
    return request.is_given and request.has_patch and not _is_on_its_patch(facts)


def _is_on_its_patch(facts: Facts) -> bool:
    """Return whether no repair has undone the host's unverified patch, as when it was only slow to boot."""
    attempt = facts.stored.patch.attempt
    if attempt.tasks and facts.stored.has_failed_test:
        return False
    return bool(attempt.packages_digest) and attempt.packages_digest == facts.boot.packages_digest


def _kinds(reboot: Reboot) -> WorkKind:
    kinds = WorkKind.REBOOT
    if reboot.request_reason:
        kinds |= WorkKind.REQUESTED_REBOOT
        if reboot.request.has_patch:
            kinds |= WorkKind.PATCH
    return kinds


def applicable_request(facts: Facts, request: Request) -> Request:
    """Return the part of the run's request that applies to this host."""
    state = facts.maintenance
    is_unhealthy_in_rollout = (
        state.has_partial_change and state.recovery_action and facts.stored.patch.attempt.phase != PATCHING
    )
    if request.is_given and is_unhealthy_in_rollout:  # it gets only its reboot
        return Request(if_needed=True)
    return request


def _request_reason(facts: Facts, request: Request, due: str, *, force: bool) -> str:
    """Return why this run's request, or an unfinished one, takes the host, or ""."""
    record = _open_record(facts)
    begun = record.attempt if record else None
    if begun and (begun.phase == PATCHING or begun.boot_id == facts.boot.id):
        return "An earlier run did not finish its patch."
    if force and facts.has_unverified_boot and (request.is_given or facts.nvidia.findings):
        return "Its last reboot was not verified."
    if _follows_reset(facts.maintenance, request, force=force):
        return sentences(
            "A reset has not cured its GPUs.", *(finding.message for finding in facts.nvidia.findings or ())
        )
    if begun and request.name in ("", begun.request):  # only its verification is left
        return ""
    return (_new_request_reason(facts, request) or due) if facts.is_probed else ""


def _new_request_reason(facts: Facts, request: Request) -> str:
    if request.name and request.name not in facts.stored.patch.requests.finished:
        return f"A reboot is requested for {request.name}."
    causes = reboot_causes(facts)
    if causes and request.if_needed and not facts.maintenance.is_given_up:
        return sentences(*causes.values())
    return ""


def _follows_reset(state: Maintenance, request: Request, *, force: bool) -> bool:
    """Return whether a reset has left a GPU that needs a reboot. That takes no request, unless the run would patch."""
    if force and request.if_needed:
        return bool(state.begun_by and state.recovery_action)
    is_first = state.begun_by == RESET and not state.has_rebooted
    return is_first and state.recovery_action is Need.REBOOT and state.needs_recovery and not request.has_patch


def _open_record(facts: Facts) -> PatchRecord | None:
    """Return the record of a request that an earlier run began and did not verify."""
    record = facts.stored.patch
    if Need.PATCH in facts.maintenance.needs:
        return record
    if record.attempt.phase == UNPATCHED and facts.stored.unverified and record.attempt.boot_id != facts.boot.id:
        return record
    return None


def _can_resume(facts: Facts, reboot: Reboot, *, force: bool) -> bool:
    """Return whether the reboot playbook may act on a host with unfinished maintenance."""
    state = facts.maintenance
    is_requested = bool(reboot.request_reason)
    if state.has_partial_change:  # a reboot cannot verify that, so it only recovers a GPU or repeats its own patch
        return is_requested and bool(state.recovery_action or facts.stored.patch.attempt.phase == PATCHING)
    if state.is_given_up and not force:  # as the canary, it would stop its pool
        return False
    if state.begun_by in ("", *REBOOTING) or Need.PATCH in state.needs:
        return True
    if state.needs_recovery or Need.CHANGE in state.needs:  # only a request spares the work that the other run awaits
        return is_requested
    return not state.recovery_action or is_requested or bool(reboot.units)


def _unfinished_work(facts: Facts, availability: Availability, *, is_due: bool) -> UnfinishedWork:
    state = availability.state
    if facts.has_unverified_boot or Need.PATCH in state.needs:  # only a verification may lift its cordon
        return UnfinishedWork(needs_verification=True, needs_release=availability.has_own_drain and not is_due)
    ended_before_reboot = bool(facts.stored.unverified) and state.begun_by in REBOOTING
    return UnfinishedWork(
        needs_verification=bool(facts.boot.rebooted_for),
        needs_release=availability.has_own_drain or ended_before_reboot,
    )


def reboot_causes(facts: Facts) -> dict[str, str]:
    """Return a sentence for each cause of a reboot other than a unit. The probe must include `health`."""
    causes = dict(facts.boot.causes)
    if facts.boot.next.release == abandoned_kernel(facts):
        causes.pop(KERNEL, None)
    driver = facts.nvidia.driver
    if driver.has_mismatch:
        causes[DRIVER_CAUSE] = (
            f"Driver {driver.loaded} is loaded with the libraries of {driver.library}, so CUDA fails."
        )
    if messages := [finding.message for finding in facts.nvidia.findings or () if finding.verdict == REBOOT_VERDICT]:
        causes[HEALTH_CAUSE] = sentences(*messages)
    return causes


def awaited_units(facts: Facts) -> list[str]:
    """Return the units for which the host needs a reboot, or has had one that is not yet verified."""
    earlier = facts.maintenance
    begun_for = earlier.units if earlier.begun_by != ROLLOUT else []
    return sorted({*facts.boot.reasons, *facts.boot.rebooted_for, *begun_for})

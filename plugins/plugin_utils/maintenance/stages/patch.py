# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Record a requested reboot on the host, and run the patch that comes before it."""

from __future__ import annotations

from contextlib import suppress

from ....module_utils.engine.unit_names import NVIDIA_DRIVER
from ....module_utils.formats.playbook_commands import IF_NEEDED
from ....module_utils.system.boot.reboot_causes import KERNEL
from ....module_utils.system.maintenance.patch_record import (
    PATCHED,
    PATCHING,
    UNPATCHED,
    Attempt,
    CanaryResult,
    PatchRecord,
)
from ....module_utils.system.maintenance.state import REBOOT, ROLLOUT, NextRun
from ....module_utils.system.maintenance.updates import NOT_REQUESTED, LeftOut, Scope, Versions
from ...sentences import sentences
from ..decide.canary_state import NO_WORKING_GPU, verified_versions
from ..decide.patch_result import (
    ONLY_DRIVER,
    finished_record,
    left_by_driver_update,
    unused_kernel,
    with_locked_kernel,
    without_unused_kernel,
)
from ..decide.regressions import symptoms
from ..decide.rollback_advice import versions_to_boot
from ..decide.situation import Moment
from ..decide.work.patch import refuse_undeclared_driver
from ..decide.work.reboot import DRIVER_CAUSE, HEALTH_CAUSE, reboot_causes
from ..model.blocker import GPU_STILL_UNHEALTHY, UNREACHABLE, Blocker, Effect, Reason
from ..model.facts import Facts
from ..model.work import WorkKind
from ..remote.stops import Stop, stop_if
from .assess import plan_units
from .canary import hold_reboot, require_canary
from .context import Context
from .pause import pause_clients
from .reboot import REBOOT_AGAIN, STILL_DUE
from .verify import without_advice


def check_updates(context: Context, *, is_drained: bool) -> None:
    """Raise Stop unless the requested updates may be installed. A drained host also waits for their canary."""
    if WorkKind.PATCH not in context.work.kinds:
        return
    versions = _predict_versions(context)
    if versions:
        stop_if(refuse_undeclared_driver(context.start, context.options, versions["driver"]), "UpdateFailed")
    require_canary(context, versions, waits=is_drained)


def _predict_versions(context: Context) -> Versions | None:
    """Download the update. Return its kernel and driver, or None if only the site's tasks can change them."""
    request = context.work.reboot.request
    if not request.has_update:
        return None
    try:
        updates = context.host.current_updates(request.scope, downloads=True)
    except Stop as stop:
        raise Stop(stop.blocker.after_run(_run_before_update(context))) from None
    return updates["versions"] if request.updates_system or updates["changes"] else None


def _is_unhealthy(facts: Facts) -> bool:
    """Return whether the GPUs need the reboot, which must not wait for an update."""
    causes = reboot_causes(facts)
    return bool(facts.maintenance.recovery_action) or HEALTH_CAUSE in causes or DRIVER_CAUSE in causes


def _run_before_update(context: Context) -> NextRun | None:
    """Return the reboot of a sick host, or the rollout of a required driver that the host has accepted and lacks."""
    reboot = context.work.reboot
    requires_driver = reboot.request.scope.requires_driver
    without_update = []
    if reboot.request.updates_system and not reboot.open_record:
        without_update += ["bcd_reboot_request=", "bcd_reboot_update_system=false"]
    if requires_driver:
        without_update.append("bcd_reboot_update_driver=false")
    if without_update and _is_unhealthy(context.start):
        return NextRun(REBOOT, [IF_NEEDED, *without_update])
    if not requires_driver:
        return None
    plan = plan_units(context.host, [], context.start, has_section=False)
    return NextRun(ROLLOUT) if NVIDIA_DRIVER in plan.get("unconverged", ()) else None


def record_request(context: Context) -> PatchRecord | None:
    """Record a requested reboot without a patch. A patch is recorded only when it begins. Raises Stop."""
    record = context.work.reboot.open_record
    if WorkKind.REQUESTED_REBOOT in context.work.kinds and WorkKind.PATCH not in context.work.kinds:
        record = _new_record(context)
        context.host.save_patch(record)
    return record


def patch_host(context: Context, facts: Facts) -> PatchRecord:
    """Run the updates and the site's tasks on a host that is idle by these facts. Raises Stop unless it can boot."""
    host = context.host
    context.losses.expect(job for job in facts.users.work if not job.is_in_login)  # an update may restart its services
    record = _new_record(context)
    if record.attempt.phase == UNPATCHED:
        record = _begin_patch(record, context.start, facts.running_versions)
    record = record._replace(attempt=record.attempt._replace(phase=PATCHING))
    gives_up = context.start.stored.patch.attempt.phase == PATCHING and not context.work.reboot.request.is_given
    if not gives_up:  # which may fail too
        host.save_patch(record)
    began_at = int(host.clock())
    left_out = _install(context)

    pause_clients(context)  # an upgraded package may have started one
    facts = context.probe(health=True)
    context.require(Moment.PATCHED, facts)
    request = context.work.reboot.request
    installed = without_unused_kernel(facts, facts.installed_versions, request.exclude)
    attempt = record.attempt._replace(phase=PATCHED, boot_id=facts.boot.id, causes=_causes_to_remove(context, facts))
    # The site's tasks may change more than packages, so a timer repeats them once before it trusts the digest.
    trusts_digest = context.work.reboot.repeats_patch or not attempt.tasks
    attempt = attempt._replace(packages_digest=facts.boot.packages_digest if trusts_digest else "")
    if context.options.gives_up_patch:  # so that it does not count as the host's last patch
        record = record._replace(attempt=attempt._replace(tasks=""))
    else:
        last = record.last._replace(
            installed_at=began_at,
            after=versions_to_boot(facts, installed),
            left_out=[*unused_kernel(facts, request.exclude), *with_locked_kernel(left_out, facts, request)],
        )
        record = record._replace(attempt=attempt, last=last)
    host.save_patch(record)
    if not context.options.gives_up_patch:
        hold_reboot(context, installed)
    return record


def _begin_patch(record: PatchRecord, start: Facts, running: Versions) -> PatchRecord:
    """Return the record with what the host had before a new patch. A fault that the site has ignored is forgotten."""
    drain = start.stored.kept_drain
    canary = record.canary
    if canary.is_ignored:
        canary = CanaryResult(abandoned_kernel=canary.abandoned_kernel)
    return record._replace(
        last=record.last._replace(before=running, after=None, known=list(symptoms(start))),
        requests=record.requests._replace(unfinished=drain.request if drain else ""),
        canary=canary,
    )


def _install(context: Context) -> list[LeftOut]:
    """Run the shipped update and the site's tasks, and return the updates that are left.

    The Stop of a failure also names the damage to the next boot.
    """
    host = context.host
    request = context.work.reboot.request
    left_out: list[LeftOut] = []
    try:
        if request.has_update:
            installed = host.install_updates(request.scope)
            left_out = installed["left_out"]
            if request.updates_system or installed["changes"]:
                context.installed.append(installed)
        host.run_tasks("patch", request.tasks, prefix="Your patch tasks failed: ")
    except Stop as stop:
        boot = context.probe().boot.next
        problems = boot.menu_problems or boot.problems  # a kernel that failed to install is not in the menu yet
        raise Stop(stop.blocker.with_outage(sentences(*problems.values()))) from None
    if not (request.updates_system or request.tasks):
        return _read_other_updates(context, left_out)
    if left_out and request.tasks:  # which may have installed them
        with suppress(Stop):
            left_out = host.read_updates(request.scope._replace(requires_driver=False), refreshes=False)["left_out"]
    return left_out


def _read_other_updates(context: Context, excluded: list[LeftOut]) -> list[LeftOut]:
    """Return what the host lacks after an update of only its driver, which has left out the `excluded` packages."""
    patterns = [*context.work.reboot.request.exclude, *(name for group in excluded for name in group["packages"])]
    scope = Scope(follows_driver=False, removes_old_kernels=False, exclude=patterns)
    try:
        return left_by_driver_update(context.host.read_updates(scope, refreshes=False))
    except Stop:
        return [LeftOut(cause=NOT_REQUESTED, packages=[], message=ONLY_DRIVER)]


def _new_record(context: Context) -> PatchRecord:
    """Return the record with which a requested reboot begins or resumes."""
    start = context.start
    reboot = context.work.reboot
    fresh = Attempt(UNPATCHED, driver=start.nvidia.driver.loaded or "")
    record = reboot.open_record or start.stored.patch._replace(attempt=fresh)
    attempt = reboot.request.written_into(record.attempt)
    attempt = attempt._replace(boot_id=start.boot.id, causes=_causes_to_remove(context, start), is_reboot_manual=False)
    return record._replace(attempt=attempt)


def _causes_to_remove(context: Context, facts: Facts) -> list[str]:
    """Return the causes that must be gone after the reboot. A system's marker never outlasts one."""
    is_checked = {
        KERNEL: True,
        DRIVER_CAUSE: not context.options.boot.without_driver,
        HEALTH_CAUSE: context.work.reboot.request.if_needed,
    }
    return [cause for cause in reboot_causes(facts) if is_checked.get(cause)]


def require_causes_gone(context: Context, record: PatchRecord) -> None:
    """Raise Stop unless the reboot has removed the causes that it was requested for."""
    if not record.attempt.causes:
        return
    facts = context.probe(health=True)
    stop_if(facts.probe_error, UNREACHABLE)
    causes = reboot_causes(facts)
    if facts.boot.id != context.start.boot.id:  # in the run's own reboot, nobody has chosen the older kernel
        causes.update(facts.boot.causes)
    left = {cause: text for cause, text in causes.items() if cause in record.attempt.causes}
    if list(left) == [HEALTH_CAUSE]:
        message = f"The reboot did not recover the GPU: {without_advice(left[HEALTH_CAUSE])}"
        after_repair = REBOOT_AGAIN._replace(needs_repair=True)
        raise Stop(Blocker(GPU_STILL_UNHEALTHY, Effect.FAIL, message).after_run(after_repair))
    fix = "Check which boot loader and entry the host uses." if KERNEL in left else ""
    stop_if(Reason(sentences(*left.values()), fix), "RebootIneffective", prefix=STILL_DUE)


def has_no_working_gpu(context: Context, facts: Facts) -> bool:
    """Return whether a verified host has a driver, before or after its patch, and no GPU that shows it to work."""
    has_driver = context.start.nvidia.driver.loaded or facts.nvidia.driver.loaded
    return bool(has_driver) and (context.gpu_test.has_no_working_gpu or not facts.nvidia.lists_gpu)


def finish_request(context: Context, record: PatchRecord, facts: Facts) -> tuple[PatchRecord, str]:
    """Record that the host has had its request. After a patch, `facts` are those of its verification. Raises Stop.

    Return the new record, and the versions that the host has verified, or "".
    """
    versions = ""
    if record.attempt.has_installed:
        versions = verified_versions(facts, record)
        canary = record.canary._replace(is_ignored=record.canary.is_ignored and not versions)
        known = [*symptoms(facts), *([NO_WORKING_GPU] if has_no_working_gpu(context, facts) else [])]
        record = record._replace(last=record.last._replace(known=known), canary=canary)
    finished = finished_record(record, facts, context.work.reboot.request, int(context.host.clock()))
    context.host.save_patch(finished)
    return finished, versions

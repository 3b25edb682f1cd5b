# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Record a requested reboot on the host, and run the patch that comes before it."""

from __future__ import annotations

from collections.abc import Callable

from ....module_utils.system.boot.reboot_causes import KERNEL
from ....module_utils.system.maintenance.patch_record import (
    PATCHED,
    PATCHING,
    UNPATCHED,
    Attempt,
    CanaryResult,
    PatchRecord,
)
from ....module_utils.system.maintenance.updates import LeftOut, Versions
from ...sentences import sentences
from ..decide.canary_state import NO_WORKING_GPU, verified_versions
from ..decide.patch_result import (
    finished_record,
    unused_kernel,
    with_locked_kernel,
    without_unused_kernel,
)
from ..decide.regressions import symptoms
from ..decide.rollback_advice import versions_to_boot
from ..decide.situation import Moment
from ..decide.work.reboot import DRIVER_CAUSE, HEALTH_CAUSE, reboot_causes
from ..model.blocker import GPU_STILL_UNHEALTHY, UNREACHABLE, Blocker, Effect, Reason
from ..model.facts import Facts
from ..model.work import WorkKind
from ..remote.stops import Stop, stop_if
from .broken_kernel import give_up_broken_kernel, given_up_kernel, install_despite_kernel
from .canary import hold_reboot
from .context import Context
from .pause import pause_clients
from .reboot import REBOOT_AGAIN, STILL_DUE
from .verify import without_advice


def record_request(context: Context) -> PatchRecord | None:
    """Record a requested reboot without a patch. A patch is recorded only when it begins. Raises Stop."""
    record = context.work.reboot.open_record
    if WorkKind.REQUESTED_REBOOT in context.work.kinds and WorkKind.PATCH not in context.work.kinds:
        record = _new_record(context)
        context.host.save_patch(record)
    return record


def patch_host(context: Context, facts: Facts, install: Callable[[Context], list[LeftOut]]) -> PatchRecord:
    """Patch a host that is idle by these facts. Raises Stop unless it can boot.

    `install` changes the host, and returns the updates that are left.
    """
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
    try:
        left_out = install_despite_kernel(context, install)
    except Stop as stop:
        raise Stop(_with_boot_problems(context, stop.blocker)) from None

    pause_clients(context)  # an upgraded package may have started one
    facts = context.probe(health=True)
    if give_up_broken_kernel(context, facts):
        facts = context.probe(health=True)
    context.require(Moment.PATCHED, facts)
    request = context.work.reboot.request
    installed = without_unused_kernel(facts, facts.installed_versions, request.scope.exclude)
    to_boot = versions_to_boot(facts, installed)
    broken = given_up_kernel(facts)
    record = record.with_uninstallable_kernel(broken)
    if broken:  # to its pool, the host has gone back from these versions
        to_boot = Versions(kernel=broken, driver=installed["driver"])
        record = record._replace(canary=record.canary._replace(abandoned_kernel=broken))
    attempt = record.attempt._replace(phase=PATCHED, boot_id=facts.boot.id, causes=_causes_to_remove(context, facts))
    # The site's tasks may change more than packages, so a timer repeats them once before it trusts the digest.
    trusts_digest = context.work.reboot.repeats_patch or not attempt.tasks
    attempt = attempt._replace(packages_digest=facts.boot.packages_digest if trusts_digest else "")
    if context.options.gives_up_patch:  # so that it does not count as the host's last patch
        record = record._replace(attempt=attempt._replace(tasks=""))
    else:
        last = record.last._replace(
            installed_at=began_at,
            after=to_boot,
            left_out=[*unused_kernel(facts, request.scope.exclude), *with_locked_kernel(left_out, facts, request)],
        )
        record = record._replace(attempt=attempt, last=last)
    host.save_patch(record)
    if not (context.options.gives_up_patch or broken):  # the pool stops either way, and its servers must return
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
        canary=canary._replace(uninstallable_kernel=""),
    )


def run_patch_tasks(context: Context) -> list[LeftOut]:
    """Run the site's tasks. bcd does not know which updates they leave. Raises Stop."""
    context.host.run_tasks("patch", context.work.reboot.request.tasks, prefix="Your patch tasks failed: ")
    return []


def _with_boot_problems(context: Context, blocker: Blocker) -> Blocker:
    """Add the damage that a failed patch has done to the next boot."""
    boot = context.probe().boot.next
    problems = boot.menu_problems or boot.problems  # a kernel that failed to install is not in the menu yet
    return blocker.with_outage(sentences(*problems.values()))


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
        canary = record.canary._replace(is_ignored=record.canary.is_ignored and not versions, uninstallable_kernel="")
        known = [*symptoms(facts), *([NO_WORKING_GPU] if has_no_working_gpu(context, facts) else [])]
        record = record._replace(last=record.last._replace(known=known), canary=canary)
    finished = finished_record(record, facts, context.work.reboot.request, int(context.host.clock()))
    context.host.save_patch(finished)
    return finished, versions

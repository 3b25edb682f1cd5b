# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Install a patch's kernel before the outage, and remove it from a host that stays unpatched."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from ....module_utils.engine.codes import OTHER_MODULE_MISSING
from ....module_utils.formats.text import join_words
from ....module_utils.system.maintenance.updates import advise_exclusion
from ..decide.checks.boot import describe_boot
from ..decide.situation import Moment
from ..decide.work.patch import early_kernel
from ..model.blocker import UPDATE_FAILED, Blocker, Effect
from ..model.facts import Facts
from ..model.options import Options
from ..model.parse_facts import parse_facts
from ..model.work import WorkKind
from ..remote.host import RemoteHost, client_selection
from ..remote.stops import OutsideWindow, Stop
from .canary import require_canary
from .context import Context
from .drain import abort_if_pool_stopped
from .pause import await_idle
from .updates import check_updates
from .watch import update_record

ADD_MODULE = (
    "Install a package that brings each kernel its module or its headers, such as the headers' metapackage, and run "
    "again. Or install the module in bcd_patch_tasks."
)


def install_kernel_early(context: Context) -> None:
    """Install the kernel of an admitted host, once its pool has verified it or the host is its canary. Raises Stop."""
    request = context.work.reboot.request
    if WorkKind.PATCH not in context.work.kinds or not request.scope.updates_system:
        return
    updates = context.host.current_updates(request.scope, downloads=True)
    release = early_kernel(context.start, context.options, updates)
    if not release:
        return
    await_jobs_of_timer(context)
    require_canary(context, updates["versions"], waits=True)
    context.require(Moment.DISRUPTION)
    context.early.release = release
    try:
        context.host.install_kernel(request.scope, release)
    except Stop as stop:
        if stop.blocker.effect is not Effect.STOP_POOL:  # such as another installer's lock
            raise
        raise Stop(_undo_failure(context, release, stop.blocker)) from None
    _require_working_boot(context, release)
    record_failure(context, "")

    context.host.forget_updates()
    check_updates(context, is_drained=False)
    abort_if_pool_stopped(context)
    context.require(Moment.DISRUPTION)


def await_jobs_of_timer(context: Context) -> None:
    """Wait before the build, or a timer would repeat it every hour beside a long job. Drain tasks may end that job."""
    has_drain = context.cordons or context.has_slurm or context.options.drain.drain_tasks
    if context.options.pool.unattended and not has_drain:
        await_idle(context)


def record_failure(context: Context, release: str) -> None:
    """Record the kernel that stops the host's pool in later runs too, or with "" that none does."""
    record = context.start.stored.patch.with_uninstallable_kernel(release)
    update_record(context.host, context.start, context.options, record)


def _require_working_boot(context: Context, release: str) -> None:
    """A failed build does not fail dnf or zypper. If the site has patch tasks, those may build what is missing."""
    boot = context.probe(health=True).boot.next
    problems = boot.menu_problems or boot.problems
    if not describe_boot("", problems, context.options):
        return
    if context.work.reboot.request.tasks:
        context.host.remove_kernel(release)
        context.early.release = ""
        return
    lacks_module = not problems.keys().isdisjoint(("ModuleMissing", OTHER_MODULE_MISSING))
    blocker = Blocker("NextBootBroken", Effect.STOP_POOL, boot.without_kernel, ADD_MODULE if lacks_module else "")
    raise Stop(_undo_failure(context, release, blocker))


def _undo_failure(context: Context, release: str, failure: Blocker) -> Blocker:
    """Remove a kernel that does not work, and return the failure with the ways on."""
    record_failure(context, release)
    context.early.release = ""
    try:
        removal = context.host.remove_kernel(release)
    except Stop as stop:
        return failure.with_effect(Effect.STOP_POOL).with_second_cause(stop.blocker)
    if logs := removal["failed_builds"]:
        cause = f"DKMS cannot build for kernel {release}: see {join_words(logs)}."
        fix = "If the kernel needs a newer driver, roll that out first. Otherwise fix the cause, and run again."
        failure = Blocker(UPDATE_FAILED, Effect.STOP_POOL, cause, fix)
    elif not failure.fix:
        failure = failure.with_fix("Fix the cause, and run again, which installs the kernel anew.")
    exclusion = advise_exclusion(release, has_debs=context.start.boot.has_debs)
    state = f"and has no kernel {release}"
    if removal["is_kept"]:
        state = f"but still has kernel {release}. Run doctor before any reboot"
    failure = failure.with_outage(f"The host has stayed in service, {state}.")
    return failure.with_effect(Effect.STOP_POOL).with_fix(f"To patch without that kernel, {exclusion}.")


@contextmanager
def removing_early_kernel(context: Context) -> Iterator[None]:
    """Remove the kernel if the block ends the patch before its update."""
    try:
        yield
    except (Stop, OutsideWindow) as end:
        if release := context.early.release:
            try:
                context.host.remove_kernel(release)
            except Stop as stop:
                raise Stop(stop.blocker.with_second_cause(end.blocker)) from None
        raise


def remove_leftover_kernel(host: RemoteHost, facts: Facts, options: Options) -> Facts:
    """Remove the kernel of an interrupted patch, because this run may not take the host. Return its facts."""
    release = facts.stored.early_kernel
    if not release or facts.other_run:
        return facts
    if options.is_dry:
        host.say(f"A real run first removes kernel {release}, which an interrupted patch has installed.")
        return facts
    try:
        host.remove_kernel(release, is_admitted=False)
    except Stop as stop:
        host.say(f"Warning: {stop.blocker.message}")
    return parse_facts(host.probe_without_lease(client_selection(options), health=True))

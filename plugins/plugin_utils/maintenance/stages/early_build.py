# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Build NVIDIA's module before the drain, and remove the result when the host no longer needs it."""

from __future__ import annotations

from ....module_utils.system.maintenance.updates import BuildOrder, advise_exclusion
from ....module_utils.system.packages.model import version_key
from ..decide.situation import Moment
from ..decide.work.patch import may_build_early
from ..model.blocker import UPDATE_FAILED, Blocker, Effect
from ..model.facts import Facts
from ..model.options import Options
from ..model.outcome import Outcome
from ..model.results import problem_of, reason_of
from ..model.work import WorkKind
from ..remote.host import RemoteHost
from ..remote.stops import Stop, stop_if
from .canary import require_canary
from .context import Context
from .drain import abort_if_pool_stopped
from .early_kernel import await_jobs_of_timer, record_failure

IN_SERVICE = "Its packages are unchanged."


def build_for_patch(context: Context) -> None:
    """Build what the update of an admitted host will, once its pool lets it have those versions. Raises Stop."""
    request = context.work.reboot.request
    if WorkKind.PATCH not in context.work.kinds or not request.has_update:
        return
    updates = context.host.current_updates(request.scope, downloads=True)
    order = updates.get("early_build")
    if order is None or not may_build_early(context.start, context.options):
        return
    await_jobs_of_timer(context)
    require_canary(context, updates["versions"], waits=True)
    _build(context, order)


def build_for_rollout(context: Context, order: BuildOrder | None) -> None:
    """Build the module of a downloaded driver. Raises Stop."""
    if order and context.work.needs_drain and may_build_early(context.start, context.options):
        await_jobs_of_timer(context)
        _build(context, order)


def _build(context: Context, order: BuildOrder) -> None:
    context.require(Moment.DISRUPTION)
    context.early.has_build = True
    result = context.host.build_modules(order)
    is_patch = WorkKind.PATCH in context.work.kinds
    if result.get("is_bad_update"):
        if is_patch:
            record_failure(context, result["release"])
        fix = _advise(context, result["release"], result["driver"] if order["has_driver"] else "")
        raise Stop(Blocker(UPDATE_FAILED, Effect.STOP_POOL, reason_of(result).cause, fix, outage=IN_SERVICE))
    if problem_of(result):
        stop_if(reason_of(result), UPDATE_FAILED)
    if result["obstacle"]:
        context.host.say(f"Warning: the module is built in the outage. {result['obstacle']}")
    elif is_patch:
        record_failure(context, "")
    abort_if_pool_stopped(context)
    context.require(Moment.DISRUPTION)  # minutes have passed


def _advise(context: Context, release: str, new_driver: str) -> str:
    """Return the ways on from a build that has failed for this kernel."""
    boot = context.start.boot
    if version_key(release) < version_key(boot.kernel):
        return f"If the host no longer needs that kernel, run `apt-get purge linux-headers-{release}`, and run again."
    if WorkKind.PATCH not in context.work.kinds:
        return "Fix the cause and run again, or choose a driver that supports that kernel."
    if release == boot.kernel:
        return (
            f"Fix the cause, and run again.\nTo patch without that driver, add '*-{new_driver}*' to bcd_patch_exclude "
            "in the inventory files."
        )
    return (
        "If the kernel needs a newer driver, roll that out first. Otherwise fix the cause, and run again.\n"
        f"To patch without that kernel, {advise_exclusion(release, has_debs=boot.has_debs)}."
    )


def discard_build(context: Context, outcome: Outcome) -> None:
    """End the host's maintenance without an early build, unless a later run continues its drain."""
    if (context.early.has_build or context.start.stored.has_early_build) and not outcome.keeps_drain:
        context.host.discard_build()


def discard_leftover_build(host: RemoteHost, facts: Facts, options: Options) -> None:
    """Remove the build of an interrupted run, unless the host's maintenance is unfinished and can use it."""
    is_unfinished = facts.other_run or facts.maintenance.needs or facts.stored.kept_drain
    if not facts.stored.has_early_build or is_unfinished:
        return
    if options.is_dry:
        host.say("A real run first removes the module that an interrupted one has built.")
    else:
        host.discard_build()

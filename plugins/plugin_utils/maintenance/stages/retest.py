# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep a timer from testing a failed host every hour, which would pause its workloads each time."""

from __future__ import annotations

from contextlib import suppress

from ....module_utils.formats.playbook_commands import AGAIN, own_settings
from ....module_utils.system.maintenance.patch_watch import DAY
from ....module_utils.system.maintenance.unverified import Failure
from ..model.blocker import PATCH_UNFINISHED, Blocker, Effect, Reason, Remedy
from ..remote.stops import Stop
from .context import Context


def recent_failure(context: Context) -> Blocker | None:
    """Return the failure that stands in for this run's test, or None if a test is due."""
    options = context.options
    record = context.start.stored.unverified
    failure = record.get("failure") if record else None
    if not (failure and options.pool.unattended) or options.boot.again or options.patch.ignore_failed:
        return None
    is_repeat = failure["attempt"] == _attempt(context, context.start.boot.id)
    if is_repeat and context.host.clock() < failure["at"] + DAY:
        # Its fix has the rollback advice already.
        return Blocker(
            failure["code"], Effect.FAIL, failure["message"], failure.get("fix") or "", rules_out_kernel=True
        )
    return None


def postpone_retest(context: Context, cause: Blocker) -> Blocker:
    """Record an unattended run's failure on the host, and return it with the way to an earlier test."""
    if not context.options.pool.unattended or cause.code == PATCH_UNFINISHED:  # which only waits for its canary
        return cause
    if not recent_failure(context):
        facts = context.probe()
        if facts.stored.unverified is None:
            return cause
        attempt = _attempt(context, facts.boot.id)
        now = int(context.host.clock())
        failure = Failure(attempt=attempt, at=now, code=cause.code, message=cause.cause, fix=cause.fix)
        with suppress(Stop):
            context.host.save_unverified({**facts.stored.unverified, "failure": failure})
    [again] = own_settings(context.options.playbook, [AGAIN])
    fix = (
        "Unattended runs test it again after a boot or a day. "
        f"To reboot and test it at once, add the extra variable {again}."
    )
    return cause.with_fix(Reason(fix=fix, remedy=Remedy([AGAIN])))


def _attempt(context: Context, boot_id: str) -> list[str]:
    """Return what has to stay the same for a failure to stand. A failure's advice may be to change a setting."""
    checks = context.options.subset("ignore_lost", "ready_timeout", "stable_time", "verify_gpus", "without_driver")
    return [boot_id, *context.work.drain_settings, *(f"{name}={value}" for name, value in checks.items())]

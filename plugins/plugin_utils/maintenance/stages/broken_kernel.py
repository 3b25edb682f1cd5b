# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Finish a patch on the running kernel when its new one fails during the outage."""

from __future__ import annotations

from collections.abc import Callable
from itertools import chain, count

from ....module_utils.system.maintenance.updates import CONFLICT, LeftOut, advise_exclusion
from ....module_utils.system.packages.model import version_key
from ..decide.checks.boot import describe_boot
from ..model.blocker import UPDATE_FAILED, Blocker, Effect
from ..model.facts import Facts
from ..remote.stops import Stop
from .context import Context

UNFINISHED = "The broken kernel keeps the package manager from finishing the update."
SET_ASIDE = "Its new kernel is broken, so the running one is the default again."


def install_despite_kernel(context: Context, install: Callable[[Context], list[LeftOut]]) -> list[LeftOut]:
    """Run `install`, and once more without a kernel that has failed it. Return the updates that are left.

    Raises Stop.
    """
    try:
        return install(context)
    except Stop as stop:
        if not give_up_broken_kernel(context, context.probe(), stop.blocker.cause):
            raise
    try:
        return install(context)
    except Stop as stop:
        if stop.blocker.code != UPDATE_FAILED or context.host.keep_running_kernel().get("cannot_configure", True):
            raise Stop(stop.blocker.with_outage(SET_ASIDE)) from None
    return [LeftOut(cause=CONFLICT, packages=[], message=UNFINISHED)]


def give_up_broken_kernel(context: Context, facts: Facts, cause: str = "") -> bool:
    """Return whether the running kernel has become the default in place of a broken one. Raises Stop."""
    boot = facts.boot.next
    problems = boot.menu_problems or boot.problems
    is_unfinished = bool(cause and facts.stored.patch.canary.uninstallable_kernel)  # a run was killed while it did this
    if context.options.gives_up_patch or not (describe_boot("", problems, context.options) or is_unfinished):
        return False
    result = context.host.keep_running_kernel()
    if not result["release"]:
        return False
    context.host.say(f"Kernel {result['release']} is broken, so the host keeps kernel {facts.boot.kernel}")
    context.broken_kernel.cause = cause or boot.without_kernel
    context.broken_kernel.retry = result["retry"]
    return True


def given_up_kernel(facts: Facts) -> str:
    """Return the kernel that the host's unfinished patch has taken out of its next boot, or ""."""
    release = facts.stored.patch.canary.uninstallable_kernel
    default = facts.boot.next.release or facts.boot.kernel
    return release if release and version_key(default) < version_key(release) else ""


def describe_failure(context: Context, release: str) -> Blocker:
    """Return the failure of a host that is back in service without this kernel."""
    broken = context.broken_kernel
    exclusion = advise_exclusion(release, has_debs=context.start.boot.has_debs)
    failure = Blocker(
        UPDATE_FAILED,
        Effect.STOP_POOL,
        broken.cause or f"Kernel {release} has failed to install or to build.",
        f"To patch the pool without that kernel, {exclusion}.",
        outage=f"The host has passed its verification on kernel {context.start.boot.kernel}.",
    )
    if not broken.retry:
        return failure
    names = chain([release], (f"{release}-{number}" for number in count(2)))
    request = next(name for name in names if name not in context.start.stored.patch.requests.finished)
    return failure.with_fix(
        f"To try it again after a fix, run `{' && '.join(broken.retry)}` as root on the host. Then run reboot, "
        f"limited to that host, with the extra variables bcd_reboot_request={request} and bcd_reboot_again=true."
    )

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a patch has left out, and whether its host counts as patched."""

from __future__ import annotations

from collections.abc import Sequence

from ....module_utils.system.maintenance.patch_record import Attempt, CompleteDates, FinishedRequests, PatchRecord
from ....module_utils.system.maintenance.updates import (
    KERNEL_LOCK,
    KERNEL_NOT_BOOTED,
    NO_MODULE_YET,
    NOT_REQUESTED,
    SITE,
    LeftOut,
    Updates,
    Versions,
    advise_exclusion,
    has_kernel,
    is_kernel_excluded,
    kernel_package,
    missing,
)
from ....module_utils.system.packages.model import version_key
from ..model.facts import Facts
from ..model.work import Request
from .rollback_advice import abandoned_kernel, left_by_rollback

REMEMBERED_REQUESTS = 20
ONLY_DRIVER = "Only the driver was updated. To update the rest, set bcd_patch_update_system: true."


def with_locked_kernel(left_out: Sequence[LeftOut], facts: Facts, request: Request) -> list[LeftOut]:
    """Add the kernel that bcd's lock keeps back, which also the site's own tasks cannot install."""
    is_in_reading = request.scope.updates_system
    is_excluded = request.scope.exclude and any(group["cause"] == SITE and has_kernel(group) for group in left_out)
    if is_in_reading or is_excluded or not facts.boot.waiting_kernel:
        return list(left_out)
    others = [group for group in left_out if group["cause"] != KERNEL_LOCK]
    packages = [name for group in left_out if group["cause"] == KERNEL_LOCK for name in group["packages"]]
    message = NO_MODULE_YET if request.scope.follows_driver else facts.boot.waiting_kernel
    return [LeftOut(cause=KERNEL_LOCK, packages=packages, message=message), *others]


def left_by_driver_update(updates: Updates) -> list[LeftOut]:
    """Return what a host lacks that has had no update of the system."""
    names = [change["name"] for change in updates["changes"] if change["new"]]
    if not names:
        return updates["left_out"]
    return [LeftOut(cause=NOT_REQUESTED, packages=names, message=ONLY_DRIVER), *updates["left_out"]]


def finished_record(record: PatchRecord, facts: Facts, request: Request, now: int) -> PatchRecord:
    """Return the record of a host that has passed the verification of its request."""
    attempt = record.attempt
    history = record.history()._replace(requests=_with_request(record.requests, attempt, now))
    if not attempt.has_installed:
        return history
    last = record.last
    installed = last.after["kernel"] if last.after else ""
    abandoned = left_by_rollback(facts, installed, last.left_out, request.scope.exclude)
    left_out = [*(abandoned or unbooted_kernel(facts, installed)), *last.left_out]
    history = history._replace(
        last=last._replace(left_out=left_out, verified_at=now), requests=history.requests._replace(reboots=[])
    )
    if missing(left_out):
        return history
    as_of = last.installed_at or now
    of_system = as_of if attempt.updates_system else record.complete_as_of.system_update
    return history._replace(complete_as_of=CompleteDates(any_patch=as_of, system_update=of_system))


def _with_request(requests: FinishedRequests, attempt: Attempt, now: int) -> FinishedRequests:
    if not attempt.request or attempt.request in requests.finished:
        return requests
    finished = [*requests.finished, attempt.request][-REMEMBERED_REQUESTS:]
    reboots = [name for name in requests.reboots if name in finished]
    if not attempt.has_installed:
        reboots.append(attempt.request)
    return requests._replace(finished=finished, finished_at=now, reboots=reboots)


def unused_kernel(facts: Facts, exclude: Sequence[str]) -> list[LeftOut]:
    """Return the newest kernel as the site's omission if that has excluded it, and made an older one the default."""
    boot = facts.boot
    default = boot.next.release
    if not default or version_key(default) >= version_key(boot.newest_kernel):
        return []
    is_excluded = is_kernel_excluded(boot.newest_kernel, exclude, has_debs=boot.has_debs)
    if not is_excluded or boot.newest_kernel == abandoned_kernel(facts):  # which has its own omission
        return []
    message = f"Installed, but in bcd_patch_exclude, and kernel {default} is the default."
    return [LeftOut(cause=SITE, packages=[kernel_package(boot.newest_kernel, has_debs=boot.has_debs)], message=message)]


def without_unused_kernel(facts: Facts, versions: Versions, exclude: Sequence[str]) -> Versions:
    """Return the versions with the default kernel in place of one that the site has left unused."""
    default = facts.boot.next.release
    if default and unused_kernel(facts, exclude):
        return Versions(kernel=min(default, versions["kernel"], key=version_key), driver=versions["driver"])
    return versions


def unbooted_kernel(facts: Facts, installed: str) -> list[LeftOut]:
    """Return the installed kernel as an omission if the host has booted an older one."""
    running = facts.boot.kernel
    if not installed or version_key(running) >= version_key(installed):
        return []
    exclusion = advise_exclusion(installed, has_debs=facts.boot.has_debs, of_all_kernels=True)
    message = (
        f"The patch brought kernel {installed}, but the host booted {running}. Make the newer one the default "
        f"boot entry. Or, to stay on the older one, {exclusion}."
    )
    return [LeftOut(cause=KERNEL_NOT_BOOTED, packages=[], message=message)]

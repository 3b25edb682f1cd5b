# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the work of the patch playbook, from a host's dates and its updates."""

from __future__ import annotations

from .....module_utils.formats.playbook_commands import IF_NEEDED
from .....module_utils.system.boot.reboot_causes import KERNEL
from .....module_utils.system.maintenance.patch_record import IDLE, CompleteDates, PatchRecord
from .....module_utils.system.maintenance.state import PATCH, ROLLOUT, NextRun
from .....module_utils.system.maintenance.updates import LeftOut, Scope, Updates, missing
from ....sentences import sentences
from ...model.blocker import Reason, Remedy
from ...model.facts import Facts
from ...model.options import Options
from ...model.schedule import format_moment
from ...model.work import NO_READING, Reading, Reboot, Request, Work
from ..patch_result import unbooted_kernel, unused_kernel, without_unused_kernel
from ..rollback_advice import abandoned_kernel, left_by_rollback
from .reboot import (
    DRIVER_CAUSE,
    HEALTH_CAUSE,
    applicable_request,
    read_reboot,
    reboot_causes,
    reboot_work,
    request_settings,
)


def find_patch(facts: Facts, options: Options, *, repeats_reboot: bool = False, reading: Reading = NO_READING) -> Work:
    """Return the patch playbook's work on a host. `repeats_reboot` says that its units' last reboot was not enough."""
    request = patch_request(facts, options)
    due = _patch_reason(facts, options, request, reading)
    reboot = read_reboot(facts, options, request, repeats_reboot=repeats_reboot, due=due)
    return reboot_work(facts, options, reboot._replace(reading=reading), _drain_settings(request, options))


def patch_request(facts: Facts, options: Options) -> Request:
    """Return what the run asks of this host. An update of only the driver fails if the driver cannot follow."""
    patch = options.patch
    scope = Scope(
        updates_system=patch.update_system,
        follows_driver=patch.update_driver,
        requires_driver=patch.update_driver and not patch.update_system,
        exclude=list(patch.exclude),
    )
    return applicable_request(
        facts, Request(patch.request, patch.if_needed, patch.patch_tasks, PATCH, scope, options.cutoff)
    )


def _drain_settings(request: Request, options: Options) -> list[str]:
    """Return NAME=VALUE for each variable with which a later run takes the host as this one does."""
    settings = request_settings(request)
    if request.playbook != PATCH:
        return settings
    patch = options.patch
    if patch.since == request.cutoff:
        settings.append(f"bcd_patch_since={format_moment(patch.since)}")
    elif patch.every != "month":
        settings.append(f"bcd_patch_every={patch.every}" if patch.every else "bcd_maintenance_unattended=false")
    if patch.exclude:
        settings.append(f"bcd_patch_exclude={','.join(patch.exclude)}")
    return settings


def is_before_cutoff(facts: Facts, request: Request) -> bool:
    """Return whether the host's last complete patch is too old. Only such a host reads its updates."""
    dates = facts.stored.patch.complete_as_of
    patched_at = dates.any_patch
    if request.scope.updates_system and dates.system_update:  # later tasks may have upgraded only the kubelet
        patched_at = dates.system_update
    return facts.is_probed and request.has_patch and patched_at < request.cutoff


def _patch_reason(facts: Facts, options: Options, request: Request, reading: Reading) -> str:
    """Return why the host is due, or ""."""
    if not is_before_cutoff(facts, request) or _takes_only_its_request(request):
        return ""
    updates = reading.updates
    has_been_handled = facts.stored.patch.last.installed_at >= request.cutoff
    if has_been_handled and not (updates and _can_catch_up(facts, request, updates)):
        return ""
    if updates is None:  # the site's tasks install them, or the reading has failed
        return "Its patch is due."
    if any(change["new"] for change in updates["changes"]) or refuse_undeclared_version(options, updates):
        return "It has updates to install."
    return sentences(*(text for cause, text in reboot_causes(facts).items() if cause != HEALTH_CAUSE))


def _takes_only_its_request(request: Request) -> bool:
    """Return whether a request names an update of only the driver, which gives no host a patch date."""
    return bool(request.name) and not (request.scope.updates_system or request.tasks)


def _can_catch_up(facts: Facts, request: Request, updates: Updates) -> bool:
    """Return whether another patch would bring something that the last one lacked."""
    lacked = {name for group in missing(facts.stored.patch.last.left_out) for name in group["packages"]}
    if any(change["name"] in lacked for change in updates["changes"]):
        return True
    return not missing(expected_left_out(facts, request, updates))


def early_kernel(facts: Facts, options: Options, updates: Updates) -> str:
    """Return the kernel to install while the host is in service, or "".

    For days of a kept drain, a reboot by anyone would start it, and a timer would repeat it for as long as a node has
    jobs. A kernel that has failed before is tried in service all the same. A broken boot is left to the whole update.
    """
    may_wait_long = _has_scheduler(facts, options) and (options.drain.keep_draining or options.pool.unattended)
    boot = facts.boot.next
    if may_wait_long and not facts.stored.patch.canary.uninstallable_kernel:
        return ""
    if facts.maintenance.needs or boot.problems or boot.menu_problems:
        return ""
    return updates.get("early_kernel", "")


def may_build_early(facts: Facts, options: Options) -> bool:
    """Return whether NVIDIA's module may be built before the drain. The result stays for as long as a kept drain.

    Without one, a timer would repeat the build for as long as a node has jobs. One that has failed is tried anyway.
    """
    would_repeat = _has_scheduler(facts, options) and options.pool.unattended and not options.drain.keep_draining
    return not would_repeat or bool(facts.stored.patch.canary.uninstallable_kernel)


def _has_scheduler(facts: Facts, options: Options) -> bool:
    return bool((options.drain.slurm and facts.slurm_node) or (options.drain.cordons and facts.node))


def refuse_undeclared_driver(facts: Facts, options: Options, driver: str) -> Reason | None:
    """Return why a patch may not install this driver, if so. A host follows only the settings that it has applied."""
    installed = facts.nvidia.driver.library or ""
    if driver in ("", installed):
        return None
    version = options.section.declared_driver.get("version")
    branch = _declared_branch(options)
    if version and version != driver:
        setting = f"version {version}"
    elif branch.isdecimal() and driver.partition(".")[0] not in (branch, installed.partition(".")[0]):
        setting = f"branch {branch}"
    else:
        return None
    return Reason(
        f"The update would install driver {driver}, but nvidia-driver has {setting}.",
        "Apply that first with the playbook rollout, or change it.",
        Remedy(first_run=NextRun(ROLLOUT)),
    )


def refuse_undeclared_version(options: Options, updates: Updates | None) -> Reason | None:
    """Return why a patch may not go on, if a `version` that the inventory no longer has keeps a driver back."""
    applied = updates.get("inventory_version") if updates else ""
    declared = options.section.declared_driver
    version = declared.get("version")
    if not (applied and declared) or version == applied:
        return None
    branch = _declared_branch(options)
    is_other_driver = version or (branch.isdecimal() and branch != applied.partition(".")[0])
    playbook = ROLLOUT if is_other_driver else "converge"
    return Reason(
        f"The host keeps its driver at version {applied}, which the inventory no longer has.",
        f"Apply the inventory first with the playbook {playbook}.",
        Remedy(first_run=NextRun(playbook)),
    )


def _declared_branch(options: Options) -> str:
    return str(options.section.declared_driver.get("branch") or "").lstrip("Rr")


def reboot_without_update(facts: Facts, reboot: Reboot) -> NextRun | None:
    """Return the run for a host whose update is refused, if its GPUs need the reboot, which must not wait."""
    causes = reboot_causes(facts)
    if not (facts.maintenance.recovery_action or HEALTH_CAUSE in causes or DRIVER_CAUSE in causes):
        return None
    scope = reboot.request.scope
    if scope.updates_system and reboot.open_record:  # only the update can finish that patch
        return None
    settings = [IF_NEEDED, "bcd_reboot_update_system=false", "bcd_reboot_update_driver=false"]
    if reboot.request.name and scope.updates_system:  # which has to stay unfinished
        settings.append("bcd_reboot_request=")
    return NextRun(PATCH, settings)


def expected_left_out(facts: Facts, request: Request, updates: Updates) -> list[LeftOut]:
    """Return the updates that the host would still lack after this patch."""
    if abandoned := left_by_rollback(facts, updates["versions"]["kernel"], updates["left_out"], request.scope.exclude):
        return [*abandoned, *updates["left_out"]]
    if unused := unused_kernel(facts, request.scope.exclude):
        return [*unused, *updates["left_out"]]
    boot = facts.boot
    gets_new_kernel = KERNEL in boot.causes or updates["versions"]["kernel"] != boot.newest_kernel
    if gets_new_kernel:
        return updates["left_out"]
    return [*unbooted_kernel(facts, boot.newest_kernel), *updates["left_out"]]


def record_after_reading(facts: Facts, reboot: Reboot, now: int) -> PatchRecord:
    """Return the host's record. One that has nothing to install, and lacks nothing, is patched as of its reading."""
    record = facts.stored.patch
    updates = reboot.reading.updates
    is_unknown = facts.error("patch") or facts.error("reboot_causes")
    if updates is None or reboot.request_reason or record.attempt.phase != IDLE or is_unknown:
        return record
    left_out = expected_left_out(facts, reboot.request, updates)
    after = record.last.after
    if after:  # or the host would seem to have gone back from that kernel
        after = without_unused_kernel(facts, after, reboot.request.scope.exclude)
    record = record._replace(
        last=record.last._replace(left_out=left_out, after=after),
        canary=record.canary._replace(abandoned_kernel=abandoned_kernel(facts), uninstallable_kernel=""),
    )
    if missing(left_out):
        return record
    return record._replace(
        complete_as_of=CompleteDates(any_patch=now, system_update=now), requests=record.requests._replace(reboots=())
    )

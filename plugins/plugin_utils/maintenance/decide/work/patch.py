# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide whether the playbook patch takes a host, from its dates and its updates."""

from __future__ import annotations

from collections.abc import Mapping

from .....module_utils.system.boot.reboot_causes import KERNEL
from .....module_utils.system.maintenance.patch_record import IDLE, CompleteDates, PatchRecord
from .....module_utils.system.maintenance.state import ROLLOUT, NextRun
from .....module_utils.system.maintenance.updates import LeftOut, Updates, missing
from ....sentences import sentences
from ...model.blocker import Reason, Remedy
from ...model.facts import Facts
from ...model.options import Options
from ...model.work import Reading, Reboot, Request
from ..patch_result import unbooted_kernel, unused_kernel, without_unused_kernel
from ..rollback_advice import abandoned_kernel, left_by_rollback


def is_before_cutoff(facts: Facts, request: Request) -> bool:
    """Return whether the host's last complete patch is too old. Only such a host reads its updates."""
    dates = facts.stored.patch.complete_as_of
    patched_at = dates.any_patch
    if request.updates_system and dates.system_update:  # later tasks may have upgraded only the kubelet
        patched_at = dates.system_update
    return facts.is_probed and request.has_patch and patched_at < request.cutoff


def patch_reason(facts: Facts, request: Request, reading: Reading, reboot_causes: Mapping[str, str]) -> str:
    """Return why the host is due, or ""."""
    if not is_before_cutoff(facts, request):
        return ""
    updates = reading.updates
    has_been_handled = facts.stored.patch.last.installed_at >= request.cutoff
    if has_been_handled and not (updates and _can_catch_up(facts, request, updates)):
        return ""
    if updates is None:  # the site's tasks install them, or the reading has failed
        return "Its patch is due."
    if any(change["new"] for change in updates["changes"]):
        return "It has updates to install."
    return sentences(*reboot_causes.values())


def _can_catch_up(facts: Facts, request: Request, updates: Updates) -> bool:
    """Return whether another patch would bring something that the last one lacked."""
    lacked = {name for group in missing(facts.stored.patch.last.left_out) for name in group["packages"]}
    if any(change["name"] in lacked for change in updates["changes"]):
        return True
    return not missing(expected_left_out(facts, request, updates))


def refuse_undeclared_driver(facts: Facts, options: Options, driver: str) -> Reason | None:
    """Return why a patch may not install this driver, if so. A host follows only the settings that it has applied."""
    installed = facts.nvidia.driver.library or ""
    if not options.cutoff or driver in ("", installed):
        return None
    version = options.section.declared_driver.get("version")
    branch = str(options.section.declared_driver.get("branch") or "").lstrip("Rr")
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


def expected_left_out(facts: Facts, request: Request, updates: Updates) -> list[LeftOut]:
    """Return the updates that the host would still lack after this patch."""
    if abandoned := left_by_rollback(facts, updates["versions"]["kernel"], updates["left_out"], request.exclude):
        return [*abandoned, *updates["left_out"]]
    if unused := unused_kernel(facts, request.exclude):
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
        after = without_unused_kernel(facts, after, reboot.request.exclude)
    record = record._replace(
        last=record.last._replace(left_out=left_out, after=after),
        canary=record.canary._replace(abandoned_kernel=abandoned_kernel(facts)),
    )
    if missing(left_out):
        return record
    return record._replace(
        complete_as_of=CompleteDates(any_patch=now, system_update=now), requests=record.requests._replace(reboots=())
    )

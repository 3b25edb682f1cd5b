# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The lines that the patch playbook adds to the preview of a host's reboot."""

from __future__ import annotations

import sys

from ....module_utils.engine.unit_names import NVIDIA_DRIVER
from ....module_utils.system.maintenance.updates import (
    MAX_NAMES,
    Change,
    Scope,
    Updates,
    describe_changes,
    describe_left_out,
    intended,
    missing,
)
from ...terminal.layout import format_table
from ..decide.occupancy import Occupancy
from ..decide.rollback_advice import versions_to_boot
from ..decide.work.patch import early_kernel, expected_left_out, may_build_early
from ..model.facts import Facts
from ..model.schedule import format_moment
from ..model.work import Reboot, Request
from .lines import (
    EARLY_BUILD,
    IN_SERVICE,
    LACKS_URGENT,
    LEFT_OUT,
    NOT_DUE,
    NOT_FULLY_PATCHED,
    PACKAGES,
    UP_TO_DATE,
    Line,
)

UNDO = "A skipped host loses it again."
IF_KERNEL_FAILS = "If a new kernel fails"
KEEPS_KERNEL = "make the running one the default again, and go on."


def scope_lines(facts: Facts, scope: Scope) -> list[Line]:
    """Say what may change on a host whose updates were not read."""
    lines: list[Line] = []
    if scope.follows_driver and NVIDIA_DRIVER in facts.stored.applied:
        limits = "its settings and bcd_patch_exclude" if scope.exclude else "its settings"
        lines.append(("Update", f"{NVIDIA_DRIVER}, within {limits}."))
    if scope.updates_system:
        spared = "locked or in bcd_patch_exclude" if scope.exclude else "locked"
        lines.append(("Update the system", f"every package that is not {spared}."))
    if lines and facts.boot.has_debs and facts.nvidia.driver.library:
        lines.append((IN_SERVICE, f"if the update needs it, {EARLY_BUILD}"))
    return [*lines, (IF_KERNEL_FAILS, KEEPS_KERNEL)]


def update_lines(occupancy: Occupancy, request: Request, updates: Updates) -> list[Line]:
    """Say what the host will install, and what it will still lack."""
    left_out = expected_left_out(occupancy.facts, request, updates)
    updates = {**updates, "versions": versions_to_boot(occupancy.facts, updates["versions"])}
    early = early_kernel(occupancy.facts, occupancy.options, updates)
    has_new_kernel = updates["versions"]["kernel"] != occupancy.facts.boot.kernel
    builds_early = "early_build" in updates and not early and may_build_early(occupancy.facts, occupancy.options)
    shows_all = occupancy.options.shows_diff
    most = sys.maxsize if shows_all else MAX_NAMES
    return [
        ("Update", describe_changes(occupancy.facts.running_versions, updates)),
        (IN_SERVICE, f"remove any old kernels, and install kernel {early}. {UNDO}" if early else ""),
        (IN_SERVICE, EARLY_BUILD if builds_early else ""),
        (IF_KERNEL_FAILS, KEEPS_KERNEL if (has_new_kernel and not early) or request.tasks else ""),
        (PACKAGES, _list_packages(updates["changes"]) if shows_all else ""),
        ("Then run", occupancy.options.patch.patch_tasks),
        (LEFT_OUT, describe_left_out(intended(left_out), most)),
        ("Will not be fully patched", describe_left_out(missing(left_out), most)),
    ]


def _list_packages(changes: list[Change]) -> str:
    """Return a table with a row for each package."""
    rows = [(it["name"], it["old"] or "(new)", "->", it["new"] or "(removed)") for it in changes]
    return "\n".join(f"  {row}" for row in format_table(rows)) if rows else ""


def patch_notes(facts: Facts, reboot: Reboot) -> dict[str, str]:
    """Say why the playbook patch leaves a host alone."""
    record = facts.stored.patch
    notes = {}
    if reboot.reading.updates and intended(record.last.left_out):
        notes[LEFT_OUT] = describe_left_out(intended(record.last.left_out))
    if missing(record.last.left_out):
        return {**notes, NOT_FULLY_PATCHED: describe_left_out(missing(record.last.left_out))}
    if reboot.reading.updates:
        return {UP_TO_DATE: "It has nothing to install.", **notes}
    watch = facts.stored.patch_watch
    if watch and watch.cutoff > max(record.complete_as_of.any_patch, reboot.request.cutoff):
        notes[LACKS_URGENT] = f"An earlier run had bcd_patch_since={format_moment(watch.cutoff)}."
    elif record.complete_as_of.any_patch >= reboot.request.cutoff:
        since = format_moment(reboot.request.cutoff)
        notes[NOT_DUE] = f"It has been patched since {since}, so its updates were not read."
    return notes

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The preview of one host's reboot."""

from __future__ import annotations

import sys
from collections.abc import Iterable

from ....module_utils.engine.unit_names import NVIDIA_DRIVER
from ....module_utils.system.maintenance.updates import (
    MAX_NAMES,
    Change,
    Updates,
    describe_changes,
    describe_left_out,
    intended,
    missing,
)
from ....module_utils.tenants.model import Tenant, describe
from ....module_utils.tenants.table import Action, Verdict, with_verdict
from ...sentences import sentences
from ...terminal.layout import format_table
from ..decide.availability import borrowed_drain
from ..decide.occupancy import Occupancy
from ..decide.regressions import subjects_of
from ..decide.rollback_advice import versions_to_boot
from ..decide.work.patch import expected_left_out
from ..decide.work.reboot import awaited_units, reboot_causes
from ..model.facts import Facts
from ..model.schedule import format_moment
from ..model.work import Reboot, Request, Work, WorkKind
from .lines import (
    BROKEN_BOOT,
    KERNEL_WAITS,
    LACKS_URGENT,
    LEFT_OUT,
    NEEDS_REQUEST,
    NOT_DUE,
    NOT_FULLY_PATCHED,
    NOT_PATCHED,
    PACKAGES,
    UP_TO_DATE,
    HostPreview,
    Line,
)
from .units import MAY_REBOOT_AGAIN, following_line, following_units, reboot_conditions, restore_line
from .workloads import job_line, label_warning, workload_lines

ON_CONTROLLER = "Ansible runs on this host, so you reboot it yourself. Its workloads stay paused until the next run."


def preview_reboot(occupancy: Occupancy, work: Work) -> HostPreview:
    """Return the preview."""
    facts = occupancy.facts
    reboot = work.reboot
    if work.is_due:
        lines = _reboot_lines(occupancy, work)
    else:
        lines = [("", _describe_unfinished_work(facts))]
        if facts.has_unverified_boot:
            lines += workload_lines(occupancy, reboots=False)
    others = set(facts.stored.applied).difference(awaited_units(facts), following_units(facts))
    lines += [following_line(facts), restore_line(others)]
    warnings = reboot.reading.updates["warnings"] if reboot.reading.updates else []
    return HostPreview(lines, sentences(label_warning(facts), *warnings), notes=_notes(facts, reboot))


def _reboot_lines(occupancy: Occupancy, work: Work) -> list[Line]:
    reboot = work.reboot
    is_patch = WorkKind.PATCH in work.kinds
    cause = sentences("A reboot is needed." if reboot.units else "", *reboot.units.values(), reboot.request_reason)
    lines = [
        ("Patch and reboot" if is_patch else "Reboot", cause),
        ("", ON_CONTROLLER if occupancy.options.is_local else ""),
        ("Stays drained", borrowed_drain(occupancy.facts, occupancy.options.drain)),
        (MAY_REBOOT_AGAIN, reboot_conditions(following_units(occupancy.facts))),
    ]
    lines += [job_line(occupancy), *workload_lines(occupancy, reboots=True)]
    if occupancy.options.workloads.ignore_processes:
        lines.append(("", _describe_ended_workloads(occupancy.remaining)))
    if is_patch and reboot.reading.updates:
        return [lines[0], *_update_lines(occupancy, reboot.request, reboot.reading.updates), *lines[1:]]
    if is_patch and reboot.request.updates_driver and NVIDIA_DRIVER in occupancy.facts.stored.applied:
        limits = "its settings and bcd_patch_exclude" if reboot.request.exclude else "its settings"
        lines.append(("Update", f"{NVIDIA_DRIVER}, within {limits}."))
    if is_patch and reboot.request.updates_system:
        spared = "locked or in bcd_patch_exclude" if reboot.request.exclude else "locked"
        lines.append(("Update the system", f"every package that is not {spared}."))
    return lines


def _update_lines(occupancy: Occupancy, request: Request, updates: Updates) -> list[Line]:
    left_out = expected_left_out(occupancy.facts, request, updates)
    updates = {**updates, "versions": versions_to_boot(occupancy.facts, updates["versions"])}
    shows_all = occupancy.options.shows_diff
    most = sys.maxsize if shows_all else MAX_NAMES
    return [
        ("Update", describe_changes(occupancy.facts.running_versions, updates)),
        (PACKAGES, _list_packages(updates["changes"]) if shows_all else ""),
        ("Then run", occupancy.options.patch.patch_tasks),
        (LEFT_OUT, describe_left_out(intended(left_out), most)),
        ("Will not be fully patched", describe_left_out(missing(left_out), most)),
    ]


def _list_packages(changes: list[Change]) -> str:
    """Return a table with a row for each package."""
    rows = [(it["name"], it["old"] or "(new)", "->", it["new"] or "(removed)") for it in changes]
    return "\n".join(f"  {row}" for row in format_table(rows)) if rows else ""


def _patch_notes(facts: Facts, reboot: Reboot) -> dict[str, str]:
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


def _describe_ended_workloads(tenants: Iterable[Tenant]) -> str:
    """Name the workloads on a host's GPUs that its reboot does not wait for, or return ""."""
    workloads = with_verdict(tenants, Action.REBOOT, Verdict.NOTE)
    return f"The reboot ends what still runs then: {describe(workloads)}." if workloads else ""


def _describe_unfinished_work(facts: Facts) -> str:
    """Say why the run takes a host that needs no reboot."""
    if subjects := list(facts.boot.rebooted_for) or subjects_of(facts):
        return f"Already rebooted, but not yet verified: {', '.join(subjects)}."
    if facts.maintenance.has_rebooted:
        return "Already rebooted, but not yet verified."
    return "An earlier run cordoned the Node. It will be uncordoned."


def _notes(facts: Facts, reboot: Reboot) -> dict[str, str]:
    """Return, by label, what the operator should know of a host that no request takes."""
    notes: dict[str, str] = {}
    request = reboot.request
    if not facts.is_probed or reboot.request_reason or reboot.open_record:
        return notes
    record = facts.stored.patch
    if request.cutoff:
        notes = _patch_notes(facts, reboot)
    elif request.has_patch and missing(record.last.left_out):
        notes[NOT_FULLY_PATCHED] = describe_left_out(missing(record.last.left_out))
    elif request.is_given and facts.boot.waiting_kernel:
        notes[KERNEL_WAITS] = facts.boot.waiting_kernel
    if request.has_patch and request.name in record.requests.reboots:
        notes[NOT_PATCHED] = f"Request {request.name} has only rebooted the host, and installed no updates."
    elif request.name:
        notes["Already finished"] = f"Request {request.name} is done. To repeat it, use a new name."
    elif request.has_patch and not request.cutoff:
        notes[NOT_PATCHED] = "To patch every host, set bcd_reboot_request to a new name, such as 2027-01."
    if reboot.units or facts.maintenance.is_given_up:
        return notes
    if problems := facts.boot.next.problems:
        notes[BROKEN_BOOT] = sentences(*problems.values())
    elif causes := reboot_causes(facts):
        notes[NEEDS_REQUEST] = sentences(*causes.values())
    return notes

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The preview of one host's reboot."""

from __future__ import annotations

from collections.abc import Iterable

from ....module_utils.system.maintenance.state import PATCH, REBOOT
from ....module_utils.system.maintenance.updates import (
    describe_left_out,
    missing,
)
from ....module_utils.tenants.model import Tenant, describe
from ....module_utils.tenants.table import Action, Verdict, with_verdict
from ....module_utils.tenants.waivers import Waivers
from ...sentences import sentences
from ..decide.availability import borrowed_drain
from ..decide.occupancy import Occupancy
from ..decide.regressions import subjects_of
from ..decide.work.reboot import DRIVER_CAUSE, HEALTH_CAUSE, awaited_units, reboot_causes
from ..model.facts import Facts
from ..model.work import Reboot, Work, WorkKind
from .lines import (
    BROKEN_BOOT,
    KERNEL_WAITS,
    NEEDS_REQUEST,
    NOT_FULLY_PATCHED,
    NOT_PATCHED,
    HostPreview,
    Line,
)
from .patch_preview import patch_notes, scope_lines, update_lines
from .units import MAY_REBOOT_AGAIN, following_line, following_units, reboot_conditions, restore_line
from .workloads import job_line, label_warning, workload_lines

ON_CONTROLLER = "Ansible runs on this host, so you reboot it yourself. It starts its paused workloads after that boot."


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
    if not is_patch:
        return lines
    if reboot.reading.updates:
        return [lines[0], *update_lines(occupancy, reboot.request, reboot.reading.updates), *lines[1:]]
    return [*lines, *scope_lines(occupancy.facts, reboot.request.scope)]


def _describe_ended_workloads(tenants: Iterable[Tenant]) -> str:
    """Name the workloads on a host's GPUs that its reboot does not wait for, or return ""."""
    workloads = with_verdict(tenants, Action.ROLLOUT, Verdict.DRAIN, waivers=Waivers.SLURM | Waivers.LISTING)
    return f"The reboot ends what still runs then: {describe(workloads)}." if workloads else ""


def _describe_unfinished_work(facts: Facts) -> str:
    """Say why the run takes a host that needs no reboot."""
    if subjects := list(facts.boot.rebooted_for) or subjects_of(facts):
        return f"Already rebooted, but not yet verified: {', '.join(subjects)}."
    if facts.maintenance.has_rebooted:
        return "Already rebooted, but not yet verified."
    if not facts.node:
        return "An earlier run was interrupted. The host will be returned to service."
    return "An earlier run cordoned the Node. It will be uncordoned."


def _notes(facts: Facts, reboot: Reboot) -> dict[str, str]:
    """Return, by label, what the operator should know of a host that no request takes."""
    notes: dict[str, str] = {}
    request = reboot.request
    if not facts.is_probed or reboot.request_reason or reboot.open_record:
        return notes
    record = facts.stored.patch
    if request.playbook == PATCH:
        notes = patch_notes(facts, reboot)
    elif request.has_patch and missing(record.last.left_out):
        notes[NOT_FULLY_PATCHED] = describe_left_out(missing(record.last.left_out))
    elif request.is_given and facts.boot.waiting_kernel:
        notes[KERNEL_WAITS] = facts.boot.waiting_kernel
    if request.has_patch and request.name in record.requests.reboots:
        notes[NOT_PATCHED] = f"Request {request.name} has only rebooted the host, and installed no updates."
    elif request.name:
        notes["Already finished"] = f"Request {request.name} is done. To repeat it, use a new name."
    elif request.tasks and request.playbook == REBOOT:
        notes[NOT_PATCHED] = "To patch every host, set bcd_reboot_request to a new name, such as 2027-01."
    if reboot.units or facts.maintenance.is_given_up:
        return notes
    if problems := facts.boot.next.problems:
        notes[BROKEN_BOOT] = sentences(*problems.values())
    elif (causes := reboot_causes(facts)) and causes.keys().isdisjoint((DRIVER_CAUSE, HEALTH_CAUSE)):  # those fail it
        notes[NEEDS_REQUEST] = sentences(*causes.values())
    return notes

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide which playbook may do its part for a host that an ended run has left. The others name the one that can."""

from __future__ import annotations

from ...module_utils.system.maintenance_state import REBOOT, ROLLOUT, Maintenance, Need, NextRun, Place
from ...module_utils.system.patch_record import PATCHING
from ...module_utils.system.slurm.model import GRES, LAYOUT
from ..sentences import sentences
from .facts import Facts
from .waves import HostState


def awaits_cure(state: Maintenance) -> bool:
    """Return whether a GPU has to be cured first. A host without a scheduler may live with the fault that it had."""
    records = state.records
    return bool(state.cure and state.begun_by and (records.is_kept_out or records.has_open_reset or state.is_worse))


def rollout_may_take(facts: Facts, changes_driver: bool) -> bool:
    """A rollout finishes its own change. Another driver may also repair what a patch broke."""
    state = facts.maintenance
    if state.is_half_changed:
        return True
    if state.waiting:
        return state.waiting.playbook == ROLLOUT
    if Need.PATCH in state.needs:
        if state.cure is Need.RESET and not state.has_rebooted:  # the patch's driver has not caused that
            return False
        return changes_driver or Need.CHANGE in state.needs
    return not (awaits_cure(state) or state.is_given_up)


def reboot_may_take(facts: Facts, again: bool) -> bool:
    """A reboot cannot verify a rollout's change, so on such a host it only cures a GPU or repeats its own tasks."""
    state = facts.maintenance
    if state.is_half_changed:
        return bool(facts.request_reason and (state.cure or facts.patch.phase == PATCHING))
    if state.is_given_up and not again:  # as the canary, it would stop its pool
        return False
    if state.begun_by in ("", REBOOT) or Need.PATCH in state.needs:
        return True
    if awaits_cure(state) or Need.CHANGE in state.needs:  # only a request spares the work that the other run awaits
        return bool(facts.request_reason)
    return not state.cure or bool(facts.request_reason or facts.reboot_reasons)


def reset_may_take(facts: Facts) -> bool:
    """A reset is of no use before a reboot. In the middle of a change or a patch, it only cures a GPU."""
    state = facts.maintenance
    if state.cure is Need.REBOOT and awaits_cure(state):
        return False
    return can_verify(state) or state.cure is Need.RESET


def can_verify(state: Maintenance) -> bool:
    """Return whether any playbook can verify the host, which is not so in the middle of a change or a patch."""
    return not state.is_half_changed and Need.PATCH not in state.needs


def leave_to_others(state: HostState, facts: Facts) -> HostState:
    """Return the state of a host that needs another run first."""
    why = facts.error("rollout")
    if not why and (run := facts.maintenance.next_run()):
        why = sentences(run.reason, f"Run the {run.playbook} playbook.")
    return state._replace(skip_reason=why, stays_unavailable=True, cordoned=False, was_rebooted=False)


def next_run_after(playbook: str, facts: Facts) -> NextRun | None:
    """Return the run that this playbook's summary names. A host that was rolled back concerns only a rollout."""
    state = facts.maintenance
    if state.needs or (playbook == ROLLOUT and state.place is Place.FAILED):
        return state.next_run()
    purposes = facts.slurm_node.purposes if facts.slurm_node else ()
    if LAYOUT in purposes:
        return NextRun(ROLLOUT)
    return NextRun("converge") if GRES in purposes else None  # which resumes the node, or names the edit of slurm.conf

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Checks of the probe, and of what earlier runs have left on the host."""

from __future__ import annotations

from .....module_utils.formats.playbook_commands import RETRY, own_settings
from .....module_utils.system.maintenance import rollout_record as phases
from .....module_utils.system.maintenance.patch_record import PATCHING, Attempt
from .....module_utils.system.maintenance.state import GIVEN_UP
from ....sentences import join_lines, sentences
from ...model.blocker import Reason, reason_if
from ...model.work import WorkKind
from ..remedies import extra_variables
from ..situation import Moment, Situation
from ..work.change import has_uncleared_failure

REBOOT_FACTS = ("reboot_required", "reboot_reasons", "rebooted_for")  # from one state file
PATCH_FAILED = "The host's patch failed or was interrupted."
GIVE_UP = (
    "To give it up, run reboot on it with no request, and with an empty file in the extra variable "
    "bcd_reboot_patch_tasks=empty.yml."
)


def host_is_unreachable(situation: Situation) -> Reason | None:
    """The host does not answer."""
    return reason_if(situation.facts.probe_error)


def host_is_unreachable_and_skippable(situation: Situation) -> Reason | None:
    """The host does not answer, and the run goes on past such hosts. pool/outages.py has the exceptions."""
    return reason_if(situation.facts.probe_error) if situation.options.pool.skip_unreachable else None


def earlier_run_may_have_caused_outage(situation: Situation) -> Reason | None:
    """The host does not answer, and an earlier run of the same change or patch may be the cause."""
    request = situation.work.reboot.request
    changes_host = WorkKind.CHANGE in situation.work.kinds or (request.is_given and request.has_patch)
    if situation.facts.is_probed or not changes_host:
        return None
    advice = "Restore it." if situation.moment is Moment.PREVIEW else ""
    return Reason(situation.facts.probe_error, advice)


def state_file_is_unreadable(situation: Situation) -> Reason | None:
    """A state file that maintenance depends on cannot be read."""
    facts = situation.facts
    if facts.boot.is_required is not None:
        return reason_if(
            next(filter(None, map(facts.error, ("unverified", "patch", "kept_drain", "early_kernel"))), "")
        )
    errors = dict.fromkeys(error for name in REBOOT_FACTS for error in facts.errors.get(name, ()))
    problem = f"Cannot read the host's reboot reasons from its state file: {'; '.join(errors)}"
    return Reason(problem, "Only root can read it: add --become." if "reboot_required" in facts.denied else "")


def earlier_rollout_failed(situation: Situation) -> Reason | None:
    """An earlier rollout has failed here, or its record cannot be read."""
    record = situation.facts.stored.rollout
    if not has_uncleared_failure(record, situation.options.change):
        return reason_if(situation.facts.error("rollout"))
    summary = "An earlier rollout failed"
    if record.phase == phases.ROLLED_BACK:
        summary += " and was rolled back"
    return Reason(
        f"{summary}: {record.reason}", f"To clear the failure and try again, run with the extra variable {RETRY}."
    )


def run_differs_from_unfinished_patch(situation: Situation) -> Reason | None:
    """The host's patch has failed, and this run has another one."""
    attempt = situation.facts.stored.patch.attempt
    if attempt.phase != PATCHING or situation.options.gives_up_patch:
        return None
    request = situation.work.reboot.request
    corrects_tasks = request.tasks and request.is_given and request.name == attempt.request
    omits_tasks = attempt.tasks and attempt.tasks != request.tasks and not corrects_tasks
    omits_update = attempt.updates_system and not request.scope.updates_system
    if not (omits_tasks or omits_update):
        return None
    return Reason(f"{PATCH_FAILED} This run would not finish it.", _advise_finishing(attempt))


def run_omits_unfinished_patch(situation: Situation) -> Reason | None:
    """The host's patch has failed, and this run has none."""
    if situation.facts.stored.patch.attempt.phase != PATCHING or WorkKind.PATCH in situation.work.kinds:
        return None
    return Reason(f"{PATCH_FAILED} This run has none.", _advise_finishing(situation.facts.stored.patch.attempt))


def _advise_finishing(attempt: Attempt) -> str:
    playbook = attempt.playbook
    settings = own_settings(playbook, attempt.settings_to_repeat())
    run = f"{playbook} with {extra_variables(settings)}" if settings else playbook
    return join_lines(f"First repeat its own run on this host: {run}.", GIVE_UP)


def last_reboot_had_no_effect(situation: Situation) -> Reason | None:
    """Every unit that waits for a reboot has had one already."""
    boot = situation.facts.boot
    is_forced = situation.options.boot.again or situation.options.change.retry
    if is_forced or not boot.reasons or not set(boot.reasons).issubset(boot.ineffective):
        return None
    again = situation.options.variable("again")
    return Reason(
        sentences(*boot.reasons.values(), "The last reboot had no effect, so the host is not rebooted again."),
        f"Check which boot loader and entry it uses, or force a reboot with the extra variable {again}=true.",
    )


def reset_and_reboot_both_failed(situation: Situation) -> Reason | None:
    """Neither a reset nor a reboot has recovered the host's GPU."""
    return Reason(GIVEN_UP) if situation.facts.maintenance.is_given_up and not situation.options.boot.again else None


def unfinished_work_needs_other_run(situation: Situation) -> Reason | None:
    """Only another run can continue the host's unfinished maintenance."""
    if not situation.work.unfinished_work.needs_other_run:
        return None
    if error := situation.facts.error("rollout"):
        return Reason(error)
    run = situation.facts.maintenance.next_run()
    return Reason(run.reason, f"Run the {run.playbook} playbook.") if run and run.reason else None


def unfinished_reset_needs_other_run(situation: Situation) -> Reason | None:
    """An earlier reset has left a host that only another run can continue."""
    return unfinished_work_needs_other_run(situation) if situation.work.reset.is_begun else None


def gpu_became_unhealthy_during_drain(situation: Situation) -> Reason | None:
    """A GPU has become unhealthy while the host waited for its jobs."""
    state = situation.availability.state
    return Reason(state.describe()) if state.waiting and state.recovery_action else None


def work_cannot_be_determined(situation: Situation) -> Reason | None:
    """The facts do not show whether the host needs a reboot, or which GPUs a reset."""
    return reason_if(situation.work.reboot.error or situation.work.reset.error)

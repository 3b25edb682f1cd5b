# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide which hosts the reboot playbook takes on request, and what a patch requires of them."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ...module_utils.health.verdicts import REBOOT as REBOOT_VERDICT
from ...module_utils.system.boot.reboot_causes import KERNEL
from ...module_utils.system.maintenance_state import RESET, Need
from ...module_utils.system.patch_record import PATCHING, UNPATCHED, PatchRecord
from ...module_utils.tenants.model import describe
from ...module_utils.tenants.table import Action, Verdict, with_verdict
from ...module_utils.tenants.waivers import Waivers
from ..sentences import sentences
from .budget import RebootOptions
from .clients import client_of, without_paused
from .facts import Facts
from .guards import lost_layout_reason
from .holds import kept_devices, with_hold_advice
from .host_state import has_unverified_boot, next_boot_reason, reboot_state
from .options import Options
from .takeover import awaits_cure
from .task_files import is_empty
from .tenants import advice_for, outlasting
from .waiting import with_kept_drain
from .waves import HostState

DRIVER, HEALTH = "driver", "health"
REMEMBERED_REQUESTS = 20
NEEDS_REQUEST = "Reboot needed"  # the label of the hosts that bcd_reboot_if_needed would take
KERNEL_WAITS = "Kernel kept back"
NO_MODULE_YET = (
    "No driver that the settings allow has a prebuilt module for the newest kernel. If version is set, roll out a "
    "newer one with allowNewKernel: true. Otherwise try again once the repositories have the module."
)
OWN_REQUEST = "This run would not finish it. First repeat its own request"
IS_LOCAL = "Ansible cannot reboot its own machine. Run the playbook from another one, or reboot the host yourself."
GIVE_UP = "To give the patch up, name an empty task file, and leave out bcd_reboot_request and bcd_reboot_if_needed."


def reboot_causes(facts: Facts) -> dict[str, str]:
    """Return a sentence for each cause of a reboot other than a unit. The probe must include `health`."""
    causes, driver = dict(facts.reboot_causes), facts.driver
    if facts.driver.has_mismatch:
        causes[DRIVER] = f"Driver {driver.loaded} is loaded with the libraries of {driver.library}, so CUDA fails."
    if messages := [finding.message for finding in facts.findings or () if finding.verdict == REBOOT_VERDICT]:
        causes[HEALTH] = sentences(*messages)
    return causes


def open_record(facts: Facts) -> PatchRecord | None:
    """Return the record of a request that an earlier run began and did not verify."""
    record = facts.patch
    if Need.PATCH in facts.maintenance.needs:
        return record
    if record.phase == UNPATCHED and facts.unverified and record.boot_id != facts.boot_id:
        return record
    return None


def request_reason(facts: Facts, options: Options) -> str:
    """Return why this run's request, or an unfinished one, takes the host, or ""."""
    begun = open_record(facts)
    if begun and (begun.phase == PATCHING or begun.boot_id == facts.boot_id):
        return "An earlier run did not finish its patch."
    may_repeat = options.again and (options.has_request or facts.findings)
    if may_repeat and has_unverified_boot(facts):
        return "Its last reboot was not verified."
    if _follows_reset(facts, options):
        return sentences("A reset has not cured its GPUs.", *(finding.message for finding in facts.findings or ()))
    if not (options.has_request and facts.is_probed):
        return ""
    if begun and options.request in ("", begun.request):  # only its verification is left
        return ""
    if options.request and options.request not in facts.patch.finished:
        return f"A reboot is requested for {options.request}."
    if options.if_needed and not facts.maintenance.is_given_up:
        return sentences(*reboot_causes(facts).values())
    return ""


def _follows_reset(facts: Facts, options: Options) -> bool:
    """A GPU that a reset has left with the verdict reboot gets one without a request, unless that would patch."""
    state = facts.maintenance
    if options.again and options.if_needed:
        return bool(state.begun_by and state.cure)
    is_first = state.begun_by == RESET and not state.has_rebooted
    return is_first and state.cure is Need.REBOOT and awaits_cure(state) and not options.has_patch


def without_new_patch(facts: Facts, options: Options) -> Options:
    """Return the host's options. In the middle of a rollout, a sick host gets only its reboot."""
    state = facts.maintenance
    if state.is_half_changed and state.cure and facts.patch.phase != PATCHING and options.has_request:
        return options._replace(if_needed=True, request="", patch_tasks="", update_driver=False, update_system=False)
    if options.update_system and _gives_up(options):  # the inventory may have the variable
        return options._replace(update_system=False)
    return options


def _gives_up(options: Options) -> bool:
    """Return whether the run follows GIVE_UP."""
    return bool(options.patch_tasks) and not options.has_request and is_empty(Path(options.patch_tasks))


def runs_patch(facts: Facts, options: Options) -> bool:
    """Return whether the host's turn includes the patch tasks."""
    return bool(facts.request_reason and options.has_patch)


def options_before_patch(facts: Facts, options: Options) -> RebootOptions:
    """Return the options by which to judge the host before its patch tasks, which may repair its next boot."""
    return options.for_reboot()._replace(ignore_next_boot=options.ignore_next_boot or runs_patch(facts, options))


def patch_state(host: str, facts: Facts, place: Mapping[str, Any], is_target: bool, options: Options) -> HostState:
    """Return the state of a host for the reboot playbook, with what a request adds to it."""

    def judge(assumed: Facts) -> HostState:
        return _judge(host, assumed, place, is_target, options)

    reason = with_hold_advice(lambda assumed: judge(assumed).skip_reason, facts, options)
    state = judge(facts)._replace(skip_reason=reason)
    is_unfinished = facts.request_reason and open_record(facts)
    if is_unfinished and reason and not _tasks_error(facts, options):  # the next host must not become a second canary
        return state._replace(error=sentences("The host's patch is unfinished.", reason))
    return state


def _judge(host: str, facts: Facts, place: Mapping[str, Any], is_target: bool, options: Options) -> HostState:
    state = reboot_state(host, facts, place, is_target, options_before_patch(facts, options))
    state = with_kept_drain(state, facts, options)
    if options.has_request:
        state = state._replace(canary=options.canary, is_harmless=not facts.request_reason)
    if state.probe_error and options.has_request and options.has_patch:  # an earlier run's patch may be the cause
        return state._replace(error=state.probe_error, stops_pool=True)
    if options.if_needed and not state.has_work and (error := facts.error("reboot_causes")):
        return state._replace(is_due=True, skip_reason=error, is_refused=True)
    if state.is_due and options.is_local and not state.skip_reason:
        state = state._replace(skip_reason=IS_LOCAL, is_refused=True)
    if state.is_due and not state.skip_reason:
        reason = lost_layout_reason(facts, options) or workload_reason(facts, options, is_drained=False)
        state = state._replace(skip_reason=reason)
    return _judge_request(state, facts, options) if facts.request_reason else state


def _judge_request(state: HostState, facts: Facts, options: Options) -> HostState:
    if not state.skip_reason:
        state = state._replace(skip_reason=_cdi_reason(facts, options))
    if not (state.skip_reason or options.has_patch) and (why := boot_reason(facts, options)):
        state = state._replace(skip_reason=why, is_refused=True)
    return state._replace(error=_tasks_error(facts, options) or state.error)


def _tasks_error(facts: Facts, options: Options) -> str:
    """Return why this run's tasks would not finish the host's patch, or ""."""
    record, problem = facts.patch, "The host's patch failed or was interrupted."
    if record.phase != PATCHING:
        return ""
    omits_update = record.updates_system and not (options.update_system or _gives_up(options))
    if omits_update or (record.tasks and not _replaces_tasks(record, options)):
        settings = " ".join(f"-e {setting}" for setting in record.settings_to_repeat())
        return sentences(problem, f"{OWN_REQUEST}: {settings}.", GIVE_UP)
    if not options.has_patch:
        return sentences(problem, "Run again with bcd_reboot_patch_tasks or bcd_reboot_update_driver.", GIVE_UP)
    return ""


def _replaces_tasks(record: PatchRecord, options: Options) -> bool:
    """Return whether the run repeats the failed tasks, corrects them for the same request, or gives them up."""
    if not options.patch_tasks:
        return False
    if options.patch_tasks == record.tasks:
        return True
    if options.has_request:
        return options.request == record.request
    return _gives_up(options)


def _cdi_reason(facts: Facts, options: Options) -> str:
    """Return why containers would get no GPU if the patch brought a new driver, or ""."""
    if not (options.has_patch and facts.fragile_cdi_specs) or options.ignore_cdi_specs:
        return ""
    if open_record(facts) or facts.driver.has_mismatch:  # the host needs its repair either way
        return ""
    return (
        f"If the patch updates the driver, containers get no GPU from {', '.join(facts.fragile_cdi_specs)}. Converge "
        "container-toolkit with cdi: true and cdiOnly: false first. If the patch leaves the driver alone, or your own "
        "service regenerates the spec, go ahead with -e bcd_reboot_ignore_cdi_specs=true."
    )


def spares_workloads(facts: Facts, options: Options) -> bool:
    """Return whether the host's GPU workloads must end first. A plain reboot does not wait for them."""
    is_asked = facts.request_reason or options.has_request or options.restart_workloads
    return bool(is_asked) and not options.ignore_processes


def workload_reason(facts: Facts, options: Options, is_drained: bool) -> str:
    """Return which workloads keep the host from its reboot, or "". Before the drain, one must outlast it."""
    if options.ignore_processes:
        return ""
    tenants = without_paused(facts.tenants, facts)
    work = with_verdict(tenants, Action.ROLLOUT, Verdict.DRAIN, waivers=options.waivers | Waivers.LISTING)
    if not spares_workloads(facts, options):  # a unit's reboot spares only the users of kept holds
        held = [] if options.with_holds else kept_devices(facts)
        work = tuple(tenant for tenant in work if tenant.has_any(held))
    if not is_drained:
        lasting = outlasting(work, facts, options)
        if not lasting:
            return ""
        work = tuple(tenant for tenant in work if tenant in lasting or client_of(tenant, facts))
    if not work:
        return ""
    return sentences(f"The host is in use: {describe(work)}", advice_for(work, facts, options, "ignore_processes"))


def boot_reason(facts: Facts, options: Options) -> str:
    """Return why the next boot forbids a requested reboot, or "". After an update, it must also be readable."""
    error = facts.error("next_kernel")
    if error and not (options.without_driver or options.ignore_next_boot):
        return (
            f"Cannot check the next kernel: {error} Fix that, or reboot anyway with -e bcd_reboot_without_driver=true."
        )
    return next_boot_reason(facts, options.for_reboot())


def new_record(facts: Facts, options: Options) -> PatchRecord:
    """Return the record with which a requested reboot begins or resumes."""
    record = open_record(facts) or PatchRecord(UNPATCHED, driver=facts.driver.loaded or "")
    return record._replace(
        phase=PATCHING if options.has_patch else record.phase,
        request=options.request,
        boot_id=facts.boot_id,
        causes=causes_to_remove(facts, options),
        finished=facts.patch.finished,
        tasks=options.patch_tasks,
        updates_driver=options.update_driver,
        updates_system=options.update_system,
    )


def causes_to_remove(facts: Facts, options: Options) -> list[str]:
    """Return the causes that must be gone after the reboot. A system's marker never outlasts one."""
    is_checked = {KERNEL: True, DRIVER: not options.without_driver, HEALTH: options.if_needed}
    return [cause for cause in reboot_causes(facts) if is_checked.get(cause)]


def finished_record(record: PatchRecord) -> PatchRecord:
    """Return the record of a verified host."""
    names = [name for name in dict.fromkeys((*record.finished, record.request)) if name]
    return PatchRecord(finished=names[-REMEMBERED_REQUESTS:])


def describe_untaken(facts: Facts, options: Options) -> dict[str, str]:
    """Return, by label, what the operator should know of a host that no request takes."""
    notes: dict[str, str] = {}
    if not facts.is_probed or facts.request_reason or open_record(facts):
        return notes
    if options.has_request and facts.waiting_kernel:
        notes[KERNEL_WAITS] = facts.waiting_kernel
    if options.request:
        notes["Already finished"] = f"Request {options.request} is done. To repeat it, use a new name."
    elif options.has_patch:
        notes["Not patched"] = "To patch every host, set bcd_reboot_request to a name, such as the month."
    if facts.reboot_reasons:
        return notes
    if problems := facts.next_boot.problems:
        notes["Broken next boot"] = sentences(*problems.values())
    elif causes := reboot_causes(facts):
        notes[NEEDS_REQUEST] = sentences(*causes.values())
    return notes

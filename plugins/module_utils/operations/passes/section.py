# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A pass over a host's section with the features around it, for the modules host_section and host_plan."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ...converge.all_units import finish, normalized, reconcile_section, with_repairs
from ...converge.finished import HOST, Pass
from ...converge.guard import may_have_control_plane
from ...converge.option_records import from_params
from ...converge.options import SectionOptions
from ...converge.order import Catalog
from ...converge.policy import Policy, section_policy
from ...converge.result import with_warnings
from ...converge.section_report import SectionRun, report
from ...converge.session import condition_journal, needs_helper, open_for_section, refuse_unbooted_image
from ...converge.success import describe_unmet
from ...engine import host as machine
from ...engine.host import Host
from ...engine.lease import read_lease
from ...engine.plan import Unit
from ...engine.predicted_host import PredictedHost
from ...engine.state_files import StateFiles
from ...engine.state_format import HEALTH_CORDON, HEALTH_RECORD, QUARANTINE, ROLLOUT_PLAN, UNVERIFIED_RECORD
from ...engine.unit_names import GPU_UNITS, NVIDIA_DRIVER
from ...errors import BcdError, NotKnownYet, Refused, StaleGeneration
from ...trust.config import HEALTH_TABLE
from .boot_check import boot_conditions, postpone_reboot
from .features import export_if_configured, may_use, obeying_rollout, protect_holds, refresh_holds, with_slurm
from .giving_way import with_expired_holds_released
from .in_the_way import with_work_in_the_way
from .intended import record_new_devices
from .sparing import sparing_driver
from .undone import undone_warnings, with_others_restored

NOT_VERIFIED = (
    "A reboot or reset has not verified this host, so it may still be out of service. The status playbook prints the "
    "command that finishes it."
)


def section_result(params: Mapping[str, Any], check_mode: bool, plans: bool = False) -> dict[str, Any]:
    """Return the result of host_section, or with `plans` of host_plan, for the module's parameters."""
    return run_section(from_params(SectionOptions, params), check_mode, plans)


def run_section(
    options: SectionOptions, check_mode: bool, plans: bool = False, catalog: Catalog | None = None
) -> dict[str, Any]:
    """Run a pass and return its result. In check mode, or with `plans`, the pass is only predicted."""
    if options.target == "image":
        from .image import image_section_result

        return image_section_result(options, catalog or _all_units, check_mode, plans)
    predicted = plans or check_mode
    unmet = ""
    try:
        options = normalized(options)
        policy = section_policy(options)
        if needs_helper():
            from ..helper_client.client import section_by_helper

            return section_by_helper(options, check_mode, plans)
        with open_for_section(predicted, "host_plan" if plans else "host_section", options) as (host, records):
            if predicted and options.planned_releases:
                _predict_releases(options.planned_releases, host, records)
            finished = with_repairs(converge_section(options, host, records, catalog), options, host)
            finished = finished._replace(outcomes=with_work_in_the_way(finished.outcomes, host, options))
            if policy.judges_waits and not predicted:
                unmet = describe_unmet(finished.outcomes, records, finished.only)
            if not (finished.error or options.origin.is_replay):  # the agent and `status` run their own check
                finished = _with_health(finished, host, records)
            finished = _with_maintenance(finished, options, host, predicted, plans)
    except BcdError as error:
        host = PredictedHost(machine.open_machine())
        finished = finish((), error, options, host, StateFiles(host))
        finished = finished._replace(
            declined=isinstance(error, Refused) and section_policy(options).needs_control_plane
        )
    return _publish(finished, options, host, check_mode, plans, unmet)


def _all_units(name: str) -> Unit:
    from ...units import registry  # a unit's own module brings its unit

    return registry.unit(name)


def _predict_releases(allocations: Sequence[str], host: Host, records: StateFiles) -> None:
    """Release holds on the predicted host, as `converge` does before it tries a busy unit again."""
    from ...converge.devices.all_holds import release_for_unit  # not for a converged pass

    release_for_unit(allocations, host, records)


def _publish(
    finished: SectionRun, options: SectionOptions, host: Host, check_mode: bool, plans: bool, unmet: str
) -> dict[str, Any]:
    """Return the result of a finished pass, and export the metrics of a real one."""
    predicted = plans or check_mode
    result = report(
        finished,
        options.fail_on,
        finished.only,
        may_change=check_mode or not plans,
        for_secrets=options.fail_on_secrets and not predicted,
        unmet=unmet,
    )
    if "msg" in result and not (finished.error or any(outcome.is_busy for outcome in finished.outcomes)):
        from ...system.builder import with_image_hint

        result["msg"] = with_image_hint(result["msg"], host)
    warnings = list(finished.warnings)
    is_late = section_policy(options).is_spec and isinstance(finished.error, StaleGeneration)  # no fault of the host
    if not (predicted or finished.declined or is_late):
        warnings += export_if_configured(Pass(HOST, result["units"], finished.error, kept=finished.kept), host)
    return with_warnings(result, warnings)


def converge_section(
    options: SectionOptions,
    host: Host,
    records: StateFiles,
    catalog: Catalog | None = None,
    policy: Policy | None = None,
) -> SectionRun:
    """Reconcile the section on an open host, with Slurm, the holds and a rollout. A unit's module has a `policy`."""
    policy = policy or section_policy(options)
    units = with_expired_holds_released(with_slurm(catalog or _all_units))
    try:
        refuse_unbooted_image(host)
        if policy.defers_to_spec and may_have_control_plane(policy, records):
            from ...converge.node_spec.spec_fallback import with_accepted_units

            options = with_accepted_units(options, policy, host, records)
            policy = section_policy(options)
        # The specification has a NodeSpec install the packages even under a workload.
        if not policy.is_spec if options.spare_driver is None else options.spare_driver:
            units = sparing_driver(units)
        with obeying_rollout(units, host, records, options.origin, options.ignore_rollout) as gated:
            finished = reconcile_section(options, policy, gated, host, records)
    except BcdError as error:
        return finish((), error, options._replace(generation=None), host, records)
    boot = None if finished.error else boot_conditions(host)
    if boot:
        outcomes = tuple(map(postpone_reboot, finished.outcomes))
        finished = finished._replace(outcomes=outcomes, conditions=boot, warnings=(*finished.warnings, boot[0].message))
    reconciled = [it for it in finished.outcomes if finished.only is None or it.unit in finished.only]
    if finished.error is None and (journal := condition_journal(host, records)):
        warnings = journal.observe_units(reconciled, is_whole=finished.only is None and not policy.is_module, boot=boot)
        finished = finished._replace(warnings=(*finished.warnings, *warnings))
    restored = with_others_restored(reconciled, finished.kept, host, records, options.ignore_rollout)
    by_unit = {outcome.unit: outcome for outcome in (*finished.outcomes, *restored)}
    finished = finished._replace(outcomes=tuple(by_unit.values()))
    undone = undone_warnings(reconciled, finished.kept, host, records, options.ignore_rollout)
    unrecorded = [] if options.origin.is_replay else record_new_devices(reconciled, host)
    exposed = protect_holds(host, records)
    unusable = refresh_holds(finished.outcomes, host, records)
    warnings = [*finished.warnings, *undone, *unrecorded, *exposed, *unusable]
    finished = finished._replace(warnings=tuple(warnings), has_protected_env=bool(exposed))
    return finished if policy.is_module else _with_inventory(finished, host, records)


def _with_inventory(finished: SectionRun, host: Host, records: StateFiles) -> SectionRun:
    """Add the host's facts if the pass has changed it."""
    if host.predicted or not any(outcome.changed for outcome in finished.outcomes):
        return finished
    from ..diagnostics.info import inventory

    return finished._replace(inventory=inventory(host, records))


def _with_maintenance(
    finished: SectionRun, options: SectionOptions, host: Host, predicted: bool, plans: bool
) -> SectionRun:
    """Add the status of the host's maintenance. A plan that ignores the rollout gets the superseded units instead."""
    if not options.ignore_rollout and (predicted or _is_in_maintenance(host)):
        return _with_rollout(finished, host, plans)
    if plans and options.ignore_rollout and not finished.error:
        from .superseded import superseded_units

        return finished._replace(superseded=superseded_units(finished.settings, host))
    return finished


def _is_in_maintenance(host: Host) -> bool:
    """Return whether the host is marked, or an ended run has left it unverified. The pass has read the mark already."""
    if host.read(ROLLOUT_PLAN) is not None:
        return True
    return host.exists(UNVERIFIED_RECORD) and read_lease(host) is None


def _with_rollout(finished: SectionRun, host: Host, plans: bool) -> SectionRun:
    """A missing verification alone does not fail a converge. A plan has it, because the report is made of plans."""
    from ...converge.maintenance_status import rollout_status
    from ...system.maintenance.rollout_status import UNVERIFIED

    status = rollout_status(host)
    if status and status["phase"] == UNVERIFIED and not plans and host.read(ROLLOUT_PLAN) is None:
        return finished._replace(warnings=(*finished.warnings, NOT_VERIFIED))
    return finished._replace(rollout=status)


def _with_health(finished: SectionRun, host: Host, records: StateFiles) -> SectionRun:
    """Add the health check of a host that is monitored, has lost a GPU, or that an earlier check may have cordoned."""
    manages_gpus = any(outcome.unit in (NVIDIA_DRIVER, *GPU_UNITS) for outcome in finished.outcomes)
    if not (may_use(host, HEALTH_TABLE, (HEALTH_CORDON, QUARANTINE)) or _needs_health_check(host, manages_gpus)):
        return finished
    from ...health.assessment import is_assessed
    from ..health.check import check_in_pass
    from ..health.text import health_warnings

    health = check_in_pass(host, records, is_assessed)
    return finished._replace(health=health, warnings=(*finished.warnings, *health_warnings(health)))


def _needs_health_check(host: Host, manages_gpus: bool) -> bool:
    """Record the GPUs on the way. A healthy host that is not monitored runs no program for this."""
    try:
        if not (manages_gpus or host.exists(HEALTH_RECORD)):
            return False
        from ...health.inventory import note_gpus
        from ...health.record import read_record

        record = read_record(host)
        return record.monitored or record.has_problems or (manages_gpus and note_gpus(host))
    except (BcdError, NotKnownYet):  # which the check reports
        return True

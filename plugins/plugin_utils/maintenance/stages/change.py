# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Apply a rollout's section to a host, or its earlier section. The host records each phase first, for a later run."""

from __future__ import annotations

from typing import Any, NamedTuple

from ....module_utils.engine.unit_names import K8S_JOIN, MIG_LAYOUT, NVIDIA_DRIVER, dependents_of, in_order
from ....module_utils.formats.text import join_first
from ....module_utils.system.maintenance import rollout_record as phases
from ...roles.maintenance_settings import VerificationOptions
from ...sentences import sentences
from ..decide.regressions import read_condition
from ..decide.situation import Moment
from ..decide.work.plans import PassVerdict, judge_pass, open_items
from ..model.blocker import Blocker, Effect
from ..model.facts import Facts
from ..model.options import Options
from ..model.outcome import Outcome
from ..model.parse_facts import parse_facts
from ..model.results import Result, problem_of
from ..model.work import Change, WorkKind
from ..remote.stops import Stop, changing, stop_if
from .assess import check_packages, rollback_check
from .baseline import record_baseline
from .context import Context, raise_blocker
from .drain import abort_if_pool_stopped, drain_host
from .early_build import build_for_rollout
from .pause import await_idle, pause_idle_host
from .reboot import reboot_host
from .release import return_to_service
from .restore import check_units, require_restorable, require_restored, restore_units
from .verify import verify_host

FINISH = "Finish an earlier run."
NOT_CONVERGED = "The host did not converge: "


class Applied(NamedTuple):
    """The last pass of a change or a rollback."""

    verdict: PassVerdict
    result: Result


def describe_change(change: Change, facts: Facts) -> str:
    """Describe what will change on a host."""
    loaded = facts.nvidia.driver.loaded
    version = change.packages.driver_version
    if version and version != loaded:
        text = f"{NVIDIA_DRIVER}: {loaded or 'none'} to {version}"
        if others := [unit for unit in change.changing if unit != NVIDIA_DRIVER]:
            text += f", then {', '.join(others)}"
        return f"{text}."
    items = open_items(change.units)
    lines = [" ".join(item.text.split()).rstrip(".") for item in items]
    summary = sentences(join_first(lines, 3, "; ", " (and {} more)")) or FINISH
    begun = facts.maintenance.units if facts.maintenance.has_partial_change else []
    if unnamed := in_order({*change.changing, *begun}.difference(item.unit for item in items[:3])):
        return f"{summary} Also changes {', '.join(unnamed)}."
    return summary


def prepare_change(context: Context) -> None:
    """Download and build the driver, and record that the rollout has begun. Raises Stop, with the host untouched."""
    host = context.host
    if context.work.change.changes_driver:
        host.say("Downloading the driver", prints=False)
    work = context.work.with_packages(
        check_packages(host, context.work.change, context.options.section, downloads=True)
    )
    context.with_work(work).require(Moment.START)
    change = work.change
    build_for_rollout(context, change.packages.early_build)
    description = describe_change(change, context.start)
    host.say(f"Changing {description}" if change.changing and open_items(change.units) else description)
    # The phase draining would let a later run return the host unverified.
    phase = phases.DRAINING if work.needs_drain and change.may_release else phases.APPLYING
    record_phase(
        context, phase, Effect.FAIL, drained=work.needs_drain, **rollback_check(context.start, change, context.options)
    )


def record_phase(context: Context, phase: str, if_failed: Effect = Effect.SKIP, **options: Any) -> None:
    """Record the rollout's phase on the host. Raises Stop."""
    result = context.host.record_rollout(phase, **_waivers(context.options), **options)
    if "rollout" not in result:
        raise Stop(Blocker("RecordFailed", if_failed, f"Cannot record the rollout on the host: {problem_of(result)}"))


def _waivers(options: Options) -> dict[str, bool]:
    return {"ignore_processes": options.workloads.ignore_processes, "ignore_slurm": not options.drain.slurm}


def change_in_service(context: Context) -> bool:
    """Apply the steps that disturb nothing. Return whether those were all, which a plan cannot foresee. Raises Stop."""
    record_baseline(context, _left_out(context))
    context.host.forget_space()
    with changing():
        verdict = _settle(context).verdict
        if not verdict.needs_drain:
            stop_if(verdict.problem, "NotConverged", prefix=NOT_CONVERGED)
            require_restored(context, check_units(context, _left_out(context)))
    return not verdict.needs_drain


def empty_for_change(context: Context) -> None:
    """Drain the host, and pause its clients once it is idle. Raises Stop."""
    _require_space(context)  # the rollback's packages came after the last check
    drain_host(context)
    if WorkKind.ROLLBACK not in context.work.kinds:
        baseline = record_baseline(context, _left_out(context))
        if context.start.stored.rollout.phase not in phases.MID_CHANGE:
            require_restorable(baseline, dependents_of(context.work.change.changing, _left_out(context)))
    facts = await_idle(context)
    abort_if_pool_stopped(context)
    _require_space(context)  # hours may have passed
    pause_idle_host(context, facts)


def _require_space(context: Context) -> None:
    if WorkKind.ROLLBACK not in context.work.kinds:
        context.host.require_space()


def change_drained_host(context: Context) -> Applied:
    """Converge the idle host, and restore its other units. Raises Stop, unless it only awaits an edit of slurm.conf."""
    is_rollback = WorkKind.ROLLBACK in context.work.kinds
    context.host.say("Restoring the earlier configuration" if is_rollback else "Applying the change")
    first = _judge(context, _run_pass(context))
    last = _finish_with_reboots(context, first)
    waits_for_edit = context.options.verification.ready_timeout > VerificationOptions.ready_timeout
    if last.verdict.awaits_gres and waits_for_edit:
        context.host.say(f"Waiting for you: {last.verdict.problem}")
        last = _settle(context, awaits_gres=True)
    if is_rollback or not last.verdict.awaits_gres:
        stop_if(last.verdict.problem, "NotConverged", prefix=NOT_CONVERGED)
    require_restored(context, restore_units(context, _left_out(context)))
    return Applied(last.verdict, {**first.result, **last.result})  # only a rollback's first pass has its note


def finish_change(context: Context, phase: str) -> Outcome:
    """Verify the changed host, return it to service, and record its last phase. Raises Stop."""
    with changing():
        returned = return_to_service(context, read_condition(verify_host(context)))
        raise_blocker(returned.failure)
        # Last, so that a killed run's successor repeats the return.
        record_phase(context, phase, condition=returned.condition)
    lacks_gpu = context.gpu_test.has_no_working_gpu
    return Outcome(is_unavailable=returned.stays_out, condition=returned.condition, lacks_gpu=lacks_gpu)


def _finish_with_reboots(context: Context, first: Applied) -> Applied:
    """Give the host the reboots and the time that its first pass asks for."""
    rebooted_for: set[str] = set()
    if first.verdict.needs_reboot:
        facts = await_idle(context, Moment.MID_CHANGE)
        rebooted_for.update(facts.boot.reasons)
        reboot_host(context, facts)
        context.host.say("Converging after the reboot")
    elif _has_lost_layout(context):
        reboot_host(context, await_idle(context, Moment.MID_CHANGE), "the MIG layout")
    elif not first.verdict.problem:
        return first
    applied = _settle(context)
    if applied.verdict.needs_reboot and set(context.probe().boot.reasons) - rebooted_for:
        reboot_host(context, await_idle(context, Moment.MID_CHANGE))  # for a unit that needed the new driver first
        return _settle(context)
    return applied


def _has_lost_layout(context: Context) -> bool:
    """Return whether a reload of the driver has destroyed MIG devices that only a boot recreates."""
    section = context.options.section
    if not context.start.nvidia.mig_returns or section.applies(MIG_LAYOUT) or NVIDIA_DRIVER not in section.units:
        return False
    nvidia = context.probe().nvidia
    return bool(nvidia.driver.loaded) and nvidia.mig_returns is None


def _settle(context: Context, *, awaits_gres: bool = False) -> Applied:
    """Repeat a pass while a unit is not ready, as long as a drained host stays drained. Raises Stop."""
    is_drained = context.work.needs_drain

    def attempt() -> Result:
        if is_drained:
            facts = parse_facts(context.host.probe())
            if blocker := context.blocker_at(Moment.REPEAT, facts):
                is_unknown = facts.probe_error or facts.error("node") or facts.error("slurm_node")
                return {"code": blocker.code, "refusal": blocker.message, "may_end": bool(is_unknown)}
        return _run_pass(context)

    def awaited(result: Result) -> str:
        if "refusal" in result:
            return str(result["refusal"]) if result["may_end"] else ""
        verdict = _judge(context, result).verdict
        is_left_for_edit = verdict.awaits_gres and is_drained and not awaits_gres
        return verdict.problem if verdict.is_settling and not is_left_for_edit else ""

    result = context.host.poll(attempt, awaited, context.options.verification.ready_timeout, pause=10)
    if "refusal" in result:
        stop_if(result["refusal"], result["code"], prefix=NOT_CONVERGED)
    return _judge(context, result)


def _judge(context: Context, result: Any) -> Applied:
    only = None if WorkKind.ROLLBACK in context.work.kinds else context.options.section.only
    return Applied(judge_pass(result, only), result)


def _run_pass(context: Context) -> Result:
    options = context.options
    section = options.section
    if WorkKind.ROLLBACK in context.work.kinds:
        given = {**_waivers(options), **section.signed_rollback}
        return context.host.record_rollout(
            phases.ROLLING_BACK,
            remove_units=options.change.remove_units,
            max_disruption=options.max_disruption,
            **given,
        )
    limit = {} if context.work.needs_drain else {"max_disruption": "none"}
    if section.only is None:
        return context.host.converge(**limit)
    if not options.change.remove_units and set(section.only) >= {*section.units, *section.removals}:
        return context.host.converge(keep_units=True, **limit)  # the host decides under its lock which those are
    return context.host.converge(only=section.only, **limit)


def _left_out(context: Context) -> list[str]:
    """Return the applied units that the change may break. The host restores all of them but k8s-join."""
    change = context.work.change
    applied = context.start.stored.applied
    units = change.left_out(applied)
    if K8S_JOIN in applied and all(unit["unit"] != K8S_JOIN for unit in change.units):
        units.append(K8S_JOIN)
    return units

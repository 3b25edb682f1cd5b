# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Record on the host that work has begun, and what the host could do before it."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from ....module_utils.engine.unit_names import NVIDIA_DRIVER, in_order
from ....module_utils.system.maintenance import rollout_record as phases
from ....module_utils.system.maintenance.state import Phase
from ....module_utils.system.maintenance.unverified import Baseline, Unverified
from ..decide.regressions import known_symptoms
from ..model.work import WorkKind
from .context import Context


def record_start(context: Context, subjects: Iterable[str]) -> None:
    """Record that the host may not return unverified. `subjects` are the work's units or GPUs. Raises Stop."""
    start = context.start
    state = start.maintenance
    earlier = _earlier_record(context)
    all_subjects = set(subjects)
    if earlier:
        all_subjects.update(state.units)
    if state.needs_recovery or WorkKind.RESET in context.work.kinds:
        all_subjects.update(state.gpus)
    record = Unverified(
        playbook=earlier["playbook"] if earlier else context.options.playbook,
        boot_id=earlier["boot_id"] if earlier else start.boot.id,
        subjects=sorted(all_subjects),
        known=known_symptoms(start, earlier),
    )
    if earlier and "baseline" in earlier:
        record["baseline"] = earlier["baseline"]
    if context.losses.ended:
        record["ended"] = dict(context.losses.ended)
    context.host.save_unverified(record)


def record_baseline(context: Context, units: Collection[str]) -> Baseline:
    """Have the host record what it can do, unless it has. `units` are the applied ones that the work may break.

    Call it after the drain, whose losses are intended. A failure that an earlier run may have caused is not recorded.
    """
    start = context.start
    earlier = _earlier_record(context)
    if earlier and earlier.get("baseline"):
        return earlier["baseline"]
    has_rebooted = earlier and earlier["boot_id"] != start.boot.id
    is_untouched = start.stored.rollout.phase not in phases.MID_CHANGE and not has_rebooted
    workloads = context.options.workloads
    baseline = context.host.save_baseline(
        tests_gpus=context.options.verification.verify_gpus and is_untouched,
        spared=[*context.work.reset.gpus, *(finding.pci for finding in start.nvidia.findings or ())],
        units=in_order(set(units) - {NVIDIA_DRIVER}) if is_untouched else [],
        gpu_test=dict(context.options.gpu_test),
        declarations={"servers": list(workloads.servers), "jobs": list(workloads.jobs)},
    )
    context.gpu_test.speeds_before = baseline.get("speeds") or {}
    return baseline


def _earlier_record(context: Context) -> Unverified | None:
    """Return the record of unverified work that this run continues, if any."""
    is_others_drain = context.start.maintenance.phase is Phase.DRAINING and context.needs_of_other_runs
    return None if is_others_drain else context.start.stored.unverified  # such a rollout has left nothing to verify

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reset a host's GPUs, or reboot it instead, and verify them."""

from __future__ import annotations

from collections.abc import Sequence

from ....module_utils.system.maintenance.state import GIVEN_UP, REBOOTING
from ....module_utils.system.slurm.model import GRES
from ..decide.regressions import read_condition
from ..decide.situation import Moment
from ..model.blocker import GPU_RESET_FAILED, GPU_TEST_FAILED, Blocker, Effect
from ..model.facts import Facts
from ..model.results import Result, problem_of
from ..model.work import WorkKind
from ..remote.stops import Stop, changing, stop_if
from .context import Context
from .reboot import reboot_host
from .restore import require_restored, restore_units
from .verify import require_recovery, verify_host


def reset_and_verify(context: Context, facts: Facts) -> Result | None:
    """Reset a host that is idle by these facts. Return its condition, or None if only another run can verify it."""
    is_reboot = WorkKind.RESET_BY_REBOOT in context.work.kinds
    if is_reboot:
        context.require(Moment.REBOOT, facts)  # while the host may still return unverified
    else:
        _reset_gpus(context)
    with changing():
        rebooted_for = None
        if is_reboot:
            reboot_host(context, facts, "a GPU reset")
            rebooted_for = sorted(facts.boot.reasons)
        state = context.start.maintenance
        if not state.is_verifiable:
            _restore(context, (), rebooted_for)
            require_recovery(context, "reset")
            return None
        _restore(context, context.start.stored.applied, _with_earlier_reboot(context.start, rebooted_for))
        return read_condition(verify_host(context, recovered_gpus=[*context.work.reset.gpus, *state.gpus]))


def _reset_gpus(context: Context) -> None:
    gpus = list(context.work.reset.gpus)
    options = context.options
    context.host.say(f"Resetting GPU {', '.join(gpus)}" if gpus else "Finishing an earlier reset")
    result = context.host.module(
        "gpu_reset",
        gpus=gpus,
        max_disruption=options.max_disruption,
        ignore_containers=options.workloads.ignore_containers,
    )
    if problem := problem_of(result):
        is_changed = "reset" not in result or result["changed"]
        if result.get("reason") == "StepFailed":
            raise Stop(Blocker(GPU_RESET_FAILED, Effect.FAIL, problem), is_changed=is_changed)
        raise Stop(Blocker("GpuResetRefused", Effect.FAIL, problem), is_changed=is_changed)


def _with_earlier_reboot(start: Facts, rebooted_for: list[str] | None) -> list[str] | None:
    """Return the units that wait for this reboot or an unverified one, or None if no boot is to be followed up."""
    state = start.maintenance
    if state.begun_by in REBOOTING and state.has_rebooted:
        return sorted({*(rebooted_for or ()), *state.units})
    if start.slurm_node and GRES in start.slurm_node.purposes:  # slurmd may wait for gres.conf, as after a boot
        return rebooted_for or []
    return rebooted_for


def _restore(context: Context, units: Sequence[str], rebooted_for: list[str] | None) -> None:
    restored = restore_units(context, units, rebooted_for)
    stop_if(restored.reapply_problem, "RestoreFailed", prefix="Cannot restore the host's settings: ")
    require_restored(context, restored)


def is_gpu_failure(context: Context, stop: Stop) -> bool:
    """Return whether a GPU has caused the stop. A reboot would not help with a client, or with the site's tasks."""
    if stop.blocker.code in (GPU_RESET_FAILED, GPU_TEST_FAILED):
        return True
    return stop.is_changed and context.probe(health=True).maintenance.recovery_action is not None


def give_up_gpu(context: Context) -> str:
    """Record that no later run is to try again, and return a sentence on that."""
    facts = context.probe()
    if not facts.stored.unverified:
        return ""
    try:
        context.host.save_unverified({**facts.stored.unverified, "given_up": facts.boot.id})
    except Stop as stop:
        return stop.blocker.message
    return GIVEN_UP

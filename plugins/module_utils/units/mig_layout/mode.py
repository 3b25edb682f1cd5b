# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Change a GPU's MIG mode, and reset the GPU if the mode stays pending.

From Hopper on the mode changes at once. Older GPUs need a reset, which the driver performs if nothing has the GPU
open. Otherwise the mode stays pending although nvidia-smi exits 0, and bcd resets that one GPU.
"""

from __future__ import annotations

from ...engine.plan import History, PlanBuilder
from ...engine.step import Step
from ...engine.unit_names import MIG_LAYOUT as UNIT
from ...errors import NotKnownYet, join_texts
from ...nvidia.blockers import DRM, ResetBlockers, stopped_programs
from ...nvidia.chips import generation_of_product
from ...nvidia.gpu import MODES, Gpu
from ...system.packages.locks import IMEX_SERVICE
from .state import MigState, label
from .steps import reset_gpu, set_mode

GENERATIONS_WITHOUT_RESET = frozenset(("hopper", "blackwell"))
IN_USE = "In use by another client"  # nvidia-smi then explains at length, but names no program


def plan_mode(
    builder: PlanBuilder, gpu: Gpu, mig: MigState, on: bool, blockers: ResetBlockers, history: History
) -> bool:
    """Plan the mode in the GPU's step group. Return whether later steps can be planned; if not, the group waits."""
    if mig.on is on and MODES.get(mig.pending, on) is on:
        return True
    if not is_pending(mig, on):
        driver_resets = may_need_reset(gpu, mig, on)
        builder.add(set_mode(gpu, on, resets=driver_resets))
        if driver_resets and _holders(blockers):  # only the next probe shows whether a reset is needed
            raise NotKnownYet(f"MIG mode of GPU {gpu.index} is {'enabled' if on else 'disabled'}")
        return True
    if needs_reset(gpu, mig, on) and blockers.drm:
        builder.wait(
            "RebootRequired",
            f"{UNIT}: MIG mode of {label(gpu)} waits for a GPU reset, but {DRM} is in use (refcnt {blockers.drm}).\n"
            "Stop the display server that uses it, or reboot the node.",
        )
        return False
    step = _apply_pending_step(gpu, mig, on, blockers)
    if step.tries in history.tried:
        builder.wait("RebootRequired", _still_pending_message(gpu, step, history.tried[step.tries], blockers))
        return False
    builder.add(step)
    return True


def is_pending(mig: MigState, on: bool) -> bool:
    """Return whether the wanted mode is set but has not taken effect."""
    return MODES.get(mig.current) is not on and MODES.get(mig.pending) is on


def may_need_reset(gpu: Gpu, mig: MigState, on: bool) -> bool:
    """Return whether the mode must change on a GPU where that can require a reset."""
    return MODES.get(mig.current) is not on and generation_of_product(gpu.name) not in GENERATIONS_WITHOUT_RESET


def needs_reset(gpu: Gpu, mig: MigState, on: bool) -> bool:
    """Return whether only a GPU reset applies the pending mode."""
    return is_pending(mig, on) and may_need_reset(gpu, mig, on)


def will_reset(gpu: Gpu, mig: MigState, on: bool, blockers: ResetBlockers, history: History) -> bool:
    """Return whether `plan_mode` plans a reset."""
    return (
        needs_reset(gpu, mig, on)
        and not blockers.drm
        and _apply_pending_step(gpu, mig, on, blockers).tries not in history.tried
    )


def _apply_pending_step(gpu: Gpu, mig: MigState, on: bool, blockers: ResetBlockers) -> Step:
    """Return the step that may apply a pending mode: a reset or, if none is needed, setting the mode again."""
    # The holders are part of the attempt's name, so it is repeated once they change.
    tries = f"MIG mode {'on' if on else 'off'} of {gpu.uuid} beside {', '.join(_holders(blockers)) or 'nothing'}"
    return reset_gpu(gpu, tries) if needs_reset(gpu, mig, on) else set_mode(gpu, on, tries)


def _holders(blockers: ResetBlockers) -> tuple[str, ...]:
    may_stop_imex = (IMEX_SERVICE,) if IMEX_SERVICE in blockers.services else ()
    return (*blockers.programs, *may_stop_imex, *((DRM,) if blockers.drm is not None else ()))


def _still_pending_message(gpu: Gpu, step: Step, error: str, blockers: ResetBlockers) -> str:
    resetting = "--gpu-reset" in step.argv
    stopped = stopped_programs(blockers) if resetting else set()
    remaining = tuple(name for name in blockers.programs if name not in stopped)
    subject = f"{UNIT}: MIG mode of {label(gpu)}"
    if resetting and error and (not remaining or IN_USE not in error):
        return f"{subject} waits for a GPU reset, which failed (reboot the node).\n{error}"
    programs = f"stop the programs that have the GPUs open ({', '.join(remaining)})"
    if resetting and error:
        return f"{subject} waits for a GPU reset, which failed (reboot the node).\nTo avoid the reboot, {programs}."
    advice = (
        f"To apply the mode, {programs}, or reboot the node." if remaining else "To apply the mode, reboot the node."
    )
    if resetting:
        return f"{subject} waits for a GPU reset, which had no effect.\n{advice}"
    return join_texts(f"{subject} is still pending.", advice, error)

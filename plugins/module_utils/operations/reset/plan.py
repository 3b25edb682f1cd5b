# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the reset of GPUs: save their settings, stop the services that keep them open, reset, and restart those."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...converge.reset_record import FILE, NOT_RESET, Record, Saved
from ...engine.plan import History, Plan, PlanBuilder, Unit
from ...engine.step import run
from ...engine.unit_names import GPU_SETTINGS, GPU_SHARING, MIG_LAYOUT
from ...errors import Refused
from ...nvidia.blockers import DRM, restore_reset_blockers, stop_reset_blockers
from ...nvidia.gpu import Gpu, Select, parse_selects
from ...nvidia.smi.client import SMI
from ...units.mig_layout.state import label
from ...units.mig_layout.steps import TIMEOUT_SECONDS
from .probe import State, probe

NAME = "gpu-reset"


def check(given: Mapping[str, Any]) -> tuple[Select, ...]:
    """Parse the option `gpus`. Raises Refused."""
    return parse_selects(given["gpus"], "gpus")


def reset_action(gpu: Gpu) -> str:
    """Return the description of a GPU's reset step."""
    return f"Reset {label(gpu)}"


def plan(_selects: tuple[Select, ...], observed: State, history: History) -> Plan:
    """Reset all the GPUs, or none if one is in use. Without GPUs, only restart what an interrupted run stopped."""
    builder = PlanBuilder()
    if observed.refusals:
        raise Refused(f"No GPU was reset. {' '.join(observed.refusals)} Free the GPUs first.")
    if observed.blockers.drm:
        raise Refused(f"No GPU was reset: {DRM} is in use. Stop the display server that uses it, or reboot the node.")
    stopped: tuple[str, ...] = ()
    if observed.gpus:
        units = {name: history.applied.get(name, {}) for name in (GPU_SETTINGS, MIG_LAYOUT, GPU_SHARING)}
        record = Record(history.boot_id, _to_restore(observed), observed.record.applied or units)
        builder.add(FILE.write_step(record, "Save the settings that the reset loses")._replace(disruption="gpu"))
        stopped = stop_reset_blockers(builder, observed.blockers)
    for gpu in observed.gpus:
        argv = (SMI, "--gpu-reset", "-i", gpu.selector)
        step = run(argv, reset_action(gpu), timeout=TIMEOUT_SECONDS, disruption="gpu", group=gpu.uuid)
        builder.add(step._replace(targets=(gpu.uuid,)))
    restore_reset_blockers(builder, stopped, history)
    return builder.plan()


def _to_restore(observed: State) -> dict[str, Saved]:
    """An unfinished reset has the settings from before it, which the GPUs have lost since."""
    saved = {**observed.others, **{gpu.uuid: settings for gpu, settings in observed.gpus.items()}}
    for uuid, earlier in observed.record.gpus.items():
        has_kept_layout = earlier.layout == NOT_RESET and uuid in saved
        now = saved[uuid] if has_kept_layout else earlier
        saved[uuid] = earlier._replace(layout=now.layout, instances=now.instances)
    return saved


UNIT = Unit(NAME, (), check, probe, plan, lambda observed, history: plan((), observed, history), recorded=False)

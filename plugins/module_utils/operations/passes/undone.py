# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Restore the units of other writers that a disruption of the GPUs undoes, and warn of what stays undone."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from ...converge.options import ANY_DISRUPTION
from ...engine.host import Host
from ...engine.outcome import Outcome, StepResult
from ...engine.predicted_host import deferred, is_known
from ...engine.state_files import StateFiles
from ...engine.unit_names import (
    CONTAINER_TOOLKIT,
    FABRIC_MANAGER,
    GPU_SETTINGS,
    GPU_UNITS,
    NVIDIA_DRIVER,
    dependents_of,
    restorable,
)
from .site_specs import is_spec_managed


def with_others_restored(
    outcomes: Sequence[Outcome], others: Collection[str], host: Host, records: StateFiles, ignore_rollout: bool = False
) -> list[Outcome]:
    """Apply those `others` again that the outcomes have undone, as a further step of the last disruptive one."""
    changed = [it for it in outcomes if _disrupts_gpus(it, host.predicted)]
    if not changed or _awaits_driver(changed) or _is_rollout(host, ignore_rollout):
        return list(outcomes)
    undone = set(_forecast_undone(changed)) - {FABRIC_MANAGER}  # the driver starts that again
    units = restorable(undone.intersection(others, records.applied()))
    if not units:
        return list(outcomes)
    if not host.predicted:
        from ...converge.applied import reconcile_applied  # not for a converged pass

        for unit in units:
            reconcile_applied(unit, host, records, ANY_DISRUPTION)
    step = StepResult(f"Apply the host's settings of {', '.join(units)} again", "none", done=not host.predicted)
    return [it._replace(steps=(*it.steps, step)) if it is changed[-1] else it for it in outcomes]


def undone_warnings(
    outcomes: Sequence[Outcome], others: Collection[str], host: Host, records: StateFiles, ignore_rollout: bool = False
) -> list[str]:
    """Return warnings of the applied units that are still undone, and of the site's own CDI specs."""
    changed = [it for it in outcomes if _disrupts_gpus(it, host.predicted)]
    if not changed:
        return []
    awaits_reboot = any(wait.reason == "RebootRequired" for outcome in changed for wait in outcome.pending)
    forecast = _forecast_undone(changed)
    warnings = []
    if CONTAINER_TOOLKIT in forecast and not is_spec_managed(records):
        forecast.remove(CONTAINER_TOOLKIT)
        if host.predicted or awaits_reboot:
            warnings += _site_spec_warnings(host, awaits_reboot)
    left_out = restorable(records.applied().keys() - {outcome.unit for outcome in outcomes})
    if not left_out or _is_rollout(host, ignore_rollout):  # maintenance restores them itself
        return warnings
    if _awaits_driver(changed):
        return warnings
    return [*warnings, *_left_out_warnings(left_out, [unit for unit in forecast if unit not in others], host)]


def _awaits_driver(changed: Sequence[Outcome]) -> bool:
    """No GPU can be probed until the reboot that loads a new driver."""
    awaits_reboot = any(wait.reason == "RebootRequired" for outcome in changed for wait in outcome.pending)
    return awaits_reboot and any(outcome.unit == NVIDIA_DRIVER for outcome in changed)


def _forecast_undone(changed: Sequence[Outcome]) -> list[str]:
    """Return the units that these disruptive changes are expected to undo."""
    units = dependents_of((outcome.unit for outcome in changed), GPU_UNITS)
    if any(step.resets_gpu for outcome in changed for step in outcome.steps):
        units.append(GPU_SETTINGS)
    return units


def _left_out_warnings(left_out: Sequence[str], forecast: Sequence[str], host: Host) -> list[str]:
    """Return the advice to converge the left-out units that are undone. Check mode goes by the forecast."""
    from ...converge.applied import converge_advice, unconverged_units  # not for a converged pass

    if host.predicted:  # the driver starts Fabric Manager again
        units = [unit for unit in left_out if unit in forecast and unit != FABRIC_MANAGER]
    else:
        units = unconverged_units(left_out, host)
    return converge_advice(units)


def _is_rollout(host: Host, ignore_rollout: bool) -> bool:
    """An operator may set ignore_rollout too, but holds no lease. Neither does a rollout's dry run."""
    from ...engine.lease import read_lease  # not for a converged pass

    return ignore_rollout and (host.predicted or bool(read_lease(host)))


def _disrupts_gpus(outcome: Outcome, is_predicted: bool) -> bool:
    return outcome.changed and any(step.disruption == "gpu" for step in outcome.steps if step.done or is_predicted)


def _site_spec_warnings(host: Host, awaits_reboot: bool) -> list[str]:
    from ...nvidia.cdi.probe import FOLDER, vendor_specs  # not for a converged pass

    specs = deferred(vendor_specs, host)
    if not is_known(specs):
        return []
    paths = [spec.path for spec in specs if spec.spec]
    event = "change"
    if awaits_reboot:
        # A reboot empties /run.
        paths = [path for path in paths if path.startswith(FOLDER)]
        event = "reboot"
    return [
        f"Containers cannot start from the CDI spec {path} with another driver or MIG layout. After the {event}, run "
        f"nvidia-ctk cdi generate --output={path}, or let {CONTAINER_TOOLKIT} keep the spec current."
        for path in paths
    ]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reduce the units that need the NVIDIA driver on a host that the driver's unit skips, or that has lost a GPU."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from ..engine.host import Host
from ..engine.outcome import Advice
from ..engine.plan import History, Hook, Plan, Unit
from ..engine.secret import RunContext
from ..engine.state_files import StateFiles
from ..engine.unit_names import FABRIC_MANAGER, GPU_SETTINGS, GPU_SHARING, KERNEL_MODULES, MIG_LAYOUT
from ..errors import BcdError, StepFailed

# container-toolkit asks `is_skipped` itself, because it has files to remove on such a host.
SKIPPED_UNITS = (FABRIC_MANAGER, GPU_SETTINGS, MIG_LAYOUT, GPU_SHARING)
SKIPPED = "Skipped {}, like the driver: this host has no NVIDIA GPU for it."


def fit_to_host(unit: Unit, settings: Mapping[str, Any], host: Host, records: StateFiles, context: RunContext) -> Unit:
    """Return the unit without its work for GPUs if the host has none. It still checks and records its settings."""
    if unit.name not in (*SKIPPED_UNITS, KERNEL_MODULES):
        return unit
    if unit.name == KERNEL_MODULES and not _driver_modules(settings):
        return unit
    from ..nvidia.pci import has_taken_all  # not for a task such as sysctl
    from ..nvidia.skip import is_skipped

    try:
        history = History(given=context, applied=records.applied(), is_image=host.is_image)
    except StepFailed:  # the loop reports it
        return unit
    if not is_skipped(host, history):
        return _sparing_lost_gpus(unit, host) if unit.name == GPU_SETTINGS else unit
    if unit.name == KERNEL_MODULES:
        return _without_modules(unit, _driver_modules(settings))
    if has_taken_all(host):  # each unit then removes its boot service, which would fail
        return unit
    skipped = Plan(notes=(Advice(SKIPPED.format(unit.name)),))
    # The features' hooks and loops would read the state that the unit's own probe returns.
    return unit._replace(probe=lambda *_inputs: None, plan=lambda *_inputs: skipped, hooks=(), converge=None)


def _sparing_lost_gpus(unit: Unit, host: Host) -> Unit:
    """Return gpu-settings for a host whose health record already reports the GPUs that do not respond."""
    from ..health.record import read_record
    from ..health.verdicts import LOST

    with suppress(BcdError):
        if lost := tuple(finding.pci for finding in read_record(host).findings if finding.code == LOST):
            return unit._replace(probe=lambda *inputs: unit.probe(*inputs)._replace(known_as_lost=lost))
    return unit


def _driver_modules(settings: object) -> list[str]:
    """Return the modules to load that need the driver. The settings have not been checked yet."""
    from ..units.kernel_modules.driver_modules import MODULES

    load = settings.get("load") if isinstance(settings, Mapping) else None
    if not isinstance(load, list):
        return []
    return [name for name in MODULES if name in load or name.replace("_", "-") in load]


def _without_modules(unit: Unit, names: list[str]) -> Unit:
    """Return kernel-modules without these in `load`, so that no boot fails to load them either."""

    def check(given: dict[str, Any]) -> Any:
        settings = unit.check(given)
        return settings._replace(load=tuple(name for name in settings.load if name not in names))

    return unit._replace(check=check).with_hook(_AddAdvice(SKIPPED.format(", ".join(names))))


class _AddAdvice(Hook):
    def __init__(self, advice: str) -> None:
        self._advice = Advice(advice)

    def revise_plan(self, plan: Plan) -> Plan:
        return plan._replace(notes=(*plan.notes, self._advice))

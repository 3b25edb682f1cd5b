# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reset GPUs for the module gpu_reset, restore their settings, and clear the health findings that a reset cures."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from ...converge.applied import converge_advice, unconverged_units
from ...converge.result import failed_outcome, render, with_warnings
from ...converge.session import needs_helper, open_host
from ...engine.codes import Disruption
from ...engine.host import Host
from ...engine.lease import read_lease
from ...engine.outcome import Outcome, StepResult, merge_outcomes
from ...engine.plan import Hook, Plan
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...engine.unit_names import restorable
from ...errors import BcdError, StepFailed
from ...formats.pci_address import normalize_pci_address
from ...health.assessment import assess, cleared_by_reset
from ...health.record import read_record, save_record
from ...nvidia.gpu import Gpu, Select
from ...nvidia.site_commands import CLOCK_OPTION, find_tuning_files
from ...tenants.waivers import Waivers, requested_waivers
from ..health.check import check_in_pass
from ..metrics.export import export_metrics
from ..slurm_gres.passes import follow_devices
from .plan import NAME, UNIT, reset_action
from .probe import State, probe
from .restore import finish_reset

NEEDS_ROOT = "Only root can reset a GPU; the helper cannot. Set become: true for this task."
RESTORE_LATER = StepResult(
    "Restore the layout and power limit: known after the reset", "gpu", done=False, known_after="the reset"
)


def reset_result(params: Mapping[str, Any], check_mode: bool) -> dict[str, Any]:
    """Return the module's result."""
    try:
        if needs_helper():
            raise StepFailed(NEEDS_ROOT, retryable=False)
        with open_host(check_mode, NAME) as (host, records):
            if host.uid() != 0:  # in check mode
                raise StepFailed(NEEDS_ROOT, retryable=False)
            waivers = requested_waivers(ignore_containers=bool(params.get("ignore_containers")))
            result = reset_gpus(params["gpus"], host, records, params["max_disruption"], waivers)
            warnings = [] if check_mode else list(export_metrics(None, host))
            if result["reset"] and (files := find_tuning_files(host, CLOCK_OPTION)):  # nvidia-smi cannot read a lock
                warnings.append(f"The reset loses the GPU clocks from {', '.join(files)}. Set them again, or reboot.")
            if result["reset"] and not (check_mode or read_lease(host)):  # the playbook restores them itself
                warnings += converge_advice(unconverged_units(restorable(records.applied()), host))
            return with_warnings(result, warnings)
    except BcdError as error:
        return {**render(failed_outcome(NAME, error)), "reset": []}


def reset_gpus(
    names: Sequence[str], host: Host, records: StateFiles, max_disruption: Disruption, waivers: Waivers = Waivers.NONE
) -> dict[str, Any]:
    """Finish an interrupted reset, then reset these GPUs. Raises Refused for an invalid name."""
    UNIT.check({"gpus": names})
    outcomes = finish_reset(host, records, max_disruption, waivers)
    hook = _SaveHealthBeforeReset(host)
    unit = UNIT._replace(probe=partial(probe, waivers=waivers))
    if max_disruption == "gpu":
        unit = unit.with_hook(hook)
    outcome = converge(Goal(unit, {"gpus": names}), host, records, max_disruption)
    done = _reset_among(hook.selected, outcome, host.predicted)
    notes = hook.notes
    if host.predicted and done:
        outcomes.append(outcome._replace(steps=(*outcome.steps, RESTORE_LATER)))
    elif any(step.done for step in outcome.steps):
        notes += _update_health(host, done)
        # The second attempt to finish decides: this reset may have cured what stopped the first.
        outcomes = [earlier.superseded() for earlier in outcomes]
        outcomes.append(outcome)
        outcomes += finish_reset(host, records, max_disruption, waivers)
        outcomes += follow_devices(host, records, max_disruption)
    else:
        outcomes.append(outcome)
    merged = merge_outcomes(outcome, outcomes)
    merged = merged._replace(notes=tuple(dict.fromkeys((*notes, *merged.notes))), diff=())
    result = {**render(merged), "reset": [gpu.uuid for gpu in done]}
    if done and not host.predicted:
        health = check_in_pass(host, records)
        if health is not None:
            result["health"] = health
    return result


class _SaveHealthBeforeReset(Hook):
    """Notes the selected GPUs and saves the findings, so that the reset clears only the lines logged before it."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self.selected: list[Gpu] = []
        self.notes: list[str] = []

    def after_plan(self, settings: tuple[Select, ...], observed: State, plan: Plan) -> None:
        if observed.gpus and not self.selected:
            self.selected = list(observed.gpus)
            self.notes = _update_health(self._host, ())


def _reset_among(selected: Sequence[Gpu], outcome: Outcome, is_predicted: bool) -> list[Gpu]:
    """Return the GPUs that were reset, or that check mode would reset."""
    taken = {step.action for step in outcome.steps if step.done or (is_predicted and outcome.changed)}
    return [gpu for gpu in selected if reset_action(gpu) in taken]


def _update_health(host: Host, reset: Sequence[Gpu]) -> list[str]:
    """Save the findings before a reset, or clear those of the GPUs after it. Return an error as a note."""
    try:
        addresses = {normalize_pci_address(gpu.pci) or gpu.pci for gpu in reset}
        save_record(host, cleared_by_reset(read_record(host), addresses, host.time()) if reset else assess(host).record)
    except StepFailed as error:
        return [f"The health findings were not updated. {error.message}"]
    return []

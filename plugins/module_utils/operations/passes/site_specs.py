# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Watch the site's own CDI specs across a change that outdates them. bcd does not know how they were generated.

If the spec is current before the change, or NVIDIA's service writes it, a follow-up is saved, which outlasts a reboot.
Only then is it checked.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ...engine.codes import Disruption
from ...engine.host import Host
from ...engine.outcome import Outcome, Pending, merge_outcomes
from ...engine.plan import Hook, Plan
from ...engine.predicted_host import deferred, is_known
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...engine.unit_names import CONTAINER_TOOLKIT, MIG_LAYOUT

CHECK = ("check spec",)


def converge_with_site_spec(
    loop: Callable[..., Outcome], goal: Goal, host: Host, records: StateFiles, limit: Disruption
) -> Outcome:
    """Reconcile nvidia-driver or mig-layout with `loop`. It has not converged while a spec that it outdated remains."""
    unit = goal.unit.name
    name = f"{goal.unit.name}-cdi-spec"
    hook = _ReadSpecBeforeChange(goal, name, host, records)
    outcome = loop(goal.with_hook(hook), host, records, limit)
    if hook.forecast and outcome.state == "progressing":
        waits = (wait._replace(drainable=False) for wait in outcome.pending)  # a rollout would skip the host
        outcome = outcome._replace(pending=(*waits, *(hook.forecast if host.predicted else ())))
    awaits_only_gres = outcome.pending and not outcome.failure and all(wait.by_slurm_conf for wait in outcome.pending)
    has_its_devices = outcome.state == "converged" or awaits_only_gres
    if not has_its_devices or goal.settings is None or not records.history(name).follow_ups:
        return outcome
    from .site_spec_check import UNIT  # not for a converged pass

    checked = converge(Goal(UNIT._replace(name=name), {"after": unit}), host, records, limit)  # clears the follow-up
    return merge_outcomes(outcome, [outcome, checked])


def _changes_gpus(planned: Plan) -> bool:
    is_busy = any(wait.reason == "Busy" for wait in planned.pending)
    return is_busy or any(step.disruption == "gpu" for step in planned.steps)


class _ReadSpecBeforeChange(Hook):
    """Saves the follow-up under `name`, and forecasts a layout's wait, at the first plan that changes the GPUs."""

    def __init__(self, goal: Goal, name: str, host: Host, records: StateFiles) -> None:
        self._goal = goal
        self._name = name
        self._host = host
        self._records = records
        self._has_read = False
        self.forecast: list[Pending] = []

    def after_plan(self, settings: Any, observed: Any, plan: Plan) -> None:
        if settings is None or self._has_read:
            return
        if _changes_gpus(plan) and not is_spec_managed(self._records):
            self._has_read = True
            self._read_spec()

    def _read_spec(self) -> None:
        from .site_spec_check import read_spec  # not for a converged pass

        unit = self._goal.unit.name
        spec = deferred(read_spec, self._host, unit)
        if not (is_known(spec) and spec and (spec.is_current or spec.can_refresh)):
            return
        if not self._host.predicted:
            self._records.add_follow_ups(self._name, CHECK)
        # A driver's rollout has its own check.
        if unit == MIG_LAYOUT and not spec.can_refresh and not self._goal.given.writes_cdi_spec:
            message = (
                f"{MIG_LAYOUT}: The new layout outdates the CDI spec {spec.path}. Run converge and generate the spec "
                f"again, or add the unit {CONTAINER_TOOLKIT}, with cdi: true."
            )
            self.forecast.append(Pending("NotReady", message, by_site=True))


def is_spec_managed(records: StateFiles) -> bool:
    """Return whether container-toolkit writes NVIDIA's CDI spec."""
    toolkit = records.applied().get(CONTAINER_TOOLKIT)
    return toolkit is not None and toolkit.get("cdi") is not False

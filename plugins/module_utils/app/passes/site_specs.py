# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Watch the site's own CDI specs across a change that outdates them. bcd does not know how they were generated.

If the spec is current before the change, or NVIDIA's service writes it, a follow-up is saved, which outlasts a reboot.
Only then is it checked.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from ...engine.codes import Disruption
from ...engine.host import Host
from ...engine.outcome import Outcome, Pending
from ...engine.plan import History, Plan
from ...engine.predicted_host import deferred, is_known
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...engine.unit_names import CONTAINER_TOOLKIT, MIG_LAYOUT, NVIDIA_DRIVER

CHECK = ("check spec",)


def converge_with_site_spec(
    loop: Callable[..., Outcome], goal: Goal, host: Host, records: StateFiles, limit: Disruption
) -> Outcome:
    """Reconcile nvidia-driver or mig-layout with `loop`. It has not converged while a spec that it outdated remains."""
    unit, name = goal.unit.name, f"{goal.unit.name}-cdi-spec"
    has_read = False
    forecast: list[Pending] = []

    def plan(settings: Any, observed: Any, history: History) -> Plan:
        nonlocal has_read
        planned = goal.unit.plan(settings, observed, history)
        if not has_read and _changes_gpus(planned) and not _is_managed(records):
            has_read = True
            forecast.extend(_before_change(goal, name, host, records))
        return planned

    outcome = loop(goal._replace(unit=goal.unit._replace(plan=plan)), host, records, limit)
    if forecast and outcome.state == "progressing":
        return outcome._replace(pending=(*outcome.pending, *forecast))
    if outcome.state != "converged" or goal.settings is None or not records.history(name).follow_ups:
        return outcome
    from .site_spec_check import UNIT  # not for a converged pass

    checked = converge(Goal(UNIT._replace(name=name), {"after": unit}), host, records, limit)  # clears the follow-up
    return outcome._replace(
        changed=outcome.changed or checked.changed,
        state=checked.state,
        steps=(*outcome.steps, *checked.steps),
        pending=checked.pending,
        failure=checked.failure,
    )


def _changes_gpus(planned: Plan) -> bool:
    is_busy = any(wait.reason == "Busy" for wait in planned.pending)
    return is_busy or any(step.disruption == "gpu" for step in planned.steps)


def _before_change(goal: Goal, name: str, host: Host, records: StateFiles) -> list[Pending]:
    """Save the follow-up. In a plan, return a layout's coming wait instead; a driver's rollout has its own check."""
    from .site_spec_check import read_spec  # not for a converged pass

    spec = deferred(read_spec, host, goal.unit.name)
    if not (is_known(spec) and spec and (spec.is_current or spec.can_refresh)):
        return []
    if not host.predicted:
        records.add_follow_ups(name, CHECK)
    elif goal.unit.name == MIG_LAYOUT and not spec.can_refresh and not goal.given.writes_cdi_spec:
        message = (
            f"{MIG_LAYOUT}: The new layout outdates the CDI spec {spec.path}. Run converge and generate the spec "
            f"again, or add {CONTAINER_TOOLKIT} with cdi: true and cdiOnly: false."
        )
        return [Pending("NotReady", message, by_site=True)]
    return []


def _is_managed(records: StateFiles) -> bool:
    toolkit = records.applied().get(CONTAINER_TOOLKIT)
    return toolkit is not None and toolkit.get("cdi") is not False


def outdated_site_specs(outcomes: Sequence[Outcome], host: Host, records: StateFiles) -> list[str]:
    """Return a warning for each spec that a planned change, or a pending reboot, will outdate."""
    changed = [outcome for outcome in outcomes if outcome.changed and outcome.unit in (NVIDIA_DRIVER, MIG_LAYOUT)]
    steps = (step for outcome in changed for step in outcome.steps if step.done or host.predicted)
    if not any(step.disruption == "gpu" for step in steps):
        return []
    awaits_reboot = any(wait.reason == "RebootRequired" for outcome in changed for wait in outcome.pending)
    if _is_managed(records) and not awaits_reboot and all(outcome.unit != CONTAINER_TOOLKIT for outcome in outcomes):
        return [f"This change outdates NVIDIA's CDI spec. Converge {CONTAINER_TOOLKIT} before you start a container."]
    if _is_managed(records) or not (host.predicted or awaits_reboot):
        return []
    from ...nvidia.cdi.probe import FOLDER, vendor_specs  # not for a converged pass

    specs = deferred(vendor_specs, host)
    if not is_known(specs):
        return []
    paths, event = [spec.path for spec in specs if spec.spec], "change"
    if awaits_reboot:
        paths, event = [path for path in paths if path.startswith(FOLDER)], "reboot"  # which empties /run
    return [
        f"Containers cannot start from the CDI spec {path} with another driver or MIG layout. After the {event}, run "
        f"nvidia-ctk cdi generate --output={path}, or let {CONTAINER_TOOLKIT} keep the spec current with cdi: true and "
        "cdiOnly: false."
        for path in paths
    ]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Make the bound holds usable again after a boot or a change of driver, from their state files alone.

This binds and releases nothing and journals no event, so it needs neither assignments nor a signature.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ..engine.host import Host
from ..engine.outcome import Outcome, merge_outcomes
from ..engine.plan import History, Plan, PlanBuilder, Unit
from ..engine.predicted_host import Unknown, deferred
from ..engine.reconcile import Goal, converge
from ..engine.state_files import StateFiles
from ..errors import NotReady, StepFailed
from ..nvidia.cdi.validation import spec_errors
from ..units.container_toolkit.cdi_spec import GENERATE, parse_ctk_output
from ..units.container_toolkit.config import ENVIRONMENT, ctk_variables
from .assignment import KUBERNETES, UNIT, Assignment, Section
from .events import Journal
from .keep import PlanContext, plan_kept_holds
from .kubernetes_releases import classify_releases
from .probe import has_mps, inspect_vendor, read_held, read_names, with_devices, with_env_access
from .record import record_path
from .slices import read_controllers, read_slices
from .state import BOUND, State, Vendor

GENERATED = "The output of nvidia-ctk cdi generate"


def restore_without_gpus(host: Host, records: StateFiles) -> Outcome:
    """Restore the slices and env files. This never calls the driver, which may hang."""
    unread: Any = Unknown(NotReady("The GPUs were not read."))
    return _restore(host, records, None, lambda observed, _history: observed._replace(cards=unread))


def restore_holds(host: Host, records: StateFiles) -> Outcome:
    """Restore the CDI specs too. If NVIDIA's spec is missing or outdated, a new one stands in for it in memory."""
    ceiling = records.asked().devices.max_cdi_version or None
    first = _restore(host, records, ceiling, lambda observed, history: with_devices(host, observed, history))
    if first.state == "converged":
        return first
    try:
        vendors = (_generate_vendor(host),)
    except StepFailed as error:
        return first._replace(notes=(*first.notes, error.message))

    def with_new_vendor(observed: State, history: History) -> State:
        return with_devices(host, observed, history)._replace(vendors=vendors)

    second = _restore(host, records, ceiling, with_new_vendor)
    return merge_outcomes(second, [first.superseded(), second])


def describe_problems(outcome: Outcome) -> list[str]:
    """Return why some holds are not usable."""
    problems = [wait.message for wait in outcome.pending]
    if outcome.failure is not None:
        problems.append(outcome.failure.message)
    return list(dict.fromkeys(problems))


def _restore(
    host: Host, records: StateFiles, ceiling: str | None, complete: Callable[[State, History], State]
) -> Outcome:
    def probe(_host: Host, _section: Section, history: History) -> State:
        observed = State(
            held=read_held(host),
            names=read_names(host),
            slices=deferred(read_slices, host),
            controllers=deferred(read_controllers, host),
            mps=has_mps(host),
        )
        return complete(with_env_access(host, observed), history)

    unit = Unit(UNIT, (), lambda _given: Section(ceiling=ceiling), probe, _plan, lambda *_: Plan(), recorded=False)
    return converge(Goal(unit, {}), host, records, "none")


def _plan(section: Section, observed: State, _history: History) -> Plan:
    """Plan the repairs. An interrupted bind, or a release that has removed the spec, is left to the next pass."""
    builder = PlanBuilder()
    section = section._replace(from_spec=frozenset(observed.held.keys() - observed.names.keys()))  # so no name is added
    wanted = {}
    for name, held in observed.held.items():
        if held.record_text is None:
            builder.wait("NotReady", f"{record_path(name)} is missing or damaged. Converge the holds to repair it.")
        elif held.state == BOUND and held.spec_text is not None:
            wanted[name] = Assignment(name, held.binding, held.devices, held.reservation, held.limits, held.env)
    plan_kept_holds(PlanContext(builder, section, observed, Journal(()), wanted, classify_releases(observed, wanted)))
    plan = builder.plan()
    # Pods get their devices from the device plugin, which reports the missing ones itself.
    for_pods = {name for name, assignment in wanted.items() if assignment.binding == KUBERNETES}
    return plan._replace(pending=tuple(wait for wait in plan.pending if wait.group not in for_pods))


def _generate_vendor(host: Host) -> Vendor:
    variables = ctk_variables(host.read(ENVIRONMENT) or "")
    answer = host.ask(("env", *variables, *GENERATE) if variables else GENERATE)
    spec = parse_ctk_output(answer.out)
    if answer.rc or spec is None or spec_errors(spec):
        raise StepFailed(f"{' '.join(GENERATE)} printed no valid CDI spec: {answer.err.strip()[-300:]}")
    return inspect_vendor(host, Vendor(GENERATED, spec))

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep bcd-holds.service and its program for as long as the host has a hold, and report if it failed in this boot."""

from __future__ import annotations

from typing import Any, NamedTuple

from ...engine.boot_program import BootProgram, plan_program, probe_program, remove_program
from ...engine.host import Host
from ...engine.outcome import Outcome, merge_outcomes
from ...engine.plan import History, Plan, PlanBuilder, Unit
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...engine.state_format import STATE
from ...engine.step import remove
from ...holds.assignment import UNIT as NAME
from ...holds.state import State
from ...installation import HOLDS_SERVICE
from ...nvidia import mps
from ...nvidia.cdi import boot_order
from ...nvidia.claims import ENV_FILES, KIND
from ..accepted_input import is_refused

PROGRAM = f"{STATE}/restore-holds.py"
FAILURE_MARKER = "/run/bcd-holds.failed"  # written by systemd, so that it also covers a time-out
USES_A_HOLD = f"{KIND}=|{ENV_FILES}/|bcd-alloc-"
FAILED_AT_BOOT = (
    f"{HOLDS_SERVICE} failed in this boot, so containers may have started without their hold's GPUs or limits. Read "
    f"journalctl -b -u {HOLDS_SERVICE}, fix the cause, then restart that service and the containers."
)


class ServiceState(NamedTuple):
    """The service's files, and whether it failed in this boot."""

    service: boot_order.OrderedService
    program: BootProgram
    has_failed: bool


def with_boot_service(holds: Outcome, observed: State | None, host: Host, records: StateFiles) -> Outcome:
    """Install or remove the service, and add that to the outcome of the holds, whose last state was `observed`."""
    if observed is None or not observed.root or is_refused(holds):
        return holds
    return merge_outcomes(holds, [holds, converge_boot_service(host, records, has_holds=bool(observed.held))])


def converge_boot_service(host: Host, records: StateFiles, *, has_holds: bool) -> Outcome:
    """Install, update or remove the service and its program."""
    unit = Unit(NAME, (), dict, _probe, _plan, _plan_removal, recorded=False)
    return converge(Goal(unit, {} if has_holds else None), host, records)


def _probe(host: Host, settings: Any, _history: History) -> ServiceState:
    service = boot_order.probe_ordered_service(host, HOLDS_SERVICE)
    has_failed = host.exists(FAILURE_MARKER)
    if settings is None or not service.has_systemd:
        return ServiceState(service, BootProgram(PROGRAM, host.exists(PROGRAM)), has_failed)
    return ServiceState(service, probe_program(host, PROGRAM, service.unit.file, _main_module, has_failed), has_failed)


def _main_module() -> str:
    from . import holds_boot

    return holds_boot.__name__


def _plan(_settings: Any, observed: ServiceState, _history: History) -> Plan:
    builder = PlanBuilder()
    if observed.has_failed:
        builder.condition("HoldsNotRestored", "BootServiceFailed", FAILED_AT_BOOT)
        builder.warn(FAILED_AT_BOOT)
    if not observed.service.has_systemd:
        builder.advise(f"systemd is not running, so {HOLDS_SERVICE} was not installed. Converge after every boot.")
    elif not observed.program.is_from_newer_release:
        plan_program(builder, observed.program)
        boot_order.plan_ordered_service(builder, observed.service, _render_service(observed.program), USES_A_HOLD)
    return builder.plan()


def _render_service(program: BootProgram) -> str:
    lines = (
        program.exec_start,
        f"ExecStartPost=-/bin/rm -f {FAILURE_MARKER}",
        f"ExecStopPost=-/bin/sh -c '[ $$SERVICE_RESULT != success ] && touch {FAILURE_MARKER}'",
    )
    after = (mps.SERVICE, boot_order.VENDOR_SERVICE, "nss-user-lookup.target")  # the env files' group may be in LDAP
    return boot_order.render_ordered_service("Slices, env files and CDI specs of the GPU holds", lines, after)


def _plan_removal(observed: ServiceState, _history: History) -> Plan:
    builder = PlanBuilder()
    boot_order.remove_ordered_service(builder, observed.service)
    remove_program(builder, observed.program)
    if observed.has_failed:
        builder.add(remove(FAILURE_MARKER, f"Remove {FAILURE_MARKER}"))
    return builder.plan()

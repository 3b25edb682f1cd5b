# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep bcd-holds.service and its program for as long as the host has a hold, and report if it failed in this boot.

The agent, the helper and the controller may have different releases and interpreters. So that they do not take turns,
a service is replaced only by a newer release, and keeps its interpreter while that exists.
"""

from __future__ import annotations

import os
import re
import sys
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.outcome import Outcome, combine_failures, worst_state
from ...engine.plan import History, Plan, PlanBuilder, Unit
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...engine.state_format import STATE
from ...engine.step import remove, write
from ...formats.version import release_in
from ...holds.assignment import UNIT as NAME
from ...holds.cdi_spec import ENV_FILES
from ...holds.state import State
from ...installation import HOLDS_SERVICE, VERSION
from ...nvidia import mps
from ...nvidia.cdi import boot_order
from ...nvidia.claims import KIND
from .accepted_input import is_refused

PROGRAM = f"{STATE}/restore-holds.py"
FAILURE_MARKER = "/run/bcd-holds.failed"  # written by systemd, so that it also covers a time-out
SYSTEM_PYTHON = "/usr/bin/python3"
INSTALLED = re.compile(r"^# Release (\S+)\nExecStart=(\S+)", re.MULTILINE)
USES_A_HOLD = f"{KIND}=|{ENV_FILES}/|bcd-alloc-"
FAILED_AT_BOOT = (
    f"{HOLDS_SERVICE} failed in this boot, so containers may have started without their hold's GPUs or limits. Read "
    f"journalctl -b -u {HOLDS_SERVICE}, fix the cause, then restart that service and the containers."
)


class ServiceState(NamedTuple):
    """The service's files. `new_program` is the text that the program needs, or "" if it can stay."""

    service: boot_order.OrderedService
    has_program: bool
    has_failed: bool
    python: str = ""
    new_program: str = ""
    is_from_newer_release: bool = False


def with_boot_service(holds: Outcome, observed: State | None, host: Host, records: StateFiles) -> Outcome:
    """Install or remove the service, and add that to the outcome of the holds, whose last state was `observed`."""
    if observed is None or not observed.root or is_refused(holds):
        return holds
    unit = Unit(NAME, (), dict, _probe, _plan, _plan_removal, recorded=False)
    service = converge(Goal(unit, {} if observed.held else None), host, records)
    failures = [outcome.failure for outcome in (holds, service) if outcome.failure]
    return holds._replace(
        changed=holds.changed or service.changed,
        state=worst_state((holds, service)),
        conditions=(*holds.conditions, *service.conditions),
        steps=(*holds.steps, *service.steps),
        notes=tuple(dict.fromkeys((*holds.notes, *service.notes))),
        warnings=(*holds.warnings, *service.warnings),
        diff=(*holds.diff, *service.diff),
        failure=combine_failures(failures) if service.failure else holds.failure,
    )


def _probe(host: Host, settings: Any, _history: History) -> ServiceState:
    service = boot_order.probe_ordered_service(host, HOLDS_SERVICE)
    observed = ServiceState(service, host.exists(PROGRAM), host.exists(FAILURE_MARKER))
    if settings is None or not service.has_systemd:
        return observed
    installed = INSTALLED.search(service.unit.file.text if service.unit.file else "")
    release, python = installed.groups() if installed else ("", "")
    if observed.has_program and (release_in(release) or ()) > (release_in(VERSION) or ()):
        return observed._replace(is_from_newer_release=True)
    if not (python and host.exists(python)):
        python = _choose_python(host)
    if release != VERSION or not observed.has_program or observed.has_failed:
        observed = observed._replace(new_program=_new_program(host))
    return observed._replace(python=python)


def _new_program(host: Host) -> str:
    from . import holds_boot
    from .standalone import render_script

    text = render_script(holds_boot.__name__)
    return "" if host.read(PROGRAM) == text else text


def _choose_python(host: Host) -> str:
    """Return this interpreter if it is not the system's, which may be too old, and only root can replace it."""
    python = path = os.path.realpath(sys.executable)
    if python == os.path.realpath(SYSTEM_PYTHON) or not re.fullmatch(r"[\w/.+-]+", python):
        return SYSTEM_PYTHON
    while path != "/":
        file = host.file(path)
        if file is None or file.uid != 0 or file.mode & 0o022:
            return SYSTEM_PYTHON
        path = os.path.dirname(path)
    return python


def _plan(_settings: Any, observed: ServiceState, _history: History) -> Plan:
    builder = PlanBuilder()
    if observed.has_failed:
        builder.condition("HoldsNotRestored", "BootServiceFailed", FAILED_AT_BOOT)
        builder.warn(FAILED_AT_BOOT)
    if not observed.service.has_systemd:
        builder.advise(f"systemd is not running, so {HOLDS_SERVICE} was not installed. Converge after every boot.")
    elif not observed.is_from_newer_release:
        if observed.new_program:
            builder.add(write(PROGRAM, observed.new_program, f"Write {PROGRAM}", mode=0o600))
        boot_order.plan_ordered_service(builder, observed.service, _render_service(observed.python), USES_A_HOLD)
    return builder.plan()


def _render_service(python: str) -> str:
    lines = (
        f"# Release {VERSION}",
        f"ExecStart={python} -IB {PROGRAM}",
        f"ExecStartPost=-/bin/rm -f {FAILURE_MARKER}",
        f"ExecStopPost=-/bin/sh -c '[ $$SERVICE_RESULT != success ] && touch {FAILURE_MARKER}'",
    )
    after = (mps.SERVICE, boot_order.VENDOR_SERVICE)
    return boot_order.render_ordered_service("Slices, env files and CDI specs of the GPU holds", lines, after)


def _plan_removal(observed: ServiceState, _history: History) -> Plan:
    builder = PlanBuilder()
    boot_order.remove_ordered_service(builder, observed.service)
    if observed.has_program:
        builder.add(remove(PROGRAM, f"Remove {PROGRAM}"))
    if observed.has_failed:
        builder.add(remove(FAILURE_MARKER, f"Remove {FAILURE_MARKER}"))
    return builder.plan()

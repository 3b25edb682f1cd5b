# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The service that ends a pause after a boot that no run follows. A host has it only while something is paused."""

from __future__ import annotations

from ...engine.boot_program import plan_program, probe_program
from ...engine.file_steps import HEADER, ensure_file
from ...engine.host import Host
from ...engine.plan import PlanBuilder
from ...engine.state_format import STATE
from ...engine.step import remove
from ...installation import RESUME_SERVICE
from ...system.maintenance import paused
from ...system.systemd.model import SYSTEMD_RUN_DIR, UnitFile
from ...system.systemd.probe import is_active, probe_unit_file
from ...system.systemd.steps import control, enable_managed

PROGRAM = f"{STATE}/resume-workloads.py"
UNIT = UnitFile(RESUME_SERVICE, "multi-user.target")
# The program itself waits for the end of the boot, so it delays nothing and closes no ordering cycle.
# With INVOCATION_ID, Podman would leave the monitors of its containers in this service.
TEXT = """\
{header}[Unit]
Description=Start the workloads that bcd has paused for maintenance
ConditionPathExists={record}

[Service]
{exec_start}
UnsetEnvironment=INVOCATION_ID
KillMode=process

[Install]
WantedBy={target}
"""


def install(host: Host, module: str) -> None:
    """Have the next boot run the module's `main`, without a daemon-reload. Raises StepFailed."""
    if not host.exists(SYSTEMD_RUN_DIR):
        return
    unit = probe_unit_file(host, UNIT.name, UNIT.wanted_by)
    program = probe_program(host, PROGRAM, unit.file, lambda: module, may_be_damaged=False)
    if program.is_from_newer_release:
        return
    builder = PlanBuilder()
    plan_program(builder, program)
    text = TEXT.format(header=HEADER, record=paused.PATH, exec_start=program.exec_start, target=unit.wanted_by)
    ensure_file(builder, unit.path, text, unit.file)
    if not unit.enabled:
        builder.add(enable_managed(unit))
    for step in builder.plan().steps:
        host.apply(step)


def uninstall(host: Host) -> None:
    """Remove the service. Raises StepFailed."""
    for path in (UNIT.link, UNIT.path, PROGRAM):
        if host.exists(path):
            host.apply(remove(path, f"Remove {path}"))


def interrupt(host: Host, pause: paused.Pause, verb: str) -> None:
    """Keep the service from working beside a run. After "restart", it waits for that run's end. Raises StepFailed."""
    if pause.boot_id != host.boot_id() and host.exists(UNIT.path) and is_active(host, UNIT.name):
        host.apply(control(verb, UNIT.name))

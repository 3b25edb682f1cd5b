# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep bcd-fabric-manager.service on a host whose driver can move away from the locked Fabric Manager.

Nothing requires the service, so its failure stops no other. Only the next boot needs it, so there is no daemon-reload.
"""

from __future__ import annotations

from typing import NamedTuple

from ...engine.boot_program import BootProgram, plan_program, probe_program, remove_program
from ...engine.file_steps import HEADER, ensure_absent, ensure_file
from ...engine.host import Host
from ...engine.plan import PlanBuilder
from ...engine.step import remove
from ...installation import FABRIC_REPAIR_SERVICE
from ...nvidia.boot_service import BEFORE, WANTED_BY
from ...nvidia.cdi.boot_order import USERS
from ...system.packages.locks import FABRIC_MANAGER_SERVICE
from ...system.systemd.model import UnitFile
from ...system.systemd.probe import probe_unit_file
from ...system.systemd.steps import enable_managed
from .packages import REPAIR_PROGRAM

UNIT_TEXT = """\
[Unit]
Description=Bring the locked Fabric Manager to the NVIDIA driver's version
Wants=network-online.target
After=network-online.target
Before={before}
OnFailure={timer}

[Service]
Type=oneshot
RemainAfterExit=yes
TimeoutStartSec=5min
TimeoutStopSec=5
{exec_start}

[Install]
WantedBy={wanted_by}
"""
TIMER = FABRIC_REPAIR_SERVICE.replace(".service", ".timer")
TIMER_TEXT = """\
[Unit]
Description=Retry the update of Fabric Manager until the mirror answers

[Timer]
OnUnitInactiveSec=1min
AccuracySec=1s
"""


class RepairService(NamedTuple):
    """The service's files, and whether the host needs them."""

    unit: UnitFile
    timer: UnitFile
    program: BootProgram
    is_needed: bool


def plan_repair_service(builder: PlanBuilder, service: RepairService | None) -> None:
    """Install or remove the service. None leaves it as it is."""
    if service is None:
        return
    unit = service.unit
    program = service.program
    with builder.group(unit.name):
        if not service.is_needed:
            if unit.enabled:
                builder.add(remove(unit.link, f"Disable {unit.name}"))
            ensure_absent(builder, unit.path, unit.file)
            ensure_absent(builder, service.timer.path, service.timer.file)
            remove_program(builder, program)
        elif not program.is_from_newer_release:
            before = " ".join(dict.fromkeys((FABRIC_MANAGER_SERVICE, *BEFORE, *USERS)))
            text = UNIT_TEXT.format(before=before, timer=TIMER, exec_start=program.exec_start, wanted_by=WANTED_BY)
            plan_program(builder, program)
            ensure_file(builder, service.timer.path, HEADER + TIMER_TEXT, service.timer.file)
            ensure_file(builder, unit.path, HEADER + text, unit.file)
            if not unit.enabled:
                builder.add(enable_managed(unit))


def probe_repair_service(host: Host, is_needed: bool, is_behind: bool = False) -> RepairService:
    """Read the service. The program is compared only while Fabric Manager `is_behind` the driver."""
    unit = probe_unit_file(host, FABRIC_REPAIR_SERVICE, WANTED_BY)
    if is_needed:
        program = probe_program(host, REPAIR_PROGRAM, unit.file, _main_module, is_behind)
    else:
        program = BootProgram(REPAIR_PROGRAM, host.exists(REPAIR_PROGRAM))
    return RepairService(unit, probe_unit_file(host, TIMER, WANTED_BY), program, is_needed)


def _main_module() -> str:
    from . import boot_repair

    return boot_repair.__name__

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The program of bcd-fabric-manager.service, which moves a Fabric Manager that bcd locked to the driver's version.

Fabric Manager and the runtimes wait for this program, so it must not wait for them. It takes no settings.
"""

from __future__ import annotations

import sys
from typing import Any

from ...engine import host as machine
from ...engine.host import Host
from ...engine.lock import host_lock
from ...engine.outcome import Outcome
from ...engine.plan import History, Plan, PlanBuilder, Unit
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...engine.unit_names import FABRIC_MANAGER
from ...errors import BcdError
from ...formats.command_output import on_one_line
from ...installation import FABRIC_REPAIR_SERVICE
from ...nvidia.driver import library_version, loaded_driver
from ...nvidia.fabric import read_board
from ...nvidia.packages.companions import FABRIC
from ...system.packages.locks import FABRIC_MANAGER_SERVICE as SERVICE
from ...system.packages.locks import packages_with_locks
from ...system.packages.model import Packages
from ...system.systemd.probe import probe_service
from ...system.systemd.steps import RELOAD, control, queue_start
from ...trust.config import require_managed_host
from .packages import PACKAGES, Requirement, is_locked, plan_packages

LOCK_SECONDS = 30.0  # the lock's holder may itself wait for a service that waits for this one


def main() -> int:
    """Repair under the host's lock, and return the exit status."""
    host = machine.open_machine()
    try:
        if unmet_requirement(host) is None:
            return 0
        with host_lock(host, FABRIC_REPAIR_SERVICE, LOCK_SECONDS):
            return repair_at_boot(host)
    except BcdError as error:
        sys.stderr.write(f"{error.message}\n")
        return 1


def unmet_requirement(host: Host) -> Requirement | None:
    """Return the Fabric Manager that the driver needs, if bcd's lock keeps another one, which is not running."""
    board = read_board(host)
    library = library_version(host)
    if library is None or not board.is_switched:
        return None
    loaded = loaded_driver(host)
    driver = loaded.version if loaded else library
    packages = packages_with_locks(host, PACKAGES, FABRIC_MANAGER)
    if FABRIC.matching(packages.installed, driver) or probe_service(host, SERVICE).runs:
        return None
    if not is_locked(packages, StateFiles(host).history(FABRIC_MANAGER)):
        return None
    return Requirement(driver, library, nvlink5=bool(board.managers), service_running=False, restart="")


def repair_at_boot(host: Host) -> int:
    """Change the packages for the start that systemd has queued. Return the exit status."""
    requirement = unmet_requirement(host)
    if requirement is None:
        return 0
    require_managed_host(host)
    was_enabled = probe_service(host, SERVICE).enabled == "enabled"
    outcome = _converge_packages(host, requirement)
    lines = [step.action for step in outcome.steps if step.done]
    lines += [on_one_line(problem.message) for problem in (*outcome.pending, outcome.failure) if problem]
    sys.stderr.writelines(f"{line}\n" for line in lines)
    if was_enabled and probe_service(host, SERVICE).enabled == "disabled":  # by the old package's script
        host.apply(control("enable", SERVICE))
    if outcome.changed:
        host.apply(RELOAD)
    if outcome.state != "converged":
        return 1
    if was_enabled:  # for a retry: at boot, this joins the start that is queued
        host.apply(queue_start(SERVICE))
    return 0


def _converge_packages(host: Host, requirement: Requirement) -> Outcome:
    """Keep the packages' scripts from systemd: a start would deadlock, and a stop would cancel the queued start."""

    def probe(host: Host, _settings: Any, _history: History) -> Packages:
        return packages_with_locks(host, PACKAGES, FABRIC_MANAGER)

    def plan(_settings: Any, packages: Packages, history: History) -> Plan:
        builder = PlanBuilder()
        plan_packages(builder, packages, history, requirement, lambda _change: False)
        return builder.plan()

    unit = Unit(FABRIC_MANAGER, (), dict, probe, plan, lambda *_: Plan(), recorded=False)
    environment = host.environment
    host.environment = {**environment, "SYSTEMD_OFFLINE": "1"}
    try:
        return converge(Goal(unit, {}), host, StateFiles(host))
    finally:
        host.environment = environment

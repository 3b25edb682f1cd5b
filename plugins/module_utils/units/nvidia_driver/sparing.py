# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Spare a working driver: install no packages under it that only a reboot can load."""

from __future__ import annotations

from ...engine.codes import WaitReason
from ...engine.outcome import Pending
from ...engine.plan import Hook, Plan
from ...engine.step import Step
from ...engine.unit_names import NVIDIA_DRIVER
from ...nvidia.clients import Role, is_among, programs_of
from ...tenants.model import Kind, Tenant, describe, is_desktop
from ...tenants.table import CLIENTS, is_drainable
from .reload import DriverUsage, blocking_tenants, blocking_users
from .settings import Settings
from .state import State
from .switch import NEW_KERNEL, REBOOTED
from .target import INSTALL_FOLLOW_UP

MONITORS = programs_of(*Role) | {"nvtop", "nvitop", "gpustat", "btop"}
ROLL_OUT = ", or set the driver in the inventory and run the playbook bettercompute.bcd.rollout"
OVERRIDE = "With spare_driver: false, it is installed at once, and new GPU programs fail until the reboot."


class SpareDriver(Hook):
    """Waits in place of such a plan. A host without a driver, or with one that is broken already, goes on."""

    def __init__(self, reason: WaitReason, advice: str = "") -> None:
        self._reason = reason
        self._advice = advice
        self._observed: State | None = None

    def after_probe(self, settings: Settings | None, observed: State) -> State:
        self._observed = observed
        return observed

    def revise_plan(self, plan: Plan) -> Plan:
        observed = self._observed
        if observed is None or not _driver_works(observed):
            return plan
        if not (any(map(_needs_reboot, plan.steps)) or _changes_packager_in_use(plan, observed)):
            return plan
        return self._spare(plan, observed.library, observed.usage or DriverUsage())

    def _spare(self, plan: Plan, version: str | None, usage: DriverUsage) -> Plan:
        return self._wait(plan, version, usage, "; ".join(blocking_users(usage)), self._advice)

    def _wait(self, plan: Plan, version: str | None, usage: DriverUsage, users: str, advice: str) -> Plan:
        message = f"{NVIDIA_DRIVER}: Driver {version} stays, because a change would break it until a reboot."
        if self._observed and self._observed.other_packager:
            kept = self._observed.other_packager
            message = f"{NVIDIA_DRIVER}: Driver {version} keeps {kept}, because a change would replace files in use."
        if users:
            message += f"\nBlocked by: {users}."
        wait = Pending(self._reason, f"{message}\n{advice}", drainable=is_drainable((), usage.tenants))
        return plan._replace(steps=(), pending=(*plan.pending, wait.in_parts()))


class SpareWorkloads(SpareDriver):
    """Waits only while a job, server, container or pod uses the driver. A display or a monitor would never end."""

    def __init__(self) -> None:
        super().__init__("Busy")

    def _spare(self, plan: Plan, version: str | None, usage: DriverUsage) -> Plan:
        workloads = [tenant for tenant in blocking_tenants(usage) if _is_workload(tenant)]
        if not workloads:
            return plan
        rollout = ROLL_OUT if is_drainable((), usage.tenants) else ""
        advice = f"Run again once that work has ended{rollout}. {OVERRIDE}"
        return self._wait(plan, version, usage, describe(workloads), advice)


def _is_workload(tenant: Tenant) -> bool:
    if tenant.kind is Kind.SERVICE or is_among(tenant.program, MONITORS):
        return False
    return not (tenant.kind in CLIENTS and is_desktop(tenant.program))


def _driver_works(observed: State) -> bool:
    return observed.loaded is not None and observed.loaded.version == observed.library


def _changes_packager_in_use(plan: Plan, observed: State) -> bool:
    """Return whether the plan replaces the packages of a busy driver, even if its version stays."""
    installs = any(INSTALL_FOLLOW_UP in step.schedules for step in plan.steps)
    return bool(observed.other_packager and installs and observed.usage and blocking_tenants(observed.usage))


def _needs_reboot(step: Step) -> bool:
    """Return whether the step installs a driver that only a reboot can load."""
    return any(effect.value in (REBOOTED, NEW_KERNEL) for effect in step.effects)

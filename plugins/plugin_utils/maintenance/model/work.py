# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The work that a run has decided to do on one host."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from enum import Flag, auto
from typing import Any, NamedTuple

from ....module_utils.converge.summary import steps_left
from ....module_utils.engine.results import SectionResult, UnitResult
from ....module_utils.engine.unit_names import GPU_SHARING, K8S_JOIN, restorable
from ....module_utils.system.maintenance.patch_record import Attempt, PatchRecord
from ....module_utils.system.maintenance.state import PATCH, REBOOT
from ....module_utils.system.maintenance.updates import BuildOrder, Scope, Updates
from ....module_utils.tenants.model import Kind, Tenant, overlaps_any
from ....module_utils.tenants.table import CLIENTS, POSSIBLE_WORK, Action, blockers
from ....module_utils.tenants.waivers import Waivers
from .blocker import Blocker
from .pause_plan import PausePlan

# A drain ends Slurm's claim, holds are judged for the whole host, and the units handle NVIDIA's services.
RUNNING_KINDS = (POSSIBLE_WORK | CLIENTS) - {Kind.SLURM_JOB}
NO_UPDATE = Scope(updates_system=False, follows_driver=False)


class WorkKind(Flag):
    """The kinds of work, by which the rules are selected. A host's work may be of several."""

    CHANGE = auto()  # of its configuration
    PLANNED_CHANGE = auto()  # the host has planned a section
    DRAINED_CHANGE = auto()  # the change needs a drain
    DRIVER_RESTART = auto()  # the change reloads the driver, or reboots
    ROLLBACK = auto()
    REBOOT = auto()  # for its own sake; a change reboots as DRIVER_RESTART, and a reset as RESET_BY_REBOOT
    REQUESTED_REBOOT = auto()  # not only for a waiting unit
    PATCH = auto()  # before the reboot
    RESET = auto()
    RESET_BY_REBOOT = auto()


class Needs(NamedTuple):
    """What a change needs beyond a drained host."""

    waiting: frozenset[str] = frozenset()  # the units that wait for tenants
    actions: tuple[tuple[Action, list[str] | None], ...] = ()  # each with its GPUs, or None for all
    takes_devices: bool = False  # a hold may lose its devices for good
    to_recreate: Mapping[str, str] = {}  # the containers that would not get their GPUs afterwards, with the unit
    reboots: frozenset[str] = frozenset()  # the units that are known to need a reboot
    not_ready: frozenset[str] = frozenset()  # the units that cannot be planned yet

    def takes_from(self, hold: Tenant) -> bool:
        """Return whether the hold would lose a device for good. Only some units say which GPUs they wait for."""
        if not self.takes_devices:
            return False
        if self.waiting & {GPU_SHARING, K8S_JOIN}:
            return True
        taken = [gpus for action, gpus in self.actions if action in (Action.REPARTITION, Action.MOVE_TO_VFIO)]
        return not taken or any(gpus is None or hold.has_any(gpus) for gpus in taken)

    def containers_broken_by(self, unit: str) -> set[str]:
        """Return the running containers whose request for GPUs the unit's change would break."""
        return {container for container, cause in self.to_recreate.items() if cause == unit}

    def moves_to_vfio(self, tenant: Tenant) -> bool:
        """Return whether every GPU of the tenant is known to move to vfio-pci."""
        moving = [gpu for action, gpus in self.actions if action is Action.MOVE_TO_VFIO for gpu in gpus or ()]
        devices = tenant.devices or ()
        return bool(devices) and all(overlaps_any(device, moving) for device in devices)

    def programs_in_the_way(self, tenants: Iterable[Tenant], waivers: Waivers) -> list[Tenant]:
        """Return the programs that would keep a unit from its GPUs."""
        running = [tenant for tenant in tenants if tenant.kind in RUNNING_KINDS]
        return [tenant for action, gpus in self.actions for tenant in blockers(running, action, gpus, waivers)]


class Packages(NamedTuple):
    """The host's answer to whether its sources have the packages of a change."""

    problem: str = ""
    driver_version: str = ""  # if it is known yet
    needs_new_kernel: bool = False  # for that driver
    static_cdi_specs: Sequence[str] = ()  # those that nothing regenerates for a new driver
    manages_cdi_spec: bool = False
    builds_early: bool = False  # the driver's module
    early_build: BuildOrder | None = None  # after the download


class Change(NamedTuple):
    """What the plan of a section means for a host."""

    plan: SectionResult = SectionResult()
    units: Sequence[UnitResult] = ()  # the plans of those that the rollout applies
    applied: Mapping[str, Any] = {}  # the last applied settings, if the plan refuses a unit
    needs: Needs = Needs()
    packages: Packages = Packages()
    changes_driver: bool = False
    takes_gpus: bool = False  # the change itself is disruptive; an unavailable host is drained for any change
    may_release: bool = True  # until it is changed, the host may return to service unverified

    @property
    def changing(self) -> list[str]:
        """The units with work to do."""
        return [unit["unit"] for unit in self.units if steps_left(unit) or unit["pending"] or unit["removal"]]

    def left_out(self, applied: Iterable[str]) -> list[str]:
        """Return the applied units that the rollout does not apply, and may have to restore."""
        return restorable(set(applied) - {unit["unit"] for unit in self.units})


class Request(NamedTuple):
    """A reboot that the operator asks for, and the patch before it."""

    name: str = ""
    if_needed: bool = False
    tasks: str = ""
    playbook: str = REBOOT
    # Only patch has these two.
    scope: Scope = NO_UPDATE
    cutoff: int = 0

    @property
    def is_given(self) -> bool:
        """Whether the run takes more than the hosts with a waiting unit."""
        return self.playbook == PATCH or self.if_needed or bool(self.name)

    @property
    def has_patch(self) -> bool:
        return bool(self.tasks) or self.has_update

    @property
    def has_update(self) -> bool:
        """Whether bcd itself installs packages, and not only the site's tasks."""
        return self.scope.updates_system or self.scope.follows_driver

    def written_into(self, attempt: Attempt) -> Attempt:
        """Return the attempt with this request."""
        return attempt._replace(
            request=self.name,
            tasks=self.tasks,
            updates_system=self.scope.updates_system,
            updates_driver=self.scope.follows_driver,
            is_of_patch_playbook=self.playbook == PATCH,
        )


class Reading(NamedTuple):
    """A host's pending updates, or why it has refused them. It has neither if it was not asked."""

    updates: Updates | None = None
    refusal: Blocker | None = None


NO_READING = Reading()


class Reboot(NamedTuple):
    """Why a host is rebooted."""

    request: Request = Request()
    request_reason: str = ""  # why the request, or an unfinished one, takes this host
    units: Mapping[str, str] = {}  # the reasons of those that wait for it
    open_record: PatchRecord | None = None  # of a request that an earlier run began and did not verify
    repeats_patch: bool = False  # that request's, once the host has passed its verification
    error: str = ""  # why it is unknown whether the host needs one
    reading: Reading = NO_READING


class Reset(NamedTuple):
    """The GPUs to reset."""

    gpus: Sequence[str] = ()  # PCI addresses
    error: str = ""  # why they are unknown
    is_begun: bool = False  # by an earlier run


class UnfinishedWork(NamedTuple):
    """What this run has to do about the runs before it."""

    needs_release: bool = False  # it may lift their cordon or drain without a verification
    needs_verification: bool = False
    needs_rollback: bool = False
    needs_other_run: bool = False  # it cannot continue their work
    owns_drain: bool = False  # it may end the drain that one of them has kept


class Work(NamedTuple):
    """All that a run would do on a host. Of `change`, `reboot` and `reset`, only that of its kind is filled in."""

    kinds: WorkKind
    is_due: bool
    unfinished_work: UnfinishedWork
    pause: PausePlan
    drain_settings: Sequence[str] = ()  # NAME=VALUE by which a later run continues a kept drain, the decisive one first
    change: Change = Change()
    reboot: Reboot = Reboot()
    reset: Reset = Reset()

    @property
    def needs_drain(self) -> bool:
        return WorkKind.DRAINED_CHANGE in self.kinds or WorkKind.CHANGE not in self.kinds

    def with_packages(self, packages: Packages) -> Work:
        return self._replace(change=self.change._replace(packages=packages))

    def with_drain(self) -> Work:
        """Return the work of a change that has turned out to be disruptive."""
        return self._replace(kinds=self.kinds | WorkKind.DRAINED_CHANGE, change=self.change._replace(takes_gpus=True))

    def as_rollback(self) -> Work:
        return self._replace(kinds=WorkKind.ROLLBACK, is_due=True)

    def with_reboot(self) -> Work:
        """Return the work of a reset that has not helped. The reboot spares no workload."""
        return self._replace(kinds=self.kinds | WorkKind.RESET_BY_REBOOT, pause=self.pause._replace(spared=()))

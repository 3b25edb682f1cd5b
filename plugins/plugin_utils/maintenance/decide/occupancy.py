# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Who uses a host, and who will still use it after the drain and the pause."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import cached_property

from ....module_utils.engine.unit_names import MIG_LAYOUT
from ....module_utils.formats.text import join_first
from ....module_utils.nvidia import mps
from ....module_utils.nvidia.clients import Role, is_among, programs_of
from ....module_utils.nvidia.smi.client import SMI
from ....module_utils.system.maintenance.paused import SERVICE, Guest
from ....module_utils.tenants.model import NO_JOB, Kind, Tenant
from ....module_utils.tenants.reboot import Ended, find_ended
from ....module_utils.tenants.table import Action, blockers
from ....module_utils.tenants.waivers import Waivers, requested_waivers
from ...roles.maintenance_settings import DrainOptions
from ..model.facts import Facts
from ..model.names import MAX_WORKLOADS
from ..model.options import Options
from ..model.pause_plan import PausePlan

IDLE_KINDS = (Kind.GPU_CONTAINER, Kind.CLIENT, Kind.SERVICE)


@dataclass(frozen=True)
class Occupancy:
    """A host's tenants, under a run's options and its pause."""

    facts: Facts
    options: Options
    pause: PausePlan

    @property
    def tenants(self) -> tuple[Tenant, ...]:
        return self.facts.users.tenants

    @property
    def remaining(self) -> tuple[Tenant, ...]:
        """The tenants that the pause leaves."""
        return self.pause.remaining(self.tenants)

    @property
    def plain_holds(self) -> list[Tenant]:
        return [tenant for tenant in self.tenants if tenant.kind is Kind.HOLD and not tenant.unreadable]

    @property
    def waivers(self) -> Waivers:
        """The tenants that the operator has chosen not to wait for."""
        return requested_waivers(
            ignore_processes=self.options.workloads.ignore_processes,
            ignore_containers=self.options.workloads.ignore_containers,
            ignore_slurm=not self.options.drain.slurm,
        )

    @property
    def cordon_waiver(self) -> Waivers:
        """The waiver for the holds of a Node that the run cordons."""
        if self.options.drain.cordons and self.facts.node:
            return Waivers.CORDON
        return Waivers.NONE

    @cached_property
    def awaits_slurm_jobs(self) -> bool:
        """Whether the drain waits for Slurm jobs, which may own any program."""
        return self.options.drain.slurm and any(map(_is_slurm_job, self.tenants))

    def is_permanent(self, tenant: Tenant) -> bool:
        """Return whether the tenant comes back when it ends, as does a container that a service runs."""
        client = self.pause.client_of(tenant)
        return tenant.is_permanent or bool(client and client.kind == SERVICE and client.containers)

    def may_be_moved(self, tenant: Tenant) -> bool:
        """Return whether this is a guest that the site's drain tasks, or an eviction, may move."""
        drain = self.options.drain
        return tenant.kind is Kind.GUEST and bool(drain.drain_tasks or (tenant.pod and drain.evicts))

    def outlasting(self, tenants: Iterable[Tenant]) -> list[Tenant]:
        """Return the tenants that are known to outlast the drain. The site's drain tasks may remove any."""
        return [] if self.options.drain.drain_tasks else self.outlasting_schedulers(tenants)

    def outlasting_schedulers(self, tenants: Iterable[Tenant]) -> list[Tenant]:
        """Return the tenants that neither a scheduler nor the pause removes: servers, DaemonSets and idle programs."""
        jobs = self._awaited_jobs()
        busy = [device for job in jobs for device in job.devices or ()]
        pids = {job.pid for job in jobs if job.pid}

        lasting = []
        for tenant in self.pause.remaining(tenants):
            if tenant.unreadable or tenant.pid in pids or tenant.program == SMI:
                continue
            may_belong_to_job = tenant.pod or self.awaits_slurm_jobs or tenant.has_any(busy)
            if self.is_permanent(tenant) or (tenant.kind in IDLE_KINDS and not may_belong_to_job):
                lasting.append(tenant)
        return lasting

    def driver_users(self) -> list[Tenant]:
        """Return the tenants that will keep the driver from being unloaded."""
        return self.outlasting(using_driver(self.tenants))

    def why_driver_reboots(self) -> str:
        """Return why a new driver is known to need a reboot, or ""."""
        nvidia = self.facts.nvidia
        if not nvidia.driver.loaded:
            return ""
        if nvidia.tuning_files:
            return f"{nvidia.tuning_files[0]} tunes the GPUs at boot"
        if nvidia.mig_returns and not self.options.section.applies(MIG_LAYOUT):
            return "only a boot recreates the MIG devices"
        names = sorted({user.program or user.name for user in self.driver_users()})  # no PIDs, so that hosts share it
        return f"the driver stays in use by {join_first(names, MAX_WORKLOADS)}" if names else ""

    @cached_property
    def ended(self) -> Ended:
        """What a reboot would end after the pause, for which the site may have named even a job."""
        return find_ended(
            self.facts.users.work,
            self.facts.users.guests,
            self.tenants,
            restarted=self.pause.pausing,
            declarations=self.options.declarations,
            ignore_lost=self.options.verification.ignore_lost,
            waivers=self.waivers,
        )

    def jobs(self) -> dict[str, set[int]]:
        """Return the PIDs of each job and guest that no reboot may end."""
        if not self.options.workloads.protects_declared_jobs:
            return {}
        jobs = {f"virtual machine {guest.name}": {guest.pid} for guest in self.ended.guests}
        for program in self.ended.jobs:
            jobs.setdefault(program.job, set()).update(program.pids)
        return jobs

    @property
    def server_guests(self) -> list[Guest]:
        return [guest for guest in self.facts.users.guests if guest not in self.ended.guests]

    def _awaited_jobs(self) -> list[Tenant]:
        """Return the local jobs that may end during a drain."""
        # With a longer timeout, the operator waits even for the jobs of a service, such as a CI runner.
        awaits_services = self.options.drain.drain_timeout > DrainOptions.drain_timeout
        return [job for job in local_jobs(self.remaining) if awaits_services or not self.is_permanent(job)]


def is_stopped_by_units(tenant: Tenant) -> bool:
    """Return whether this is one of NVIDIA's daemons, which a reset or a reload stops itself where it has to."""
    return tenant.service == mps.SERVICE or is_among(tenant.program, programs_of(Role.DAEMON, Role.FABRIC))


def using_driver(tenants: Iterable[Tenant]) -> Sequence[Tenant]:
    """Return the tenants that keep the driver from being unloaded now."""
    return blockers([tenant for tenant in tenants if not is_stopped_by_units(tenant)], Action.UNLOAD_DRIVER)


def local_jobs(tenants: Iterable[Tenant]) -> tuple[Tenant, ...]:
    """Return the processes outside pods that compute or render."""
    return tuple(tenant for tenant in tenants if (tenant.kind is Kind.PROCESS or tenant.renders) and not tenant.pod)


def _is_slurm_job(tenant: Tenant) -> bool:
    return tenant.kind is Kind.SLURM_JOB and tenant.name != NO_JOB

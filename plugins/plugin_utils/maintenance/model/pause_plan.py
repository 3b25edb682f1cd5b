# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which of a host's GPU clients a run pauses. A client is a service, a container, a DaemonSet's pod or a kept hold."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from ....module_utils.system.maintenance.paused import Client
from ....module_utils.system.maintenance.paused import Work as UserWork
from ....module_utils.tenants.model import Tenant
from ....module_utils.tenants.reboot import includes
from ...roles.maintenance_settings import WorkloadOptions
from .facts import Facts


class PausePlan(NamedTuple):
    """The host's clients, whose `pauses` is this run's decision, and the names by which the host is told of it."""

    clients: tuple[Client, ...] = ()
    services: tuple[str, ...] = ()
    containers: tuple[str, ...] = ()
    spared: tuple[str, ...] = ()  # the workloads that are not in the way of a reset
    covers_workloads: bool = False  # restart_workloads

    @classmethod
    def from_options(cls, workloads: WorkloadOptions, clients: tuple[Client, ...] = ()) -> PausePlan:
        """Return the plan of the site's options alone, with the clients of a probe that had those options."""
        return cls(
            clients, workloads.pause_services, workloads.pause_containers, covers_workloads=workloads.restart_workloads
        )

    @property
    def pausing(self) -> list[Client]:
        return [client for client in self.clients if client.pauses]

    @property
    def has_workloads(self) -> bool:
        """Whether more than the known monitors may be paused."""
        return bool(self.covers_workloads or self.services or self.containers)

    def with_clients(self, clients: Iterable[Client]) -> PausePlan:
        return self._replace(clients=tuple(clients))

    def client_of(self, tenant: Tenant) -> Client | None:
        """Return the client that the tenant is a part of."""
        return next((client for client in self.clients if includes(client, tenant)), None)

    def remaining(self, tenants: Iterable[Tenant]) -> tuple[Tenant, ...]:
        """Return the tenants that are left once the clients are paused."""
        pausing = self.pausing
        return tuple(tenant for tenant in tenants if not any(includes(client, tenant) for client in pausing))


def all_jobs(facts: Facts) -> list[UserWork]:
    """Return the programs that a restart would lose, with one item for any that the probe could not read."""
    if error := facts.error("work"):
        pids = [pid for client in facts.users.clients for pid in client.pids]
        return [UserWork("any program of a user", pids, why=f"which cannot be listed: {error}")]
    return list(facts.users.work)


def jobs_ended_by_pause(facts: Facts, clients: Iterable[Client]) -> list[UserWork]:
    """Return the programs in the clients that pause, as a named one does even under a job."""
    pids = {pid for client in clients if client.pauses for pid in client.pids}
    return [job for job in all_jobs(facts) if not (job.outlasts_pause or pids.isdisjoint(job.pids))]

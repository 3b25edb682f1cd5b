# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a reboot would end. `reboot_now` on the host and the playbooks on the controller both ask this function."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from ..system.maintenance.abilities import GUESTS, MOUNTS
from ..system.maintenance.declarations import Declarations
from ..system.maintenance.paused import HOLD, MOUNT, POD, SERVER, Client, Guest, Work
from .model import Kind, Tenant
from .table import Action, Verdict, with_verdict
from .waivers import Waivers


class Ended(NamedTuple):
    """All that keeps a host from a reboot."""

    jobs: Sequence[Work]
    guests: Sequence[Guest]  # that are jobs
    stranded_guests: Sequence[Guest]  # servers that nothing starts again
    mounts: Sequence[Work]
    gpu_users: Sequence[Tenant]


def find_ended(
    work: Iterable[Work],
    guests: Iterable[Guest],
    tenants: Iterable[Tenant],
    *,
    restarted: Collection[Client],
    declarations: Declarations,
    ignore_lost: Collection[str] = (),
    waivers: Waivers = Waivers.NONE,
) -> Ended:
    """Return what a reboot would end. The `restarted` clients come back, by the boot or at the end of a pause."""
    returning = {pid for client in restarted for pid in client.pids}
    programs = list(work)
    is_server = {guest: declarations.of_guest(guest.name) == SERVER for guest in guests}
    servers = [guest for guest in is_server if is_server[guest]]
    users = [tenant for tenant in tenants if not any(includes(client, tenant) for client in restarted)]
    return Ended(
        jobs=[program for program in programs if program.job and returning.isdisjoint(program.pids)],
        guests=[guest for guest in is_server if not is_server[guest]],
        stranded_guests=[guest for guest in servers if guest.lacks_autostart and GUESTS not in ignore_lost],
        mounts=[it for it in programs if it.name.startswith(f"{MOUNT} /") and MOUNTS not in ignore_lost],
        gpu_users=with_verdict(users, Action.ROLLOUT, Verdict.DRAIN, waivers=waivers | Waivers.LISTING),
    )


def includes(client: Client, tenant: Tenant) -> bool:
    """Return whether the tenant is a part of the client."""
    if tenant.kind is Kind.HOLD:
        return client.kind == HOLD and client.name == tenant.name and not tenant.unreadable
    if tenant.pid:
        return tenant.pid in client.pids
    if tenant.pod:
        return client.kind == POD and client.id == tenant.pod
    return tenant.kind in (Kind.CONTAINER, Kind.GPU_CONTAINER) and tenant.name[:12] in client.containers

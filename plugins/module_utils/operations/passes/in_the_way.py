# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Add to a pass's waits who is in their way. A host that waits for nothing is not probed."""

from __future__ import annotations

from collections.abc import Sequence

from ...converge.options import SectionOptions
from ...engine.host import Host
from ...engine.outcome import Outcome, Pending
from ...engine.predicted_host import PredictedHost
from ...engine.unit_names import GPU_UNITS, NVIDIA_DRIVER, VFIO
from ...formats.text import join_first

MAX_NAMES = 20


def with_work_in_the_way(outcomes: Sequence[Outcome], host: Host, options: SectionOptions) -> tuple[Outcome, ...]:
    """Mark the reboots that would end running work, and the waits that a Kubernetes release will end."""
    work: tuple[str, ...] = ()
    if options.finds_work and any(wait.reboot_can_help for outcome in outcomes for wait in outcome.pending):
        work = _read_running_work(host, options)

    def mark(unit: str, wait: Pending) -> Pending:
        if work and wait.reboot_can_help:
            return wait._replace(in_use=True, running_work=work)
        is_for_gpus = wait.reason == "Busy" and unit in (VFIO, NVIDIA_DRIVER, *GPU_UNITS)
        if is_for_gpus and not (wait.by_hold or wait.by_site or host.predicted):
            return wait._replace(by_release=_awaits_release(host, wait.gpus or None))
        return wait

    return tuple(it._replace(pending=tuple(mark(it.unit, wait) for wait in it.pending)) for it in outcomes)


def _read_running_work(host: Host, options: SectionOptions) -> tuple[str, ...]:
    from ...system.maintenance.declarations import Declarations  # not for a converged pass
    from ..clients.running import find_running_work

    present = host.without_steps() if isinstance(host, PredictedHost) else host
    declarations = Declarations(options.servers or (), options.jobs or ())
    names = find_running_work(present, declarations, options.ignore_lost or ())
    return tuple(join_first(names, MAX_NAMES, "\n", rest="\n{} more").splitlines())


def _awaits_release(host: Host, gpus: Sequence[str] | None) -> bool:
    """Return whether only Kubernetes releases and their pods have these GPUs, or without `gpus` any GPU."""
    from ...tenants.account import read_tenants  # not for a converged pass
    from ...tenants.model import Kind
    from ...tenants.table import Action, blockers

    releases = read_tenants(host, kinds=[Kind.RELEASE])
    released = [device for release in releases for device in release.devices or ()]
    if not released:
        return False
    users = blockers(read_tenants(host, Action.REPARTITION), Action.REPARTITION, gpus)
    others = [user for user in users if user.kind is not Kind.RELEASE]
    if others == list(users) or any(user.unreadable for user in users):
        return False
    return all((user.kind is Kind.POD or user.pod) and user.has_any(released) for user in others)

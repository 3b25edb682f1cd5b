# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Count each GPU's repairs, and give up on one that needs them again and again."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from ..engine.host import Host
from ..errors import BcdError
from ..formats.pci_address import normalize_pci_address
from .record import HISTORY, Finding
from .verdicts import FABRIC_UNHEALTHY, LINKS_DOWN, REBOOT, RESET, WORN
from .xids import OF_LINKS, RECOVERY_CHANGED

Repairs = Mapping[str, Sequence[int]]  # Unix times, by the GPU's UUID

TOLERATED = 2
DAYS = 7
# The driver asks each GPU of a host for the reboot that one of them needs.
NOT_OWN = frozenset((FABRIC_UNHEALTHY, LINKS_DOWN, "recovery-reboot", *(f"xid-{number}" for number in OF_LINKS)))


def own_faults(findings: Iterable[Finding], gpus: Collection[str]) -> list[Finding]:
    """Return the findings that call for a repair of the GPU itself. What all of several GPUs have is the host's."""
    due = [it for it in findings if it.verdict in (RESET, REBOOT) and it.uuid and not it.cleared]
    own = [it for it in due if it.code not in NOT_OWN and (it.code, it.verdict) != (RECOVERY_CHANGED, REBOOT)]
    if len(gpus) < 2:
        return own
    return [it for it in own if {other.pci for other in own if other.code == it.code} != set(gpus)]


def with_repair(repairs: Repairs, faults: Iterable[Finding], time: int) -> Repairs:
    """Return the repairs with one more for each GPU that had one of these faults."""
    return {**repairs, **{fault.uuid: [*repairs.get(fault.uuid, ()), time] for fault in faults}}


def recent_repairs(repairs: Repairs, now: int) -> Repairs:
    """Return the repairs that still count."""
    recent = {uuid: [time for time in times if now - time < DAYS * 86400] for uuid, times in repairs.items()}
    return {uuid: times for uuid, times in recent.items() if times}


def find_worn(host: Host, new_faults: Iterable[Finding], repairs: Repairs) -> Iterator[Finding]:
    """Yield a finding for each GPU whose new fault would need one repair too many."""
    for fault in {it.uuid: it for it in new_faults if len(repairs.get(it.uuid, ())) >= TOLERATED}.values():
        if not _is_being_repaired(host, fault):
            message = f"It has {fault.code}, after {len(repairs[fault.uuid])} repairs within {DAYS} days."
            yield Finding(WORN, fault.pci, fault.uuid, message, HISTORY, fault.boot_id)


def _is_being_repaired(host: Host, fault: Finding) -> bool:
    """A fault that outlasts a run's reset and reboot is still that run's, which gives the GPU up by itself."""
    from ..system.maintenance.unverified import read_unverified

    with suppress(BcdError):
        if work := read_unverified(host):
            return work["boot_id"] != fault.boot_id or fault.pci in map(normalize_pci_address, work["subjects"])
    return False

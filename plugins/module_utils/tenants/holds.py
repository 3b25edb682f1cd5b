# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The holds and pending releases as tenants."""

from __future__ import annotations

from collections.abc import Iterator

from ..engine.lease import read_lease
from ..nvidia.claims import Hold, read_holds, read_pending_releases
from ..system.maintenance.paused import HOLD, read_pause
from .model import Kind, Tenant
from .survey import Survey
from .table import RULES


def holds(survey: Survey) -> Iterator[Tenant]:
    """Yield the live holds."""
    for hold in read_holds(survey.host):
        yield _tenant(survey, hold, Kind.KUBERNETES_HOLD if hold.is_for_pods and not hold.error else Kind.HOLD)


def releases(survey: Survey) -> Iterator[Tenant]:
    """Yield the releases that wait for pods."""
    for hold in read_pending_releases(survey.host):
        yield _tenant(survey, hold, Kind.RELEASE)


def _tenant(survey: Survey, hold: Hold, kind: Kind) -> Tenant:
    if hold.error:
        return Tenant(kind, hold.allocation, None, hold.error.removesuffix("."), unreadable=True)
    description = f"allocation {hold.allocation} holds {', '.join(hold.devices)}"
    is_paused = (
        survey.action is not None and kind in RULES[survey.action].unless_paused and _is_paused(survey, hold, kind)
    )
    return Tenant(kind, hold.allocation, tuple(map(survey.place, hold.devices)), description, is_paused=is_paused)


def _is_paused(survey: Survey, hold: Hold, kind: Kind) -> bool:
    """A user that still runs is a tenant of its own. The pause of a run that has ended waives nothing."""
    if kind is not Kind.HOLD:
        return survey.is_cordoned
    paused = [entry.name for entry in read_pause(survey.host).of_kind(HOLD)]
    return hold.allocation in paused and read_lease(survey.host) is not None

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Say why a host's tenants keep it from a rollout or a reboot."""

from __future__ import annotations

from collections.abc import Iterable

from ...module_utils.tenants.model import HOLDS, UNKNOWN, Tenant, describe
from ...module_utils.tenants.waivers import Waivers
from ..sentences import sentences
from .facts import Facts

MAX_NAMES = 10


def cordon_waiver(facts: Facts, cordons: bool) -> Waivers:
    """Return the waiver for a playbook that cordons Nodes, if the host has one."""
    if cordons and facts.node:
        return Waivers.CORDON
    return Waivers.NONE


def owner_reason(owners: Iterable[Tenant], override: str = "") -> str:
    """Return why holds or virtual machines keep the host up, or "". `override` is the way to go ahead regardless."""
    owners = tuple(owners)
    holds = sorted({owner.name for owner in owners if owner.kind in HOLDS and owner.name != UNKNOWN})
    others = describe(owner for owner in owners if owner.kind not in HOLDS or owner.name == UNKNOWN)
    more = f" and {len(holds) - MAX_NAMES} more" if len(holds) > MAX_NAMES else ""
    reason = sentences(
        f"Allocations hold the host's devices: {', '.join(holds[:MAX_NAMES])}{more}" if holds else "",
        f"The host is in use: {others}" if others else "",
    )
    advice = "Free its GPUs" if others else "Release them"
    return reason and f"{reason} {advice}, {f'or {override}' if override else 'then run the playbook again'}."

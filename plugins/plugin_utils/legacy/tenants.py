# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read a host's tenants from its facts, and say why they keep it from a rollout or a reboot."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from ...module_utils.formats.text import join_first
from ...module_utils.tenants.model import HOLDS, UNKNOWN, Kind, Tenant, describe, from_facts, unreadable
from ...module_utils.tenants.processes import LISTING, MPS_PROGRAM
from ...module_utils.tenants.waivers import Waivers
from ..sentences import sentences

MAX_NAMES = 10


def read_error(facts: Mapping[str, Any], name: str) -> str:
    """Return why a fact is unreadable, or ""."""
    lines = map(str, facts.get("unreadable") or [])
    return sentences(*(line.removeprefix(f"{name}: ") for line in lines if line.startswith(f"{name}: ")))


def tenants_of(facts: Mapping[str, Any]) -> tuple[Tenant, ...]:
    """Return the host's tenants. If the account as a whole is unreadable, it may have any."""
    if "tenants" not in facts:
        return tuple(_from_other_facts(facts))
    if facts["tenants"] is None:
        return tuple(unreadable(kind, "the host's tenants", read_error(facts, "tenants")) for kind in Kind)
    return tuple(map(from_facts, facts["tenants"]))


def _from_other_facts(facts: Mapping[str, Any]) -> Iterator[Tenant]:
    """The filters also take facts that were gathered without `availability`, or by an earlier release."""
    if facts.get("holds") is None and (error := read_error(facts, "holds")):
        yield unreadable(Kind.HOLD, "the holds", error)
    for hold in facts.get("holds") or ():
        yield Tenant(Kind.HOLD, str(hold.get("allocation_id")), None, "")
    gpus = facts.get("gpus")
    for process in (process for gpu in gpus or () for process in gpu.get("processes") or ()):
        name = f"{process['pid']} ({process['name']})"
        if MPS_PROGRAM not in name:
            yield Tenant(Kind.PROCESS, name, None, f"process {name} is running")
    is_loaded = (facts.get("driver") or {}).get("loaded")
    if is_loaded and (gpus is None or any(gpu.get("processes") is None for gpu in gpus)):
        yield unreadable(Kind.UNLISTED, LISTING, "nvidia-smi failed")


def cordon_waiver(facts: Mapping[str, Any], cordons: bool) -> Waivers:
    """Return the waiver for a playbook that cordons Nodes, if the host has one."""
    if cordons and facts.get("node"):
        return Waivers.CORDON
    return Waivers.NONE


def owner_reason(owners: Iterable[Tenant], override: str = "") -> str:
    """Return why holds or virtual machines keep the host up, or "". `override` is the way to go ahead regardless."""
    owners = tuple(owners)
    holds = sorted({owner.name for owner in owners if owner.kind in HOLDS and owner.name != UNKNOWN})
    others = describe(owner for owner in owners if owner.kind not in HOLDS or owner.name == UNKNOWN)
    reason = sentences(
        f"Allocations hold the host's devices: {join_first(holds, MAX_NAMES)}" if holds else "",
        f"The host is in use: {others}" if others else "",
    )
    advice = "Free its GPUs" if others else "Release them"
    ending = f"or {override}" if override else "then run the playbook again"
    return reason and f"{reason} {advice}, {ending}."

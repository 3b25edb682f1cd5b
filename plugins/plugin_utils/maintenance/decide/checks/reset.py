# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Checks of whether a GPU reset can run, and of the tenants that it would disturb."""

from __future__ import annotations

from .....module_utils.tenants.model import HOLDS, Kind, Tenant
from .....module_utils.tenants.table import Action, Verdict, blockers, with_verdict
from .....module_utils.tenants.waivers import Waivers
from ...model.blocker import Reason, Remedy, join_reasons
from ...model.work import WorkKind
from ..remedies import describe_owners, describe_users
from ..situation import Situation
from ..work.reset import idle_clients, reset_users
from .boot import describe_mismatch


def mismatch_prevents_reset(situation: Situation) -> Reason | None:
    """nvidia-smi cannot reset a GPU, because the driver does not match its library."""
    if not situation.work.reset.gpus or WorkKind.RESET_BY_REBOOT in situation.work.kinds:
        return None
    return describe_mismatch(situation.facts)


def hold_or_vm_would_survive_drain(situation: Situation) -> Reason | None:
    """A hold or a virtual machine will outlast the drain."""
    owners = [user for user in _users(situation) if user.kind in (*HOLDS, Kind.VFIO, Kind.GUEST)]
    return describe_owners(owner for owner in owners if not situation.may_be_moved(owner))


def gpu_process_would_survive_drain(situation: Situation) -> Reason | None:
    """A program with one of the GPUs will outlast the drain."""
    return _describe("The host is in use", situation.outlasting(_users(situation)), situation)


def gpu_in_use_after_drain(situation: Situation) -> Reason | None:
    """The drained host still has a tenant in the way."""
    return _describe("The GPUs are still in use", _users(situation), situation)


def max_disruption_forbids_reset(situation: Situation) -> Reason | None:
    """The site allows no disruption of GPUs."""
    if situation.work.reset.gpus and situation.options.max_disruption != "gpu":
        return Reason("max_disruption holds the reset back.", "Add the extra variable bcd_converge_max_disruption=gpu.")
    return None


def is_no_longer_needed(situation: Situation) -> Reason | None:
    """The GPUs have recovered since the preview."""
    if situation.work.reset.gpus or situation.work.reset.is_begun:
        return None
    return Reason("No GPU needs a reset any more.")


def _users(situation: Situation) -> list[Tenant]:
    """Return who is in the way once the clients are paused. For a reboot, that is whoever would lose work."""
    tenants = situation.remaining
    if WorkKind.RESET_BY_REBOOT not in situation.work.kinds:
        return reset_users(situation, tenants, situation.work.reset.gpus)
    waivers = situation.waivers | situation.cordon_waiver | Waivers.LISTING
    workloads = with_verdict(tenants, Action.ROLLOUT, Verdict.DRAIN, waivers=waivers)
    return [*blockers(tenants, Action.ROLLOUT, waivers=waivers), *workloads]


def _describe(lead: str, users: list[Tenant], situation: Situation) -> Reason | None:
    only_containers = all(user.kind is Kind.GPU_CONTAINER for user in users)
    reason = describe_users(lead, users, situation, "ignore_containers" if only_containers else "")
    can_pause = all(client and not client.obstacle for client in map(situation.pause.client_of, idle_clients(users)))
    if reason is None or can_pause or situation.options.is_local or situation.options.reset.allow_reboot:
        return reason
    advice = "To reboot the host instead, add the extra variable bcd_reset_allow_reboot=true."
    return join_reasons(reason, Reason(fix=advice, remedy=Remedy(alternatives=["allow_reboot"])))

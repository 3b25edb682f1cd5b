# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep a control node in service while another one of its pool is unavailable."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from ....module_utils.system.maintenance.pool_notes import KUBERNETES, Note
from ..model.blocker import Blocker, Effect
from ..model.outcome import WORK
from .member import Member


def protect_control_nodes(members: list[Member], notes: Mapping[str, Note]) -> list[Member]:
    """Return a pool's hosts, with a blocker for each control node whose peer no turn brings back."""
    members = [member._replace(role=member.role or notes.get(member.host, Note()).role) for member in members]
    peers = [member for member in members if member.is_control]
    # etcd has an odd number of members, so with an even number the missing one may be a host that does not answer.
    known = [member.role for member in members].count(KUBERNETES)
    if known and known % 2 == 0:
        peers += [member for member in members if not member.role]
    lasting = [peer for peer in peers if not peer.returns_to_service]

    protected = []
    for member in members:
        blocker = peer_blocker(member, lasting) if member.is_control and member.turn == WORK else None
        protected.append(member._replace(blocker=blocker or member.blocker))
    return protected


def peer_blocker(member: Member, peers: Iterable[Member]) -> Blocker | None:
    """Return why a control node may not have its work, or None.

    Only a peer in a worse state counts, or two nodes that are both cordoned would wait for each other for ever.
    """
    peer = next((peer for peer in peers if _severity(peer) > _severity(member)), None)
    if peer is None or not member.is_disruptive:
        return None
    kind = "is another" if peer.is_control else "may be another"
    message = (
        f"It is a control node. {peer.host} {kind}, and is unavailable ({peer.control_outage or peer.unavailable}). "
        f"Bring {peer.host} back. If this host's cluster does not need it, give it another bcd_pool."
    )
    return Blocker("ControlNodeUnavailable", Effect.STOP_POOL if member.has_unproven_work else Effect.SKIP, message)


def _severity(member: Member) -> int:
    if member.control_outage:
        return 2
    return 1 if member.unavailable else 0

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep a control node in service while another one of its pool is unavailable."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from ....module_utils.system.maintenance.pool_notes import KUBERNETES, Note
from ....module_utils.system.maintenance.state import PATCH, REBOOT
from ..model.blocker import Blocker, Effect
from ..model.outcome import WORK
from .admission import follows_drain
from .member import Member


def protect_control_nodes(members: list[Member], notes: Mapping[str, Note], playbook: str) -> list[Member]:
    """Return a pool's hosts, with a blocker for each control node whose peer this run does not bring back."""
    members = [member._replace(role=member.role or notes.get(member.host, Note()).role) for member in members]
    peers = [member for member in members if member.is_control]
    # etcd has an odd number of members, so with an even number the missing one may be a host that does not answer.
    known = [member.role for member in members].count(KUBERNETES)
    if known and known % 2 == 0:
        peers += [member for member in members if not member.role]
    lasting = [peer for peer in peers if not peer.returns_to_service]

    protected = []
    for member in members:
        has_work = member.is_control and member.operation == WORK
        blocker = peer_blocker(member, lasting, notes, playbook) if has_work else None
        protected.append(member._replace(blocker=blocker or member.blocker))
    return protected


def peer_blocker(member: Member, peers: Iterable[Member], notes: Mapping[str, Note], playbook: str) -> Blocker | None:
    """Return why a control node may not have its work, or None."""
    others = [peer for peer in peers if peer.host != member.host and member.is_disruptive]
    down = next((peer for peer in others if peer.control_outage), None)
    drained = next((peer for peer in others if peer.unavailable and not notes.get(peer.host, Note()).is_ignored), None)
    if down:
        kind = "is another" if down.is_control else "may be another"
        cause = f"{down.host} {kind}, and is unavailable ({down.control_outage})."
        fix = "Only if it belongs to another cluster, give it another bcd_pool."
    elif drained and not member.unavailable:  # or two cordoned nodes would wait for each other for ever
        if drained.has_kept_drain:
            return follows_drain(drained.host)
        cause = f"{drained.host} is another, and is out of service ({drained.unavailable})."
        run = REBOOT if playbook == REBOOT else PATCH
        override = f"bcd_{run}_ignore_failed={drained.host}"
        fix = f"If it will stay up during a long repair, run {run} once with the extra variable {override}."
    else:
        return None
    effect = Effect.STOP_POOL if member.has_unverified_work else Effect.SKIP
    return Blocker("ControlNodeUnavailable", effect, f"It is a control node. {cause}", f"Bring it back. {fix}")

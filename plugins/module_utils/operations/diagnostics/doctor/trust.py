# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Report root's pinned signers and their consequences, for status and doctor. Only verified records are trusted."""

from __future__ import annotations

from importlib.util import find_spec
from typing import Any

from ....engine.host import Host
from ....engine.root_config import read_root_file
from ....errors import NotKnownYet, Refused, StepFailed
from ....trust import accepted_spec
from ....trust.acceptance import read_join_record, why_signature_required
from ....trust.accepted_spec import AcceptedState
from ....trust.config import read_pins
from ....trust.pins import Pins
from .state import FIRST, RECORD, Trust


def probe_trust(host: Host) -> Trust:
    """Read the pins, the join record and the last accepted spec. Raises NotKnownYet if this account may not."""

    try:
        pins = read_pins(host)
    except Refused as error:
        return Trust(error=error.message)
    state = Trust(len(pins.roots), bool(pins.join_key), library=has_cryptography())
    try:
        record = read_root_file(host, accepted_spec.JOIN_RECORD_FILE)
        memory = accepted_spec.parse(read_root_file(host, accepted_spec.ACCEPTED_STATE_FILE))
        state = _with_accepted_spec(state, pins, memory)
        if not pins:
            return state
        if not state.library:  # nothing can be verified, but a pin still requires a signature
            return state._replace(demand="A pin in root's config.toml requires")
        return _with_join_record(state, pins, record, memory)
    except (Refused, StepFailed) as error:
        return state._replace(error=error.message)


def _with_accepted_spec(state: Trust, pins: Pins, memory: AcceptedState) -> Trust:
    """Add the state left by earlier specs. A bundle is trusted only while the key that signed it is pinned."""
    bundle = memory.bundle_version if memory.bundle_key == pins.join_key else -1
    binding = FIRST if memory.node_id else ""
    return state._replace(node_id=memory.node_id, binding=binding, generation=memory.generation, bundle=bundle)


def _with_join_record(state: Trust, pins: Pins, record: str | None, memory: AcceptedState) -> Trust:

    response = read_join_record(pins, record)
    if response is not None:
        node = response.node_id
        generation = state.generation if state.node_id in ("", node) else -1  # a new node id starts over
        state = state._replace(node_id=node, binding=RECORD, generation=generation)
    return state._replace(demand=why_signature_required(pins, record, memory))


def has_cryptography() -> bool:
    """Return whether the cryptography package is installed."""

    return find_spec("cryptography") is not None


def trust_status(host: Host) -> dict[str, Any] | None:
    """Return the `trust` key of a status, or None if this account may not read it."""
    try:
        state = probe_trust(host)
    except NotKnownYet:
        return None
    return {
        "signed": bool(state.demand),
        "demand": state.demand and f"{state.demand} a signed spec.",
        "pins": {"command_roots": state.roots, "join_key": state.join_key},
        "node_id": state.node_id or None,
        "binding": {RECORD: "join record", FIRST: "first accepted spec"}.get(state.binding),
        "generation": state.generation if state.generation >= 0 else None,
        "trust_bundle": state.bundle if state.bundle >= 0 else None,
        "fault": state.error or None,
    }

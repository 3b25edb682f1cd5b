# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file helper-intent.json: the last accepted signed spec, and the counters that prevent rollbacks."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ..engine.state_format import JOIN_RECORD, STATE, Fields, StateFile

ACCEPTED_STATE_FILE = f"{STATE}/helper-intent.json"
JOIN_RECORD_FILE = JOIN_RECORD
COST_OF_LOSS = (
    "the host could then accept a spec of an older generation or, without a join record, another node's spec: "
    "converge with the latest signed spec immediately afterwards"
)


class AcceptedState(NamedTuple):
    """The content of helper-intent.json. The field names are the file's keys."""

    node_id: str = ""  # the node that the accepted specs name
    generation: int = -1  # of the newest accepted spec
    body_sha256: str = ""  # of that spec, which stays valid after its signer's certificate expires
    bundle_version: int = -1  # of the newest trust bundle accepted under `bundle_key`
    bundle_sha256: str = ""  # of that bundle's body
    bundle_key: str = ""  # the join key that was pinned at the time
    signed: bool = False  # a bundle with roots was accepted under that key, so unsigned input is refused
    envelope: Mapping[str, Any] | None = None  # the last accepted spec in wire form, which the agent applies again
    earlier: Mapping[str, Any] | None = None  # the last one with the section that `envelope` lacks


SHAPE = {
    **dict.fromkeys(("node_id", "body_sha256", "bundle_sha256", "bundle_key"), str),
    **dict.fromkeys(("generation", "bundle_version"), int),
    "signed": bool,
    "envelope": (dict, None),
    "earlier": (dict, None),
}


def _decode(fields: Fields) -> AcceptedState:
    return AcceptedState(**{name: fields[name] for name in AcceptedState._fields if name in fields})


def _encode(state: AcceptedState) -> Fields:
    fields = state._asdict()
    if state.earlier is None:
        del fields["earlier"]
    return fields


FILE = StateFile(
    ACCEPTED_STATE_FILE,
    shape=SHAPE,
    is_valid=lambda fields: "envelope" in fields,
    decode=_decode,
    encode=_encode,
    if_lost=COST_OF_LOSS,
)


def parse(text: str | None) -> AcceptedState:
    """Parse the file's text, or None for a missing file. Raises StepFailed, not retryable, if it is damaged."""
    return AcceptedState() if text is None else FILE.parse(text)

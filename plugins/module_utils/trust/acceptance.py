# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide whether a host accepts a signed spec: it must chain to a trusted root CA, name this node and not be a
rollback.

These functions are pure. The caller reads the pins, the join record and the accepted-spec state, and saves the new
state.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from ..errors import Refused, RefusedByConfig, StaleGeneration
from ..formats.strict_json import unique_keys
from .accepted_spec import ACCEPTED_STATE_FILE, JOIN_RECORD_FILE, AcceptedState
from .certificates import check_signer, check_signing_key, load, pin_of, validate_chain
from .envelope import (
    DESIRED_STATE,
    JOIN_RESPONSE,
    TRUST_BUNDLE,
    WORKER_ROLE,
    DesiredState,
    Envelope,
    JoinResponse,
    TrustBundle,
    parse_desired_state,
    parse_envelope,
    parse_join_response,
    parse_trust_bundle,
    render_envelope,
)
from .pins import JOIN_KEY, ROOTS, Pins
from .signature import is_signed

ROLLBACK_FIX = "Rollbacks are refused: use the latest version."
RESIGN_FIX = "Have the control plane sign a new one for this host"
START_OVER_FIX = (
    f"If the control plane was reset, enroll this host as a new node, or move {ACCEPTED_STATE_FILE} away as root."
)
JOIN_RECORD_LABEL = "join record"
NO_BUNDLE = TrustBundle(-1, frozenset())


class Accepted(NamedTuple):
    """An accepted spec, and the state to save with it."""

    spec: DesiredState
    memory: AcceptedState


def accept(
    signed: Envelope, pins: Pins, record: str | None, state: AcceptedState, now: int, is_replay: bool = False
) -> Accepted:
    """Accept a spec or raise Refused. `record` is the text of the join record, and `now` is Unix time.

    The last accepted body stays valid after its signer's certificate expires. Only the dates are waived: its
    signature and chain are still verified against the roots that are trusted now. So does the earlier spec that has
    the section which the last one lacks, but only in a replay by the host itself.
    """
    joined = read_join_record(pins, record)
    state = _state_for_node(state, joined)
    if is_replay and render_envelope(signed) == state.earlier:
        roots, _state = _trusted_roots(parse_envelope(state.envelope), pins, joined, state)  # it has the newest bundle
        verify_chain(signed, DESIRED_STATE, roots, WORKER_ROLE, None)
        return Accepted(parse_desired_state(signed.body), state)
    roots, state = _trusted_roots(signed, pins, joined, state)
    digest = hashlib.sha256(signed.body).hexdigest()
    verify_chain(signed, DESIRED_STATE, roots, WORKER_ROLE, None if digest == state.body_sha256 else now)
    spec = parse_desired_state(signed.body)
    _check_node(spec, state)
    _check_generation(spec, digest, state)
    return Accepted(
        spec,
        state._replace(
            node_id=spec.node_id,
            generation=spec.generation,
            body_sha256=digest,
            envelope=render_envelope(signed),
            earlier=_with_other_section(spec, state),
        ),
    )


def _with_other_section(spec: DesiredState, state: AcceptedState) -> Mapping[str, Any] | None:
    """Return the last accepted envelope that has the section which the spec lacks."""
    if spec.host is not None and spec.devices is not None:
        return None
    for envelope in filter(None, (state.envelope, state.earlier)):
        with suppress(Refused):  # a damaged envelope must not block its successor
            other = parse_desired_state(parse_envelope(envelope).body)
            if (other.host if spec.host is None else other.devices) is not None:
                return envelope
    return None


def why_signature_required(pins: Pins, record: str | None, state: AcceptedState) -> str:
    """Return why this host requires signed specs, as the start of a sentence that ends in "requires".

    Return "" if the join record has no roots, none are pinned, and no accepted trust bundle has added any.
    """
    if pins.roots:
        return f"{ROOTS} in root's config.toml requires"
    joined = read_join_record(pins, record)
    if state.signed and state.bundle_key == pins.join_key:
        return f"Trust bundle {state.bundle_version}, which this host accepted, lists root CAs and requires"
    if joined is None:
        return f"{JOIN_KEY} in root's config.toml requires"
    return "This host's join record lists root CAs and requires" if joined.trust_bundle.command_roots else ""


def verify_join_record(value: Any, pins: Pins) -> JoinResponse:
    """Parse the envelope of a control plane's join response. Raises Refused unless the pinned key signed it."""
    signed = parse_envelope(value, JOIN_RECORD_LABEL)
    if not pins.join_key:
        raise RefusedByConfig(
            f"Cannot verify the join record: root's config.toml has no {JOIN_KEY}. Pin the key, or move "
            f"{JOIN_RECORD_FILE} away."
        )
    verify_pinned(signed, JOIN_RESPONSE, pins.join_key, JOIN_RECORD_LABEL)
    return parse_join_response(signed.body)


def read_join_record(pins: Pins, record: str | None) -> JoinResponse | None:
    """Parse and verify the text of the join record, or return None if there is none. Raises Refused."""
    if record is None:
        return None

    try:
        value = json.loads(record, object_pairs_hook=unique_keys)
        parse_envelope(value, JOIN_RECORD_LABEL)
    except (ValueError, RecursionError, Refused):
        raise Refused(
            f"{JOIN_RECORD_FILE} is not a valid join record. {RESIGN_FIX} and run the enroll playbook, or move the "
            "file away."
        ) from None
    return verify_join_record(value, pins)


def verify_chain(signed: Envelope, purpose: str, roots: frozenset[str], role: str, now: int | None) -> None:
    """Raise Refused unless the signer has the role and chains to one of `roots`, given as SHA-256 digests.

    `now` is Unix time, or None to ignore validity dates. The body is not parsed.
    """
    chain = [load(pem, f"signed_spec.certificates[{n}]") for n, pem in enumerate(signed.certificates)]
    validate_chain(chain, roots, now)
    check_signing_key(chain[0])
    check_signer(chain[0], role)
    if not is_signed(chain[0].key, signed.signature, purpose, signed.body):
        raise Refused(
            f"The signature of signed_spec is invalid: {chain[0].label} did not sign this body as a {purpose}. Pass "
            "the envelope exactly as sign_spec returned it."
        )


def verify_pinned(signed: Envelope, purpose: str, pin: str, what: str) -> None:
    """Raise Refused unless the pinned key signed the envelope. Its chain and validity dates are irrelevant.

    `what` names the envelope in messages, such as "trust bundle".
    """
    signer = load(signed.certificates[0], f"The {what}'s certificates[0]")
    signer_pin = pin_of(signer)
    if signer_pin != pin:
        raise RefusedByConfig(
            f"The {what} is signed with the key {signer_pin}, but root's config.toml pins {pin}. Use one that the "
            "pinned key signed, or pin this key as root."
        )
    check_signing_key(signer)
    if not is_signed(signer.key, signed.signature, purpose, signed.body):
        raise Refused(
            f"The signature of the {what} is invalid: the pinned key did not sign this body as a {purpose}. Pass it "
            "exactly as it was issued."
        )


def _state_for_node(state: AcceptedState, joined: JoinResponse | None) -> AcceptedState:
    """Return the state for the node in the join record. Joining as another node resets the generation."""
    if joined is None or state.node_id == joined.node_id:
        return state
    return state._replace(node_id=joined.node_id, generation=-1, body_sha256="", envelope=None, earlier=None)


def _trusted_roots(
    signed: Envelope, pins: Pins, joined: JoinResponse | None, state: AcceptedState
) -> tuple[frozenset[str], AcceptedState]:
    """Return the digests of the trusted roots, and the state updated with the spec's trust bundle.

    If roots are pinned, a bundle can only narrow that set.
    """
    if not pins.join_key:  # no bundle can be verified, so only the pinned roots are trusted
        return pins.roots, state
    if state.bundle_key != pins.join_key:  # another control plane, whose bundle versions are unrelated
        state = state._replace(bundle_version=-1, bundle_sha256="", bundle_key=pins.join_key, signed=False)
    known = NO_BUNDLE if joined is None else joined.trust_bundle
    if signed.trust_bundle is not None:
        bundle, state = _accept_bundle(signed.trust_bundle, pins, known, state)
        roots = bundle.command_roots
        why = "its trust_bundle lists none"
    elif state.bundle_version > known.version:
        raise Refused(
            f"signed_spec has no trust_bundle, but this host has accepted bundle version {state.bundle_version}, "
            "which may have changed the root CAs. Include the current bundle in the spec."
        )
    else:
        roots = pins.roots or known.command_roots
        why = "it has no trust_bundle, and this host has no join record that lists one"
    if not roots:
        raise Refused(
            f"No root CA is trusted for signed_spec: {why}. Include a trust_bundle that lists the signer's root CA."
        )
    return (roots & pins.roots if pins.roots else roots), state


def _accept_bundle(
    signed: Envelope, pins: Pins, known: TrustBundle, state: AcceptedState
) -> tuple[TrustBundle, AcceptedState]:
    """Verify a trust bundle and return it with the updated state. `known` is the bundle in the join record."""
    verify_pinned(signed, TRUST_BUNDLE, pins.join_key, "trust bundle")
    bundle = parse_trust_bundle(signed.body)
    newest = max(known.version, state.bundle_version)
    if bundle.version < newest:
        raise Refused(
            f"The trust bundle has version {bundle.version}, but this host has accepted version {newest}. "
            f"{ROLLBACK_FIX}"
        )
    digest = hashlib.sha256(signed.body).hexdigest()
    if (bundle.version == known.version and bundle != known) or (
        bundle.version == state.bundle_version and digest != state.bundle_sha256
    ):
        raise Refused(
            f"This host already has trust bundle version {bundle.version} with different root CAs. Issue the change "
            "under a higher version."
        )
    return bundle, state._replace(
        bundle_version=bundle.version,
        bundle_sha256=digest,
        signed=True,  # the caller refuses a bundle without roots, so that one is never saved
    )


def _check_node(spec: DesiredState, state: AcceptedState) -> None:
    if state.node_id not in ("", spec.node_id):
        raise Refused(
            f"The signed spec is for node {spec.node_id}, but this host is {state.node_id}. Use the spec signed for "
            f"{state.node_id}. To make this host {spec.node_id}, enroll it with that node's join record or, if there "
            f"is none, move {ACCEPTED_STATE_FILE} away as root."
        )


def _check_generation(spec: DesiredState, digest: str, state: AcceptedState) -> None:
    if spec.generation < state.generation:
        raise StaleGeneration(
            f"The signed spec has generation {spec.generation}, but this host has accepted generation "
            f"{state.generation}. {ROLLBACK_FIX} {START_OVER_FIX}"
        )
    if spec.generation == state.generation and state.body_sha256 != digest:
        raise Refused(
            f"This host has already accepted generation {spec.generation} with different content. Sign the change "
            "with a higher generation."
        )

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Build and sign a desired state. The result is checked as hosts will check it, so that errors appear at signing
time.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ..engine.unit_names import in_order
from ..errors import Refused
from ..formats import canonical_json
from .acceptance import verify_chain, verify_pinned
from .certificates import load, pin_of
from .envelope import (
    BUNDLE,
    DESIRED_STATE,
    MAX_BODY_BYTES,
    MAX_CERTIFICATES,
    MAX_INTEGER,
    NODE_ID,
    TRUST_BUNDLE,
    WORKER_ROLE,
    Envelope,
    parse_desired_state,
    parse_envelope,
    parse_trust_bundle,
    render_envelope,
)
from .signature import Signer

CHAIN_FIX = "List the signer's certificate, then its issuers, and last the root CA that hosts pin."
PEM = re.compile(r"-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)


class Signed(NamedTuple):
    """An envelope, and the SHA-256 of its root CA's DER, which hosts must pin."""

    envelope: Envelope
    root_sha256: str


def render_desired_state(
    node_id: str,
    generation: int,
    host: Mapping[str, Mapping[str, Any]] | None,
    devices: Sequence[Mapping[str, Any]] | None,
    complete: bool = False,
) -> bytes:
    """Return the canonical body of a desired state. A part that is None is left unmanaged, or if `complete` empty.

    Raises Refused for a body that hosts would reject.
    """
    if not NODE_ID.fullmatch(node_id):
        raise Refused(f"Invalid node_id {node_id!r}: use 1 to 128 letters, digits or the characters _.:-.")
    if not 0 <= generation <= MAX_INTEGER:
        raise Refused(f"Invalid generation {generation}: use an integer from 0 to {MAX_INTEGER}.")
    if host is None and devices is None:
        raise Refused("The spec has neither host nor devices. Set at least one of them.")
    body: dict[str, Any] = {"kind": "DesiredState", "node_id": node_id, "generation": generation}
    if complete:
        body["complete"] = True
    if host is not None:
        body["host"] = [{"unit": unit, "settings": _canonical_text(unit, host[unit])} for unit in in_order(host)]
    if devices is not None:
        body["devices"] = list(devices)
    text = _canonical_text("devices", body).encode()
    if len(text) > MAX_BODY_BYTES:
        raise Refused(
            f"host and devices take {len(text)} bytes, but hosts accept at most {MAX_BODY_BYTES}. Make the spec "
            "smaller."
        )
    parse_desired_state(text)
    return text


def split_certificates(texts: Sequence[str]) -> tuple[str, ...]:
    """Split PEM bundles into single certificates. Raises Refused for a bundle without any, or for too many."""
    chain: list[str] = []
    for number, text in enumerate(texts):
        blocks = PEM.findall(text.replace("\r\n", "\n"))
        if not blocks:
            raise Refused(f"certificates[{number}] contains no PEM certificate. {CHAIN_FIX}")
        chain += [block + "\n" for block in blocks]
    if not 1 <= len(chain) <= MAX_CERTIFICATES:
        raise Refused(
            f"certificates has {len(chain)} certificates, but hosts accept 1 to {MAX_CERTIFICATES}. {CHAIN_FIX}"
        )
    return tuple(chain)


def sign(text: bytes, key: str, chain: Sequence[str], trust_bundle: Any, now: int) -> Signed:
    """Sign a body and return its envelope.

    `key` is the private key in PEM, `chain` the certificates from the signer to the root, `trust_bundle` an envelope
    in wire form or None, and `now` Unix time. Raises Refused if hosts would reject the result; no message quotes the
    key.
    """
    signer = Signer("private_key", key)
    if pin_of(load(chain[0], "certificates[0]")) != signer.key_id:
        raise Refused(f"private_key does not match the first certificate. {CHAIN_FIX}")
    last = load(chain[-1], f"certificates[{len(chain) - 1}]")
    if len(chain) == 1 and last.subject != last.issuer:
        raise Refused(f"certificates has only the signer's certificate. {CHAIN_FIX}")
    root = last.digest
    signature = base64.b64decode(signer.sign(DESIRED_STATE, text.decode()))
    wire = render_envelope(Envelope(text, signature, tuple(chain)))
    signed = parse_envelope(wire if trust_bundle is None else {**wire, BUNDLE: trust_bundle})
    try:
        verify_chain(signed, DESIRED_STATE, frozenset({root}), WORKER_ROLE, now)
    except Refused as error:
        raise Refused(f"Hosts would reject these certificates: {error.message}") from None
    if signed.trust_bundle is not None:
        _check_bundle(signed.trust_bundle, root)
    return Signed(signed, root)


def _check_bundle(signed: Envelope, root: str) -> None:
    """Raise Refused if the bundle's signature is invalid, or if the bundle does not list this spec's root."""
    # The hosts' pin is not known here, so verify the bundle against its own certificate.
    pin = pin_of(load(signed.certificates[0], "trust_bundle: certificates[0]"))
    verify_pinned(signed, TRUST_BUNDLE, pin, "trust bundle")
    bundle = parse_trust_bundle(signed.body)
    if root not in bundle.command_roots:
        raise Refused(
            f"Trust bundle version {bundle.version} does not list the root CA of these certificates ({root}), so "
            "hosts would reject the spec. Use a bundle that lists it, or sign under a root CA that the bundle lists."
        )


def _canonical_text(what: str, value: Any) -> str:
    try:
        return canonical_json.canonical(value)
    except ValueError as error:
        raise Refused(f"Cannot sign {what}: {error}.") from None

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse signed envelopes and their bodies: desired states, trust bundles and join responses.

Parsing is strict but establishes no trust. acceptance.py verifies the signatures.
"""

from __future__ import annotations

import base64
import binascii
import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from ..errors import Refused
from ..formats import canonical_json, strict_json
from ..formats.coercion import normalize_keys

FIELDS = ("body", "signature", "certificates")
BUNDLE = "trust_bundle"
SPEC = "signed_spec"  # the only envelope that may carry a trust bundle
MAX_BODY_BYTES = 1024 * 1024  # bytes of the canonical text
MAX_SIGNATURE_BYTES = 1024  # bytes; RSA of 8192 bits
MAX_CERTIFICATES = 8
MAX_PEM_LENGTH = 16 * 1024  # characters of one certificate
SPEC_FIX = "Pass the envelope exactly as sign_spec returned it."
ISSUED_FIX = "Pass it exactly as the control plane issued it."  # sign_spec does not create join records or bundles

# The purpose is signed together with the body, so that a signature for one purpose is invalid for another.
DESIRED_STATE = "desired-state"
TRUST_BUNDLE = "trust-bundle"
JOIN_RESPONSE = "join-response"

WORKER_ROLE = "bcd://role/worker"  # the URI that a signer of desired states must have as a subject alternative name

SHA256 = re.compile(r"[0-9a-f]{64}")
UNIT_NAME = re.compile(r"[a-z0-9][a-z0-9-]{0,63}")
NODE_ID = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.:-]{0,127}")
MAX_INTEGER = 2**63 - 1
MAX_EXCERPT = 200  # characters of invalid input in a message
BODY_FIX = "Sign it again with sign_spec."

SPEC_KINDS = ("NodeSpec", "DesiredState")
OTHER_SECTIONS = ("instances",)  # those of a NodeSpec that belong to other subsystems
SPEC_KEYS = ("kind", "node_id", "generation", "complete", "host", "devices", *OTHER_SECTIONS)
DIGITS = re.compile(r"[0-9]{1,19}")


class Envelope(NamedTuple):
    """A signed body in JSON, with the PEM certificates of its signer, leaf first.

    A signed spec may also carry `trust_bundle`, the envelope of a bundle that lists the trusted roots.
    """

    body: bytes
    signature: bytes
    certificates: tuple[str, ...]
    trust_bundle: Any = None  # an Envelope; mypy does not support a recursive NamedTuple


class DesiredState(NamedTuple):
    """The body of a signed spec. `host` has the settings by unit, and `devices` the assignments.

    None means that the spec does not manage that part. An empty value does manage it, and asks for no units or no
    holds. A `complete` spec manages both parts. `skipped` names the sections that it has for other subsystems.
    """

    node_id: str
    generation: int
    host: Mapping[str, Mapping[str, Any]] | None = None
    devices: tuple[Mapping[str, Any], ...] | None = None
    complete: bool = False
    skipped: tuple[str, ...] = ()


class TrustBundle(NamedTuple):
    """The SHA-256 digests of the trusted root CAs, as of a version. Empty if the control plane signs nothing."""

    version: int
    command_roots: frozenset[str]


class JoinResponse(NamedTuple):
    """A host's node ID, and the trust bundle that was current when it joined."""

    node_id: str
    trust_bundle: TrustBundle


def parse_envelope(value: Any, what: str = SPEC) -> Envelope:
    """Parse an envelope's wire form. Raises Refused for a missing, unknown, mistyped or oversized field."""
    if not isinstance(value, Mapping):
        raise Refused(f"Cannot parse {what}: expected a mapping of {', '.join(FIELDS)}. {_fix_for(what)}")
    allowed = (*FIELDS, BUNDLE) if what == SPEC else FIELDS
    unknown = sorted(repr(name)[:80] for name in value if name not in allowed)
    missing = [name for name in FIELDS if name not in value]
    if unknown or missing:
        error = f"unknown field {', '.join(unknown[:4])}" if unknown else f"missing field {missing[0]}"
        raise Refused(f"Cannot parse {what}: {error}. {_fix_for(what)}")
    bundle = value.get(BUNDLE)
    return Envelope(
        _decode_base64(value["body"], f"{what}.body", MAX_BODY_BYTES),
        _decode_base64(value["signature"], f"{what}.signature", MAX_SIGNATURE_BYTES),
        _certificates(value["certificates"], f"{what}.certificates"),
        None if bundle is None else parse_envelope(bundle, f"{what}.{BUNDLE}"),
    )


def render_envelope(signed: Envelope) -> dict[str, Any]:
    """Return an envelope's wire form."""
    wire: dict[str, Any] = {
        "body": base64.b64encode(signed.body).decode(),
        "signature": base64.b64encode(signed.signature).decode(),
        "certificates": list(signed.certificates),
    }
    return wire if signed.trust_bundle is None else {**wire, BUNDLE: render_envelope(signed.trust_bundle)}


def _fix_for(label: str) -> str:
    return SPEC_FIX if label.startswith(SPEC) and BUNDLE not in label else ISSUED_FIX


def _decode_base64(value: Any, label: str, max_bytes: int) -> bytes:
    if not isinstance(value, str):
        raise Refused(f"Cannot parse {label}: expected Base64 text. {_fix_for(label)}")
    if len(value) > (max_bytes + 2) // 3 * 4:
        raise Refused(
            f"Cannot parse {label}: {len(value)} characters exceed the limit of {max_bytes} bytes. {_fix_for(label)}"
        )
    try:
        data = base64.b64decode(value.encode("ascii"), validate=True)
    except (binascii.Error, ValueError):
        data = b""
    if not data or base64.b64encode(data).decode() != value:  # accept only the canonical encoding
        raise Refused(f"Cannot parse {label}: expected Base64 text. {_fix_for(label)}")
    return data


def _certificates(value: Any, label: str) -> tuple[str, ...]:
    if not isinstance(value, (list, tuple)) or not value or len(value) > MAX_CERTIFICATES:
        raise Refused(
            f"Cannot parse {label}: expected a list of 1 to {MAX_CERTIFICATES} certificates. {_fix_for(label)}"
        )
    for number, text in enumerate(value):
        if not isinstance(text, str) or len(text) > MAX_PEM_LENGTH:
            raise Refused(
                f"Cannot parse {label}[{number}]: expected a PEM certificate of at most {MAX_PEM_LENGTH} characters. "
                f"{_fix_for(label)}"
            )
    return tuple(value)


# Bodies


def parse_desired_state(body: bytes) -> DesiredState:
    """Parse `{kind?, node_id, generation, complete?, host?: [{unit, settings: text}], devices?: [...]}` in proto3 JSON.

    Like the next two functions, this raises Refused for a missing, unknown or mistyped field. Those also refuse a
    text that is not canonical.
    """
    fields = _spec_fields(body)
    is_complete = fields.get("complete", False)
    generation = fields["generation"]
    if not isinstance(is_complete, bool):
        raise Refused(f"Invalid signed spec: complete must be true or false. {BODY_FIX}")
    if is_complete:  # protobuf omits an empty list
        fields = {"host": [], "devices": [], **fields}
    if "host" not in fields and "devices" not in fields:
        raise Refused(f'Invalid signed spec: it has neither host nor devices, nor "complete": true. {BODY_FIX}')
    if isinstance(generation, str) and DIGITS.fullmatch(generation):  # as protobuf writes a 64-bit integer
        generation = int(generation)
    return DesiredState(
        _node_id("signed spec", fields["node_id"]),
        _number("signed spec: generation", generation),
        _host(fields["host"]) if "host" in fields else None,
        _devices(fields["devices"]) if "devices" in fields else None,
        is_complete,
        skipped_sections(fields),
    )


def skipped_sections(fields: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the sections of a spec in which it asks something of another subsystem."""
    return tuple(name for name in OTHER_SECTIONS if fields.get(name))


def _spec_fields(body: bytes) -> dict[str, Any]:
    """The signature covers the bytes, so any key order and white space is safe. A repeated key is not."""
    try:
        fields = strict_json.parse(body)
        canonical_json.canonical(fields)
    except ValueError as error:
        raise Refused(f"Invalid signed spec: the body is not valid JSON ({_excerpt(error)}). {BODY_FIX}") from None
    if isinstance(fields, dict):
        fields = normalize_keys(fields, SPEC_KEYS, "Invalid signed spec")
    if not isinstance(fields, dict) or fields.get("kind", "") not in ("", *SPEC_KINDS):
        raise Refused(f"Invalid signed spec: the body is not a DesiredState. {BODY_FIX}")
    _check_keys("signed spec", fields, "DesiredState", ("node_id", "generation"), SPEC_KEYS)
    return fields


def parse_trust_bundle(body: bytes) -> TrustBundle:
    """Parse `{kind: "TrustBundle", version, command_roots: [digest]}`."""
    fields = _object("trust bundle", body, "TrustBundle", ("version", "command_roots"))
    return _bundle("trust bundle", fields)


def parse_join_response(body: bytes) -> JoinResponse:
    """Parse `{kind: "JoinResponse", node_id, trust_bundle: {version, command_roots}}`."""
    fields = _object("join record", body, "JoinResponse", ("node_id", "trust_bundle"))
    bundle = fields["trust_bundle"]
    if not isinstance(bundle, dict) or set(bundle) != {"version", "command_roots"}:
        raise Refused(f"Invalid join record: trust_bundle must be a mapping of version and command_roots. {BODY_FIX}")
    return JoinResponse(_node_id("join record", fields["node_id"]), _bundle("join record", bundle))


def _object(what: str, body: bytes, kind: str, required: tuple[str, ...]) -> dict[str, Any]:
    try:
        fields = canonical_json.parse(body)
    except ValueError as error:
        raise Refused(f"Invalid {what}: the body is not canonical JSON ({_excerpt(error)}). {BODY_FIX}") from None
    if not isinstance(fields, dict) or fields.get("kind") != kind:
        raise Refused(f"Invalid {what}: the body is not a {kind}. {BODY_FIX}")
    _check_keys(what, fields, kind, required)
    return fields


def _check_keys(
    what: str, fields: Mapping[str, Any], kind: str, required: tuple[str, ...], optional: tuple[str, ...] = ()
) -> None:
    unknown = sorted(set(fields) - {"kind", *required, *optional})
    missing = [name for name in required if name not in fields]
    if unknown or missing:
        problem = f"unknown {kind} field {_excerpt(repr(unknown[0]))}" if unknown else f"missing field {missing[0]}"
        raise Refused(f"Invalid {what}: {problem}. {BODY_FIX} Use the collection version that this host has.")


def _excerpt(text: Any) -> str:
    return str(text)[:MAX_EXCERPT]


def _node_id(what: str, value: Any) -> str:
    if not isinstance(value, str) or not NODE_ID.fullmatch(value):
        raise Refused(
            f"Invalid {what}: node_id must be 1 to 128 letters, digits or the characters _.:-, not "
            f"{_excerpt(repr(value))}. {BODY_FIX}"
        )
    return value


def _number(label: str, value: Any) -> int:
    if isinstance(value, bool) or not isinstance(value, int) or not 0 <= value <= MAX_INTEGER:
        raise Refused(f"Invalid {label} must be a non-negative integer, not {_excerpt(repr(value))}. {BODY_FIX}")
    return value


def _bundle(what: str, fields: Mapping[str, Any]) -> TrustBundle:
    roots = fields["command_roots"]
    if not isinstance(roots, list) or not all(isinstance(root, str) and SHA256.fullmatch(root) for root in roots):
        raise Refused(f"Invalid {what}: command_roots must be a list of SHA-256 digests of 64 hex digits. {BODY_FIX}")
    return TrustBundle(_number(f"{what}: version", fields["version"]), frozenset(roots))


def _host(value: Any) -> dict[str, Mapping[str, Any]]:
    if not isinstance(value, list):
        raise Refused(f"Invalid signed spec: host must be a list of units. {BODY_FIX}")
    units: dict[str, Mapping[str, Any]] = {}
    for entry in value:
        if not isinstance(entry, dict) or set(entry) != {"unit", "settings"}:
            raise Refused(f"Invalid signed spec: each host entry must be a mapping of unit and settings. {BODY_FIX}")
        unit = entry["unit"]
        if not isinstance(unit, str) or not UNIT_NAME.fullmatch(unit):
            raise Refused(f"Invalid signed spec: {_excerpt(repr(unit))} is not a valid unit name. {BODY_FIX}")
        if unit in units:
            raise Refused(f"Invalid signed spec: {unit} is listed twice. {BODY_FIX}")
        units[unit] = _settings(unit, entry["settings"])
    return units


def _settings(unit: str, text: Any) -> Mapping[str, Any]:
    if not isinstance(text, str):
        raise Refused(f"Invalid signed spec: the settings of {unit} must be JSON text. {BODY_FIX}")
    try:
        settings = canonical_json.parse(text.encode())
    except ValueError as error:
        raise Refused(
            f"Invalid signed spec: the settings of {unit} are not canonical JSON ({_excerpt(error)}). {BODY_FIX}"
        ) from None
    if not isinstance(settings, dict):
        raise Refused(f"Invalid signed spec: the settings of {unit} must be a mapping. {BODY_FIX}")
    return settings


def _devices(value: Any) -> tuple[Mapping[str, Any], ...]:
    if not isinstance(value, list) or not all(isinstance(entry, dict) for entry in value):
        raise Refused(f"Invalid signed spec: devices must be a list of assignments. {BODY_FIX}")
    return tuple(value)

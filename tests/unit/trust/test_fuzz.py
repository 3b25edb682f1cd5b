# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Arbitrary input is either parsed or refused with a message, and an accepted spec is exactly the signed one."""

from __future__ import annotations

import base64
import copy
import json
from collections.abc import Iterator
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import BcdError, Refused, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats import canonical_json
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust import envelope as body
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.acceptance import (
    accept,
    verify_join_record,
    why_signature_required,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.accepted_spec import FILE, AcceptedState, parse
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.certificates import load, pin_of
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.envelope import parse_envelope, render_envelope
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.pins import Pins
from tests import pki
from tests.pki import ControlPlane
from tests.unit.examples import examples

NOW = 1_800_000_000
PLANE = ControlPlane()
PINS = Pins(frozenset({PLANE.root.digest}), PLANE.join.pin)
RECORD = PLANE.join_response("node-1", 1, [PLANE.root])
SPEC = PLANE.desired_state(
    generation=7,
    host={"sysctl": {"vm.swappiness": 10}, "cpu": {}},
    devices=[{"allocation_id": "a", "binding": "cdi", "devices": ["GPU-1"]}],
    bundle=PLANE.trust_bundle(3, [PLANE.root]),
)
BODY = base64.b64decode(SPEC["body"])

TEXTS = st.text(max_size=20) | st.sampled_from(["DesiredState", "TrustBundle", "node-1", "e30=", "{}", "\udc80", "\0"])
NUMBERS = st.integers() | st.floats() | st.sampled_from([2**63, -(2**63), 10**300])
ANYTHING = st.recursive(
    st.none() | st.booleans() | NUMBERS | TEXTS | st.binary(max_size=8),
    lambda inside: st.lists(inside, max_size=4) | st.dictionaries(TEXTS | st.integers(), inside, max_size=4),
    max_leaves=12,
)
NAMES = (
    "kind node_id generation host devices version command_roots trust_bundle unit settings body signature certificates"
).split()
FORMED = st.recursive(
    ANYTHING,
    lambda inside: st.dictionaries(st.sampled_from(NAMES), inside, max_size=7) | st.lists(inside, max_size=3),
    max_leaves=10,
)


def take(spec: Any, record: Any = RECORD, memory: AcceptedState = AcceptedState("", -1)) -> Any:  # noqa: B008
    return accept(parse_envelope(spec), PINS, json.dumps(record), memory, NOW)


# No input causes a crash


@pytest.mark.slow
@given(FORMED)
def test_an_arbitrary_envelope_is_parsed_or_refused(value: Any) -> None:
    try:
        read = parse_envelope(value)
    except Refused as fault:
        assert len(fault.message) < 1_000  # noqa: PT017
    else:
        assert parse_envelope(render_envelope(read)) == read


@given(FORMED, st.sampled_from([body.parse_desired_state, body.parse_trust_bundle, body.parse_join_response]))
def test_an_arbitrary_body_is_parsed_or_refused(value: Any, read: Any) -> None:
    try:
        text = canonical_json.canonical(value)
    except ValueError:
        text = json.dumps(str(value))
    try:
        read(text.encode("utf-8", "surrogatepass"))
    except Refused as fault:
        assert len(fault.message) < 1_000  # noqa: PT017


@given(st.binary(max_size=200) | st.text(max_size=200).map(lambda text: text.encode("utf-8", "surrogatepass")))
def test_arbitrary_bytes_are_parsed_as_canonical_json_or_refused(data: bytes) -> None:
    try:
        value = canonical_json.parse(data)
    except ValueError:
        return
    assert canonical_json.canonical(value).encode() == data


@given(st.text(st.sampled_from('{}[]",:0123456789-+.eEtrufalsn\\ \n"ab'), max_size=60))
def test_nearly_canonical_json_has_one_accepted_form(text: str) -> None:
    try:
        value = canonical_json.parse(text.encode())
    except ValueError:
        return
    assert json.dumps(value, sort_keys=True, separators=(",", ":"), ensure_ascii=False) == text


@pytest.mark.slow
@given(st.text(max_size=200) | FORMED.map(lambda value: json.dumps(value, default=str, skipkeys=True)))
def test_arbitrary_text_in_the_state_file_or_join_record_is_refused(text: str) -> None:
    with pytest.raises((Refused, StepFailed)):
        parse(text)
    with pytest.raises(Refused):
        why_signature_required(Pins(join_key=PLANE.join.pin), text, AcceptedState())


@given(st.fixed_dictionaries({name: st.none() | TEXTS | NUMBERS | st.booleans() for name in AcceptedState._fields}))
def test_arbitrary_fields_in_the_state_file_are_handled(fields: dict[str, Any]) -> None:
    text = json.dumps({"version": 1, **fields})
    try:
        memory = parse(text)
    except StepFailed:
        return
    assert parse(FILE.render(memory)) == memory
    assert {memory.generation.__class__, memory.bundle_version.__class__} == {int}  # a bool is an int, too
    assert isinstance(memory.signed, bool)


@pytest.mark.slow
@given(st.binary(max_size=60), st.integers(0, 400), st.integers(0, 40))
@settings(max_examples=examples(300))
def test_arbitrary_certificate_bytes_are_parsed_or_refused(data: bytes, at: int, cut: int) -> None:
    """The bytes overwrite part of a valid certificate. The library's reaction depends on its version."""
    der = base64.b64decode("".join(SPEC["certificates"][0].splitlines()[1:-1]))
    changed = der[: at % len(der)] + data + der[at % len(der) + cut :]
    text = f"-----BEGIN CERTIFICATE-----\n{base64.encodebytes(changed).decode()}-----END CERTIFICATE-----\n"
    changes = changed != der
    for spec in (
        {**SPEC, "certificates": [text, *SPEC["certificates"][1:]]},
        {**SPEC, "certificates": [SPEC["certificates"][0], text]},
    ):
        if changes:
            with pytest.raises(Refused):
                take(spec)


# Only signed content is accepted


def strings(value: Any, path: tuple[Any, ...] = ()) -> Iterator[tuple[Any, ...]]:
    """Where the texts are in an envelope."""
    if isinstance(value, str):
        yield path
    for key, inside in (
        value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    ):
        yield from strings(inside, (*path, key))


def put(value: Any, path: tuple[Any, ...], text: Any) -> Any:
    changed = copy.deepcopy(value)
    inside = changed
    for key in path[:-1]:
        inside = inside[key]
    inside[path[-1]] = text
    return changed


def get(value: Any, path: tuple[Any, ...]) -> Any:
    for key in path:
        value = value[key]
    return value


JOIN_CERTIFICATE = ("trust_bundle", "certificates", 0)
PLACES = sorted(strings(SPEC), key=str)


def test_the_unmodified_spec_is_accepted() -> None:
    assert take(SPEC).spec.generation == 7
    assert len(PLACES) == 2 + 2 + 2 + 1  # bodies, signatures, two certificates, and the join key's


@given(
    st.sampled_from(PLACES), st.integers(0, 2_000), st.sampled_from("Aa0+/=-\n "), st.sampled_from(["put", "in", "out"])
)
@settings(max_examples=examples(400))
def test_a_changed_character_never_alters_the_accepted_spec(
    place: tuple[Any, ...], at: int, character: str, how: str
) -> None:
    text = get(SPEC, place)
    at %= len(text)
    changed = text[:at] + ("" if how == "out" else character) + text[at + (how != "in") :]
    try:
        accepted = take(put(SPEC, place, changed))
    except BcdError:
        return
    # A certificate's line breaks may change, because its issuer signed the DER. In the certificate of the pinned
    # key, only the key matters.
    if place == JOIN_CERTIFICATE:
        assert pin_of(load(changed, "it")) == PLANE.join.pin
    else:
        assert changed.replace("\n", "") == text.replace("\n", "")
    assert accepted.spec.generation == 7
    assert accepted.memory.node_id == "node-1"


@given(st.integers(0, 8 * len(BODY) - 1))
@settings(max_examples=examples(300))
def test_a_flipped_body_bit_is_refused(bit: int) -> None:
    changed = bytearray(BODY)
    changed[bit // 8] ^= 1 << bit % 8
    with pytest.raises(Refused, match="The signature of signed_spec is invalid"):
        take({**SPEC, "body": base64.b64encode(changed).decode()})


@pytest.mark.parametrize("kind", ["ed25519", "p256", "rsa2048"])
@given(data=st.data())
@settings(max_examples=examples(100))
def test_a_flipped_signature_bit_is_refused(kind: str, data: st.DataObject) -> None:
    spec = signed_by(kind)
    signature = bytearray(base64.b64decode(spec["signature"]))
    bit = data.draw(st.integers(0, 8 * len(signature) - 1))
    signature[bit // 8] ^= 1 << bit % 8
    with pytest.raises(Refused, match="The signature of signed_spec is invalid"):
        take({**spec, "signature": base64.b64encode(signature).decode()})


SIGNED: dict[str, Any] = {}


def signed_by(kind: str) -> Any:
    if kind not in SIGNED:
        worker = PLANE.root.worker(key=pki.private_key(kind))
        SIGNED[kind] = PLANE.desired_state(generation=7, host={}, signer=worker)
        take(SIGNED[kind])
    return SIGNED[kind]


@given(FORMED, st.sampled_from(["body", "signature", "certificates", "trust_bundle", "more"]))
def test_a_replaced_field_is_refused(value: Any, name: str) -> None:
    changed = {**SPEC, name: value}
    if changed != SPEC and not (name == "trust_bundle" and value is None):
        with pytest.raises(Refused):
            take(changed)


@given(FORMED)
def test_any_signed_value_is_accepted_or_refused(value: Any) -> None:
    """A valid signature does not make a malformed body acceptable."""
    try:
        text = canonical_json.canonical({"kind": "DesiredState", "node_id": "node-1", "generation": 8, "host": value})
    except ValueError:
        return
    try:
        accepted = take(pki.envelope(text, pki.DESIRED_STATE, PLANE.worker))
    except Refused:
        return
    assert accepted.spec.host == {entry["unit"]: json.loads(entry["settings"]) for entry in value}


@given(st.sampled_from(sorted(strings(RECORD), key=str)), st.integers(0, 2_000), st.sampled_from("Aa0+/=-\n "))
def test_a_changed_character_in_the_join_record_never_changes_the_node(
    place: tuple[Any, ...], at: int, character: str
) -> None:
    text = get(RECORD, place)
    at %= len(text)
    changed = put(RECORD, place, text[:at] + character + text[at + 1 :])
    try:
        joined = verify_join_record(changed, PINS)
    except Refused:
        return
    assert (joined.node_id, place[0]) == ("node-1", "certificates") or changed == RECORD

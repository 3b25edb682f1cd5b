# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Signed bodies must have known fields of exact types. A spec is proto3 JSON, and the others are canonical JSON."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.envelope import (
    DesiredState,
    JoinResponse,
    TrustBundle,
    parse_desired_state,
    parse_join_response,
    parse_trust_bundle,
)
from tests.pki import desired_state_body, text

ROOT = "0f" * 32
SPEC: dict[str, Any] = desired_state_body("node-1", 7, {"sysctl": {"vm.swappiness": 10}}, [{"allocation_id": "a"}])
BUNDLE: dict[str, Any] = {"kind": "TrustBundle", "version": 3, "command_roots": [ROOT]}
JOIN: dict[str, Any] = {
    "kind": "JoinResponse",
    "node_id": "node-1",
    "trust_bundle": {"version": 3, "command_roots": [ROOT]},
}


def refused(read: Any, body: Any) -> str:
    with pytest.raises(Refused) as raised:
        read(body if isinstance(body, bytes) else text(body).encode())
    assert raised.value.__cause__ is None
    return raised.value.message


def test_a_desired_state_is_parsed() -> None:
    assert parse_desired_state(text(SPEC).encode()) == DesiredState(
        "node-1", 7, {"sysctl": {"vm.swappiness": 10}}, ({"allocation_id": "a"},)
    )


def test_a_missing_part_is_unmanaged_and_an_empty_one_is_managed() -> None:
    assert parse_desired_state(text(desired_state_body("n", 0, host={})).encode()) == DesiredState("n", 0, {}, None)
    assert parse_desired_state(text(desired_state_body("n", 0, devices=[])).encode()) == DesiredState("n", 0, None, ())
    assert refused(parse_desired_state, desired_state_body("n", 0)) == (
        'Invalid signed spec: it has neither host nor devices, nor "complete": true. Sign it again with sign_spec.'
    )


def test_a_spec_may_be_proto3_json_but_never_ambiguous() -> None:
    body = b'{\n "nodeId": "n", "generation": "7", "complete": true, "instances": [{"id": "vm"}]\n}\n'
    assert parse_desired_state(body) == DesiredState("n", 7, {}, (), complete=True, skipped=("instances",))
    assert "two spellings" in refused(parse_desired_state, body.replace(b"{\n", b'{"node_id": "m",'))
    assert "duplicate key" in refused(parse_desired_state, body.replace(b"{\n", b'{"complete": false,'))
    assert "true or false" in refused(parse_desired_state, body.replace(b"true", b'"false"'))
    for other in (body + b"{}", body + b"\xff", body.decode().encode("utf-16")):
        assert "not valid JSON" in refused(parse_desired_state, other)


def test_trust_bundles_and_join_responses_are_parsed() -> None:
    assert parse_trust_bundle(text(BUNDLE).encode()) == TrustBundle(3, frozenset({ROOT}))
    assert parse_join_response(text(JOIN).encode()) == JoinResponse("node-1", TrustBundle(3, frozenset({ROOT})))
    assert parse_trust_bundle(text({**BUNDLE, "command_roots": []}).encode()).command_roots == frozenset()


READERS: list[tuple[Any, dict[str, Any], str]] = [
    (parse_desired_state, SPEC, "signed spec"),
    (parse_trust_bundle, BUNDLE, "trust bundle"),
]
READERS += [(parse_join_response, JOIN, "join record")]


@pytest.mark.parametrize(("read", "body", "what"), READERS[1:])
def test_every_other_text_of_the_same_value_is_refused(read: Any, body: dict[str, Any], what: str) -> None:
    whole = text(body)
    others = {
        "white space": json.dumps(body, sort_keys=True),
        "another order": json.dumps(dict(sorted(body.items(), reverse=True)), separators=(",", ":")),
        "a key twice": '{"kind":"x",' + whole[1:],
        "the same key twice": whole[:-1] + "," + whole[1:],
        "trailing data": whole + "{}",
        "a newline": whole + "\n",
        "an escape": whole.replace("node_id", "node\\u005fid").replace("version", "versio\\u006e"),
        "a byte order mark": "\ufeff" + whole,
    }
    for name, other in others.items():
        assert refused(read, other.encode()).startswith(f"Invalid {what}: the body is not canonical JSON ("), name
    assert refused(read, whole.encode() + b"\xff").startswith(f"Invalid {what}: the body is not canonical JSON (")
    assert refused(read, whole.encode("utf-16")).startswith(f"Invalid {what}: the body is not canonical JSON (")


@pytest.mark.parametrize(("read", "body", "what"), READERS)
def test_a_wrong_kind_or_field_is_refused(read: Any, body: dict[str, Any], what: str) -> None:
    kind = body["kind"]
    for other in ({**body, "kind": "Other"}, {**body, "kind": None}, {**body, "kind": [kind]}, [body], None, 7, "x"):
        assert refused(read, other).startswith(f"Invalid {what}: the body is not a {kind}. ")
    for _read, another, _what in READERS:
        if another is not body:
            assert refused(read, another).startswith(f"Invalid {what}: the body is not a {kind}. ")
    assert refused(read, {**body, "node": "x"}).startswith(f"Invalid {what}: unknown {kind} field 'node'. ")
    for name in set(body) - {"kind", "host", "devices"}:
        less = {key: value for key, value in body.items() if key != name}
        assert refused(read, less).startswith(f"Invalid {what}: missing field {name}. ")


@pytest.mark.parametrize("value", [0, 2**63 - 1])
def test_the_smallest_and_largest_numbers_are_accepted(value: int) -> None:
    assert parse_desired_state(text({**SPEC, "generation": value}).encode()).generation == value
    assert parse_trust_bundle(text({**BUNDLE, "version": value}).encode()).version == value


@pytest.mark.parametrize("value", [-1, 2**63, True, "-7", str(2**63), None, [7], 10**39])
def test_a_number_must_be_a_63_bit_integer(value: Any) -> None:
    assert refused(parse_desired_state, {**SPEC, "generation": value}).startswith(
        "Invalid signed spec: generation must be "
    )
    assert refused(parse_trust_bundle, {**BUNDLE, "version": value}).startswith(
        "Invalid trust bundle: version must be "
    )
    inside = {**JOIN, "trust_bundle": {**JOIN["trust_bundle"], "version": value}}
    assert refused(parse_join_response, inside).startswith("Invalid join record: version must be ")


@pytest.mark.parametrize("number", ["7.0", "7e0", "07", "NaN", "Infinity", "1" * 5000, "0x7"])
def test_a_number_has_one_spelling(number: str) -> None:
    body = text(SPEC).replace('"generation":7', f'"generation":{number}')
    assert refused(parse_desired_state, body.encode()).startswith("Invalid signed spec: ")


@pytest.mark.parametrize(
    "value", ["", "a" * 129, "../etc", "-a", ".a", "a b", "a/b", "nöde", "a\n", "\u0430bc", None, 7, ["a"], {"a": 1}]
)
def test_an_invalid_node_id_is_refused(value: Any) -> None:
    assert "node_id must be " in refused(parse_desired_state, {**SPEC, "node_id": value})
    assert "node_id must be " in refused(parse_join_response, {**JOIN, "node_id": value})


@pytest.mark.parametrize(
    "value", ["", "a" * 65, "../etc", "Sysctl", "-a", "a_b", "a/b", "sysctl\n", "\u0455ysctl", None, 7]
)
def test_an_invalid_unit_name_is_refused(value: Any) -> None:
    message = refused(parse_desired_state, {**SPEC, "host": [{"unit": value, "settings": "{}"}]})
    assert message == (f"Invalid signed spec: {value!r} is not a valid unit name. Sign it again with sign_spec.")


def test_a_repeated_unit_is_refused() -> None:
    twice = [{"unit": "sysctl", "settings": "{}"}] * 2
    assert refused(parse_desired_state, {**SPEC, "host": twice}).startswith(
        "Invalid signed spec: sysctl is listed twice. "
    )


@pytest.mark.parametrize("host", [None, {}, "x", 7])
def test_a_host_section_is_a_list(host: Any) -> None:
    assert refused(parse_desired_state, {**SPEC, "host": host}).startswith(
        "Invalid signed spec: host must be a list of units. "
    )


@pytest.mark.parametrize(
    "entry", [{}, {"unit": "sysctl"}, {"unit": "sysctl", "settings": "{}", "more": 1}, "sysctl", None, [], 7]
)
def test_a_host_entry_has_exactly_two_fields(entry: Any) -> None:
    message = refused(parse_desired_state, {**SPEC, "host": [entry]})
    assert message.startswith("Invalid signed spec: each host entry must be a mapping of unit and settings. ")


@pytest.mark.parametrize("settings", [None, {}, [], 7, True])
def test_settings_must_be_a_string(settings: Any) -> None:
    message = refused(parse_desired_state, {**SPEC, "host": [{"unit": "sysctl", "settings": settings}]})
    assert message.startswith("Invalid signed spec: the settings of sysctl must be JSON text. ")


@pytest.mark.parametrize(
    "settings", ["", " {}", "{} ", '{"b":1,"a":1}', '{"a":1,"a":1}', '{"a":1.0}', '{"a":NaN}', "{}{}"]
)
def test_settings_are_canonical_too(settings: str) -> None:
    message = refused(parse_desired_state, {**SPEC, "host": [{"unit": "sysctl", "settings": settings}]})
    assert message.startswith("Invalid signed spec: the settings of sysctl are not canonical JSON (")


@pytest.mark.parametrize("settings", ["null", "[]", "7", '"{}"'])
def test_settings_are_a_mapping(settings: str) -> None:
    message = refused(parse_desired_state, {**SPEC, "host": [{"unit": "sysctl", "settings": settings}]})
    assert message.startswith("Invalid signed spec: the settings of sysctl must be a mapping. ")


@pytest.mark.parametrize("devices", [None, {}, "x", ["x"], [None], [[]]])
def test_devices_are_a_list_of_mappings(devices: Any) -> None:
    message = refused(parse_desired_state, {**SPEC, "devices": devices})
    assert message.startswith("Invalid signed spec: devices must be a list of assignments. ")


@pytest.mark.parametrize(
    "roots",
    [None, {}, ROOT, [ROOT.upper()], [ROOT[:-1]], [f"{ROOT}0"], [f"{ROOT}\n"], [f"sha256:{ROOT}"], [None], [[]]],
)
def test_roots_are_digests(roots: Any) -> None:
    message = refused(parse_trust_bundle, {**BUNDLE, "command_roots": roots})
    assert message.startswith(
        "Invalid trust bundle: command_roots must be a list of SHA-256 digests of 64 hex digits. "
    )


@pytest.mark.parametrize("inside", [None, [], {"version": 1}, {"version": 1, "command_roots": [], "more": 1}])
def test_a_join_response_contains_a_bundle(inside: Any) -> None:
    message = refused(parse_join_response, {**JOIN, "trust_bundle": inside})
    assert message.startswith("Invalid join record: trust_bundle must be a mapping of version and command_roots. ")


@pytest.mark.slow
def test_invalid_values_are_truncated_in_messages() -> None:
    long = "x" * 100_000
    entries = [{"unit": long, "settings": "{}"}, {"unit": "cpu", "settings": '{"a":1.' + "0" * 100_000 + "}"}]
    for change in ({"node_id": long}, {"generation": long}, {long: 1}, {"host": entries[:1]}, {"host": entries[1:]}):
        assert len(refused(parse_desired_state, {**SPEC, **change})) < 500
    twice = "".join(f'"{n}":1,"{n}":1,' for n in range(100_000))
    assert len(refused(parse_desired_state, b"{" + twice.encode() + b'"a":1}')) < 500


@pytest.mark.parametrize("deep", [65, 1_000, 100_000])
def test_deep_nesting_is_refused(deep: int) -> None:
    body = text(SPEC)[:-1] + ',"z":' + "[" * deep + "]" * deep + "}"
    assert "nested too deeply, more than 64 levels" in refused(parse_desired_state, body.encode())

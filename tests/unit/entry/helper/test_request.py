# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A helper request has exactly the fields of its op, or is refused with the reason."""

from __future__ import annotations

import json
import time
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.helper import request as asking
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import PROTOCOL, VERSION
from tests.unit.examples import examples

UNIT: dict[str, Any] = {
    "op": "host.unit",
    "unit": "sysctl",
    "settings": {"vm.swappiness": 10},
    "signed_spec": None,
    "max_disruption": "gpu",
    "check": False,
}
SECTION: dict[str, Any] = {
    "op": "host.section",
    **dict.fromkeys(("units", "wire_units", "known", "generation", "only", "label", "node_id", "site", "signed_spec")),
    "units": {"sysctl": {}},
    "plans": False,
    "fail_on": "failed",
    "fail_on_secrets": False,
    "max_disruption": "gpu",
    "check": False,
}
DEVICES: dict[str, Any] = {
    "op": "devices",
    **dict.fromkeys(("generation", "passthrough", "instances", "max_cdi_version", "slot_count", "acknowledge")),
    **dict.fromkeys(("signing_key", "node_id", "signed_spec")),
    "assignments": [],
    "check": False,
}
HOLD: dict[str, Any] = {"allocation_id": "alloc_1", "binding": "BINDING_HOLD", "devices": [{"id": "GPU-1"}]}
FILE: dict[str, Any] = {"op": "file.write", "kind": "cdi", "id": "alloc_1", "content": None}
SLICE: dict[str, Any] = {"op": "slice.apply", "slice": "bcd-alloc-alloc_1.slice", "limits": {}}
EACH = (UNIT, SECTION, DEVICES, FILE, SLICE, {"op": "host.info"}, {"op": "host.status"}, {"op": "host.doctor"})
BOTH = "To fix this, run the playbook bettercompute.bcd.enroll as root, which installs the collection's bcd program."


def read(sent: Any) -> Any:
    if isinstance(sent, dict):
        sent = {"protocol": PROTOCOL, **sent}
    return asking.parse_request(sent if isinstance(sent, bytes) else json.dumps(sent).encode())


def refused(sent: Any) -> str:
    with pytest.raises(Refused) as fault:
        read(sent)
    return fault.value.message


def test_a_unit_request_is_parsed_unchanged() -> None:
    found = read({**UNIT, "node_id": "node-1", "check": True})
    assert found == asking.UnitRequest("sysctl", asking.SingleUnitRequest({"vm.swappiness": 10}), True, "node-1")


def test_null_settings_differ_from_empty_settings() -> None:
    assert read({**UNIT, "settings": None}).options.settings is None
    assert read({**UNIT, "settings": {}}).options.settings == {}


def test_a_section_has_the_module_s_options_and_no_secrets() -> None:
    found = read({**SECTION, "plans": True})
    assert found.options.units == {"sysctl": {}}
    assert found.options.secrets is None
    assert found.plans is True
    assert found.check is False


def test_omitted_device_options_stay_omitted() -> None:
    sent = {**HOLD, "env": None, "limits": {"cpus": None, "mems": "0"}}
    found = read({**DEVICES, "assignments": [sent], "generation": 4})
    assert found.options.assignments == [{**HOLD, "limits": {"mems": "0"}}]
    assert found.options.generation == 4
    assert found.options.slot_count is None


@pytest.mark.parametrize("sent", EACH, ids=lambda sent: str(sent["op"]))
def test_an_unknown_field_is_refused_with_the_helper_s_version(sent: dict[str, Any]) -> None:
    told = refused({**sent, "busy_gpus": []})
    assert told == f"Invalid {sent['op']} request for bcd helper {VERSION}: unknown field 'busy_gpus'. {BOTH}"


@pytest.mark.parametrize("sent", EACH, ids=lambda sent: str(sent["op"]))
def test_every_field_but_a_module_s_option_is_required(sent: dict[str, Any]) -> None:
    required = {"host.unit": {"unit", "settings", "check"}, "host.section": {"plans", "check"}, "devices": {"check"}}
    for name in required.get(sent["op"], sent.keys() - {"op"}):
        told = refused({key: value for key, value in sent.items() if key != name})
        assert told == f"Invalid {sent['op']} request for bcd helper {VERSION}: missing field {name}. {BOTH}"


@pytest.mark.parametrize("sent", EACH, ids=lambda sent: str(sent["op"]))
@pytest.mark.parametrize("wrong", [1.5, [[]]], ids=str)
def test_field_types_are_enforced(sent: dict[str, Any], wrong: Any) -> None:
    for name in sent.keys() - {"op"}:
        if isinstance(wrong, list) and list in asking.OPS[sent["op"]][name]:
            continue
        told = refused({**sent, name: wrong})
        kind = "a list" if isinstance(wrong, list) else "a floating-point number"
        assert told.startswith(f"Invalid {sent['op']} request for bcd helper {VERSION}: {name} must be ")
        assert f", not {kind}. " in told


@pytest.mark.parametrize("value", [0, 1, "false", None])
def test_check_must_be_a_boolean(value: Any) -> None:
    assert ": check must be true or false, not " in refused({**UNIT, "check": value})


def test_a_boolean_is_not_a_number() -> None:
    assert ": generation must be an integer or null, not true or false." in refused({**SECTION, "generation": True})


@pytest.mark.parametrize("op", ["host.reboot", "", None, 7, ["host.unit"], "host.unit\u202e"])
def test_an_unknown_op_is_refused_with_the_helper_s_version(op: Any) -> None:
    told = refused({**UNIT, "op": op})
    known = "host.unit, host.section, devices, host.info, host.status, host.doctor, host.health, file.write"
    assert told == (
        f"The request has an unknown op {op!a}. bcd helper {VERSION} supports {known}, slice.apply, slice.remove. "
        + BOTH
    )


def test_a_missing_op_is_refused() -> None:
    assert refused({}).startswith(f"The request has no op. bcd helper {VERSION} supports host.unit, ")


@pytest.mark.parametrize("name", ["../etc", "Sysctl", "", "x" * 65, "-a", "a b", "sysctl\n", "a/b", "a.b", "é"])
@pytest.mark.parametrize("where", ["unit", "units", "wire_units", "known", "only"])
def test_an_invalid_unit_name_is_refused_in_every_field(where: str, name: str) -> None:
    sent = {
        "unit": {**UNIT, "unit": name},
        "units": {**SECTION, "units": {name: {}}},
        "wire_units": {**SECTION, "units": None, "wire_units": [{"unit": name, "settings": "{}"}]},
        "known": {**SECTION, "known": [name]},
        "only": {**SECTION, "only": [name]},
    }[where]
    assert refused(sent) == (
        f"Invalid unit name {name!a}: use up to 64 lower-case letters, digits or hyphens, with no leading hyphen."
    )


@pytest.mark.parametrize(
    ("sent", "why"),
    [
        ({**SECTION, "known": ["x"] * 65}, "host.section: known has 65 entries, and the limit is 64."),
        ({**SECTION, "only": ["x"] * 65}, "host.section: only has 65 entries"),
        ({**SECTION, "units": {f"x{n}": {} for n in range(65)}}, "host.section: units has 65 entries"),
        ({**SECTION, "units": None, "wire_units": [{"unit": "x", "settings": ""}] * 65}, "wire_units has 65 entries"),
        ({**DEVICES, "passthrough": [{}] * 4097}, "devices: passthrough has 4097 entries"),
        ({**DEVICES, "instances": [{}] * 4097}, "devices: instances has 4097 entries"),
        ({**SECTION, "node_id": "x" * 257}, "host.section: node_id is too long: use at most 256 characters."),
        ({**UNIT, "site": "x" * 257}, "host.unit: site is too long: use at most 256 characters"),
        ({**SECTION, "label": "x" * 257}, "host.section: label is too long: use at most 256 characters"),
        (
            {**SECTION, "generation": 2**63},
            "Invalid generation 9223372036854775808: use 0 to 9223372036854775807",
        ),
        ({**SECTION, "generation": -1}, "host.section: Invalid generation -1: use 0 to"),
        ({**DEVICES, "generation": -1}, "devices: Invalid generation -1: use 0 to"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_list_lengths_are_limited(sent: dict[str, Any], why: str) -> None:
    assert why in refused(sent)


def test_a_name_of_64_characters_is_valid() -> None:
    assert read({**UNIT, "unit": "x" * 64}).unit == "x" * 64


@pytest.mark.parametrize(
    ("text", "why"),
    [
        (b"", "Expecting value: line 1 column 1 (char 0)"),
        (b'{"op": "host.info"', "Expecting"),
        (b'{"op": "host.info", "op": "host.info"}', "duplicate key op"),
        (b'{"op": "host.info"} {}', "Extra data"),
        (b'{"op": "host.info"}\x00', "Extra data"),
        (b'\xef\xbb\xbf{"op": "host.info"}', "Unexpected UTF-8 BOM"),
        (b'{"op": "host.unit", "settings": {"a": 1, "a": 2}}', "duplicate key a"),
        (b'{"op": NaN}', "NaN is not a valid number"),
        (b'{"op": -Infinity}', "-Infinity is not a valid number"),
        (b'{"op": 1e999}', "too large or has too many digits"),
        (b'{"op": ' + b"1" * 41 + b"}", "a number has more than 40 digits"),
        (b'{"op": "\xff"}', "'utf-8' codec can't decode"),
        (b'{"op": "\\ud800"}', "it has an unpaired Unicode surrogate"),
        (b'{"\\ud800": 1}', "it has an unpaired Unicode surrogate"),
        (b"[" * 1_000_000, "it is nested too deeply"),
        (b'{"op": ' + b"[" * 70 + b"]" * 70 + b"}", "it is nested too deeply"),
    ],
)
def test_json_is_read_strictly(text: bytes, why: str) -> None:
    told = refused(text)
    assert told.startswith("The request is not valid JSON: ")
    assert why in told
    assert told.endswith(f". {BOTH}")
    assert len(told) < 300


@pytest.mark.parametrize(
    ("text", "kind"), [(b"[]", "a list"), (b"1", "an integer"), (b'"x"', "a string"), (b"null", "null")]
)
def test_a_request_must_be_an_object(text: bytes, kind: str) -> None:
    assert refused(text) == f"The request must be a JSON object, not {kind}. {BOTH}"


@pytest.mark.slow
def test_echoed_values_are_short_and_printable() -> None:
    for sent in (
        {**UNIT, "unit": "x" * 1_000_000},
        {**UNIT, "unit": "\x1b[31m\n" * 100},
        {**UNIT, "x" * 1_000_000: 1},
        {**UNIT, "max_disruption": "\u202e" * 1_000},
        b'{"' + b"k" * 500_000 + b'": 1, "' + b"k" * 500_000 + b'": 1}',
    ):
        told = refused(sent)
        assert len(told) < 400
        assert told.isprintable()


@pytest.mark.slow
def test_a_pathological_request_is_parsed_quickly() -> None:
    for sent in (
        b"[" * 2_000_000,
        b'{"a":' * 400_000,
        b'{"op": ' + b"1" * 2_000_000 + b"}",
        b"{" + b",".join(b'"%d":1' % number for number in range(150_000)) + b"}",
        b"{" + b'"a":1,' * 300_000 + b'"a":1}',
        b'{"op": [' + b"[]," * 600_000 + b"[]]}",
    ):
        begun = time.monotonic()
        refused(sent)
        assert time.monotonic() - begun < 10


# -- the fields of each op


def test_a_section_needs_exactly_one_source_of_units() -> None:
    both = {**SECTION, "wire_units": []}
    assert refused(both) == "host.section: units and wire_units are mutually exclusive."
    told = refused({**SECTION, "units": None})
    assert told == "host.section: One of units, wire_units or signed_spec is required."


@pytest.mark.parametrize("entry", [{}, "sysctl", {"unit": "sysctl"}, {"unit": "sysctl", "settings": "{}", "more": 1}])
def test_wire_units_are_pairs(entry: Any) -> None:
    told = refused({**SECTION, "units": None, "wire_units": [entry]})
    assert (
        told
        == f"host.section: Invalid wire_units entry {entry!r}: use an object with the keys unit and settings."[:400]
    )


def test_choices_are_enforced() -> None:
    assert refused({**UNIT, "max_disruption": "reboot"}) == (
        "host.unit: Invalid max_disruption 'reboot': use one of none, service, gpu."
    )
    assert "Invalid if_converged 'k8s-join': use one of mig-layout" in refused({**SECTION, "if_converged": "k8s-join"})
    assert "Invalid fail_on 'always': use one of terminal, failed, progressing, never" in refused(
        {**SECTION, "fail_on": "always"}
    )
    assert "Invalid kind 'ssh-key': use one of cdi, allocation-env, k8s-token" in refused({**FILE, "kind": "ssh-key"})


def test_an_empty_devices_request_is_refused() -> None:
    told = refused({**DEVICES, "assignments": None})
    assert told == "devices: One of assignments, acknowledge, signed_spec, passthrough or instances is required."
    assert refused({**DEVICES, "acknowledge": [{}]}).startswith("devices: acknowledge must be a list of event ids")


@pytest.mark.parametrize(
    ("assignment", "why"),
    [
        ({**HOLD, "busy": []}, "Unknown key 'assignments[0].busy': assignments accepts"),
        ("alloc_1", "assignments[0] must be a mapping, not a string ('alloc_1')"),
        ({**HOLD, "devices": [{"id": 5}]}, "assignments[0].devices[0].id must be a string, not an integer (5)"),
        ({**HOLD, "limits": {"memory": 1}}, "memory"),
    ],
)
def test_nested_device_options_are_validated(assignment: Any, why: str) -> None:
    told = refused({**DEVICES, "assignments": [assignment]})
    assert told.startswith("devices: ")
    assert why in told


@pytest.mark.parametrize("env", ["TOKEN=sesame", ["TOKEN=sesame", 5], {"TOKEN": "sesame"}])
def test_an_invalid_env_is_not_shown(env: Any) -> None:
    told = refused({**DEVICES, "assignments": [{**HOLD, "env": env}]})
    assert told == "devices: assignments[0].env must be a list of KEY=VALUE strings."


@pytest.mark.parametrize("name", ["", "../x", "a-b", "a.b", "x" * 81, "a/b", "a\n", "é"])
def test_an_invalid_id_is_refused(name: str) -> None:
    told = refused({**FILE, "id": name})
    assert told.startswith(f"file.write: Invalid id {ascii(name)[:77]}")
    assert ": use up to 80 letters, digits or underscores." in told


def test_the_file_kind_decides_whether_an_id_is_required() -> None:
    assert refused({**FILE, "id": None}) == "file.write: Kind cdi requires an id."
    token = {**FILE, "kind": "k8s-token"}
    assert refused(token) == "file.write: Kind k8s-token takes no id."
    assert read({**token, "id": None}) == asking.FileRequest("k8s-token", None, None)


def test_file_content_is_limited() -> None:
    assert read({**FILE, "content": "x" * 262144}).content == "x" * 262144
    assert refused({**FILE, "content": "x" * 262145}).startswith(
        "file.write: content exceeds the limit of 262144 characters"
    )


@pytest.mark.parametrize(
    "name",
    ["", "sshd.service", "bcd-alloc-.slice", "bcd-alloc-a-b.slice", "bcd-alloc-../x.slice", "bcd-alloc-a.slice\n"],
)
@pytest.mark.parametrize("op", ["slice.apply", "slice.remove"])
def test_only_hold_slices_are_accepted(op: str, name: str) -> None:
    sent = {"op": op, "slice": name, **({"limits": {}} if op == "slice.apply" else {})}
    assert refused(sent) == f"Invalid slice name {name!a}: use bcd-alloc-<id>.slice."


def test_slices_are_read() -> None:
    assert read(SLICE) == asking.SliceRequest("bcd-alloc-alloc_1.slice", {})
    assert read({"op": "slice.remove", "slice": "bcd-alloc-a.slice"}) == asking.SliceRequest("bcd-alloc-a.slice", None)


# -- whatever is sent, it is read or refused

JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=20),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=12), inner, max_size=4),
    max_leaves=12,
)
FIELDS = sorted({name for table in asking.OPS.values() for name in table})


@settings(max_examples=examples(150), deadline=None)
@given(st.binary(max_size=200))
def test_arbitrary_bytes_are_refused(data: bytes) -> None:
    with pytest.raises(Refused) as fault:
        asking.parse_request(data)
    assert fault.value.message.isprintable()


@pytest.mark.slow
@settings(max_examples=examples(300), deadline=None)
@given(st.sampled_from(EACH), st.dictionaries(st.sampled_from(FIELDS) | st.text(max_size=8), JSON, max_size=3))
def test_a_parsed_request_holds_exactly_the_sent_values(sent: dict[str, Any], more: dict[str, Any]) -> None:
    """A request with other values is refused, or read as of its op, with those values and its own fields alone."""
    whole = {**sent, **{name: value for name, value in more.items() if name != "op"}}
    found = told = None
    try:
        found = read(whole)
    except Refused as fault:
        told = fault.message
    if found is None:
        assert told
        return
    assert asking.op_name(found) == sent["op"]
    assert set(whole) <= {"op", *asking.OPS[sent["op"]]}
    for name, value in getattr(found, "params", found._asdict()).items():
        if name in whole and name not in ("assignments", "passthrough", "instances"):
            assert value == whole[name]


@pytest.mark.parametrize("sent", [UNIT, SECTION])
def test_declarations_are_bounded_lists_of_text(sent: dict[str, Any]) -> None:
    assert read({**sent, "jobs": ["batch-*"]}).options.jobs == ["batch-*"]
    assert "Invalid servers" in refused({**sent, "servers": [7]})
    assert "Invalid jobs" in refused({**sent, "jobs": ["x" * 257]})
    assert "the limit is 4096" in refused({**sent, "ignore_lost": ["mounts"] * 4097})

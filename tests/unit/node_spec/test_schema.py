# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""docs/node-spec.schema.json against the parser."""

from __future__ import annotations

import json

import pytest
from jsonschema import Draft202012Validator

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.assignment import LIMITS_FIELDS, SPEC_ASSIGNMENT
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.node_spec.document import KEYS, parse_node_spec
from tests import pki
from tests.manual import texts
from tests.node_spec_proto import STYLES, protojson
from tests.tools.paths import TOP

SCHEMA = json.loads((TOP / "docs/node-spec.schema.json").read_bytes())
UNIT = {"unit": "sysctl", "settings": "{}"}
HOLD = {"allocation_id": "a", "binding": "BINDING_HOLD", "devices": [{"id": "0"}]}
LIMITED = {**HOLD, "allocation_id": "b", "limits": {"memory_bytes": 2**40}, "env": ["A=b"]}
ENVELOPE = pki.ControlPlane().desired_state(devices=[])
VALID = [
    *(json.loads(protojson(style, generation=3, host=[UNIT], devices=[HOLD, LIMITED])) for style in STYLES),
    *(json.loads(protojson(style, generation=3, complete=True, instances=[{"id": "vm"}])) for style in STYLES),
    {"nodeId": "", "generation": "3", "host": [], "devices": [], "acknowledge": []},
    {"devices": [{**HOLD, "limits": None}, {**LIMITED, "limits": {"hugepages2mi": "1", "hugepages_1gi": 1}}]},
    {"kind": "NodeSpec", "host": {"sysctl": {}}},
    {"acknowledge": ["bound-1"]},
    {**ENVELOPE, "acknowledge": [], "trustBundle": None},
]
INVALID = [
    {},
    {"device": []},
    {"host": [], "instance": []},
    {"host": [], "kind": "NodeStatus"},
    {"host": [], "generation": -1},
    {"host": [], "generation": "x"},
    {"host": [], "generation": 2**63},
    {"host": [], "complete": "yes"},
    {"host": [], "nodeId": "a b"},
    {"host": None},
    {"host": [{"unit": "sysctl"}]},
    {"host": {"sysctl": []}},
    {"acknowledge": [1]},
    {"devices": [{"binding": "BINDING_HOLD", "devices": [{"id": "0"}]}]},
    {"devices": [{**HOLD, "allocationId": "a"}]},
    {**ENVELOPE, "generation": 1},
    {**ENVELOPE, "certificates": []},
]
INVALID_ASSIGNMENTS = [
    *({name: HOLD[name] for name in HOLD if name != missing} for missing in ("binding", "devices")),
    {**HOLD, "allocation_id": "job-1"},
    {**HOLD, "devices": []},
    {**HOLD, "env": ["A"]},
    {**HOLD, "limits": {"memory": 1}},
]


@pytest.mark.parametrize("spec", VALID)
def test_both_accept(spec):
    Draft202012Validator(SCHEMA).validate(spec)
    parse_node_spec(json.dumps(spec).encode())


@pytest.mark.parametrize("spec", INVALID)
def test_both_refuse(spec):
    assert not Draft202012Validator(SCHEMA).is_valid(spec)
    with pytest.raises(Refused):
        parse_node_spec(json.dumps(spec).encode())


@pytest.mark.parametrize("assignment", INVALID_ASSIGNMENTS)
def test_both_reject_an_assignment(assignment):
    spec = {"devices": [assignment]}
    assert not Draft202012Validator(SCHEMA).is_valid(spec)
    [rejected] = parse_node_spec(json.dumps(spec).encode()).devices["rejected"]
    assert rejected["allocation_id"] == assignment["allocation_id"]


def test_the_schema_has_every_key_and_takes_the_manuals_spec():
    Draft202012Validator.check_schema(SCHEMA)
    assignment = SCHEMA["$defs"]["assignment"]
    assert set(KEYS) <= SCHEMA["$defs"]["spec"]["properties"].keys()
    assert {field.wire for field in SPEC_ASSIGNMENT} <= assignment["properties"].keys()
    assert {field.wire for field in LIMITS_FIELDS} <= assignment["properties"]["limits"]["properties"].keys()
    Draft202012Validator(SCHEMA).validate(json.loads(texts("control-planes: Send a spec", "json")[0]))

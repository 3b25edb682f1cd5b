# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The controller reads the content of a signed spec without verifying it."""

from __future__ import annotations

import base64
import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.document import fleet_document, verdict
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.signed_spec import (
    read_unverified,
)
from tests import pki

PLANE = pki.ControlPlane()
SECTION = {"sysctl": {"vm.swappiness": 10}}
HOLD = {"allocation_id": "alloc_1", "binding": "BINDING_HOLD", "devices": [{"id": "GPU-1"}]}
SPEC = PLANE.desired_state("node-1", 3, SECTION, [HOLD])


def test_a_spec_gives_its_node_generation_and_managed_sections() -> None:
    whole = {"node_id": "node-1", "generation": 3, "units": SECTION, "devices": [HOLD]}
    assert read_unverified(SPEC) == whole
    assert read_unverified(json.dumps(SPEC)) == whole  # as the command line gives it
    assert read_unverified(PLANE.desired_state(host={})) == {"node_id": "node-1", "generation": 1, "units": {}}
    assert read_unverified(PLANE.desired_state(devices=[])) == {"node_id": "node-1", "generation": 1, "devices": []}


def of(text: str) -> dict[str, Any]:
    return {**SPEC, "body": base64.b64encode(text.encode()).decode()}


@pytest.mark.parametrize(
    "spec",
    [
        None,
        "",
        "no JSON",
        "[]",
        5,
        {},
        {"body": 5},
        {"body": "AAAA"},
        {"body": "a"},
        of("{}"),
        of("[]"),
        of("5"),
        of('{"generation":1,"node_id":"n","host":[],"host":[]}'),
        of('{"generation":1,"host":5,"node_id":"n"}'),
        of('{"generation":1,"host":[5],"node_id":"n"}'),
        of('{"generation":1,"host":[{"settings":{},"unit":"sysctl"}],"node_id":"n"}'),
        of('{"generation":1,"host":[{"settings":"[5]","unit":"sysctl"}],"node_id":"n"}'),
        of('{"devices":[5],"generation":1,"node_id":"n"}'),
        of("[" * 5000),
    ],
)
def test_an_unparsable_spec_gives_nothing_and_is_left_to_the_host(spec: Any) -> None:
    assert read_unverified(spec) == {}


def test_a_host_whose_spec_manages_no_unit_is_in_the_report_and_fails_nothing() -> None:
    skipped = {"changed": False, "skipped": True, "skip_reason": "Conditional result was False"}
    host = fleet_document({"a": skipped})["hosts"]["a"]
    assert host["state"] == "converged"
    assert host["units"] == []
    assert host["message"] == ""
    assert verdict(skipped, "progressing") == ""

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The helper serves only clients of its own major release, and gets each option as the client has it."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import (
    HoldsOptions,
    SectionOptions,
    SingleUnitRequest,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.helper import request, service
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import PROTOCOL, VERSION
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.helper_client import client
from tests.unit.entry.helper import helped
from tests.unit.fakes.fake_host import FakeHost

SYSCTL = {"vm.swappiness": 10}
HOLD = {"allocation_id": "job", "binding": "BINDING_HOLD", "devices": [{"id": "0"}]}
REQUESTS = (
    {**helped.UNIT, "settings": SYSCTL},
    {**helped.SECTION, "units": {"sysctl": SYSCTL}},
    {**helped.DEVICES, "assignments": []},
    {"op": "file.write", "kind": "k8s-token", "id": None, "content": "abcdef.0123456789abcdef"},
    {"op": "host.health", "check": False},
    {"op": "host.status"},
)


def test_the_protocol_is_the_major_release():
    """The next major release raises it as soon as the requests change."""
    assert max(int(VERSION.partition(".")[0]), 3) == PROTOCOL


@pytest.mark.parametrize("fields", REQUESTS, ids=lambda fields: fields["op"])
@pytest.mark.parametrize("stamp", [{}, {"protocol": PROTOCOL + 1}], ids=["older", "newer"])
def test_a_client_of_another_major_release_is_refused_before_any_change(monkeypatch, fields, stamp):
    host = helped.stand_in(monkeypatch, FakeHost())

    response = json.loads(service.answer(json.dumps({**fields, **stamp}).encode(), helped.PEER))

    assert response["reason"] == "Refused"
    assert "another major release" in response["msg"]
    assert "bettercompute.bcd.enroll" in response["msg"]
    assert helped.untouched(host)


def send(options):
    if isinstance(options, SingleUnitRequest):
        return client.unit_by_helper("sysctl", options, False)
    if isinstance(options, SectionOptions):
        return client.section_by_helper(options, False, False)
    return client.holds_by_helper(options, False)


@pytest.mark.parametrize(
    "options",
    [
        SingleUnitRequest(SYSCTL),
        SingleUnitRequest(SYSCTL, exclusive=False, remove=True),
        SingleUnitRequest(SYSCTL, exclusive=True, spare_driver=False),
        SingleUnitRequest(None),
        SectionOptions(units={}),
        SectionOptions(units={}, writer="inventory", fail_on="failed", keep_units=False, spare_driver=False),
        HoldsOptions(assignments=[HOLD], state="absent"),
        HoldsOptions(assignments=[], exclusive=True, writer="inventory"),
    ],
)
def test_the_helper_gets_the_options_of_the_client(monkeypatch, options):
    monkeypatch.setattr(client, "_call", lambda fields, *_secrets: {"protocol": PROTOCOL, **fields})
    assert request.parse_request(json.dumps(send(options)).encode()).options == options

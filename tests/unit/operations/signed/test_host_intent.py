# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The host_intent module reports a verified spec's content and records nothing."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.signed.host_intent import (
    NEEDS_ROOT,
    intent_result,
)
from tests.pki import ControlPlane
from tests.unit.fakes.fake_host import FakeHost

PLANE = ControlPlane()
HELD: dict[str, Any] = {
    "allocation_id": "alloc_1",
    "binding": "BINDING_HOLD",
    "devices": [{"id": "GPU-1"}],
    "env": ["A=secret", "B="],
}
SPEC = PLANE.desired_state(generation=9, host={"sysctl": {"vm.swappiness": 10}}, devices=[HELD])


@pytest.fixture
def host(monkeypatch: pytest.MonkeyPatch) -> FakeHost:
    """The machine that the module opens, whose root pins the root of PLANE."""
    host = FakeHost({CONFIG: PLANE.config()})
    monkeypatch.setattr(machine, "open_machine", lambda: host)
    return host


def test_the_spec_is_reported_without_env_values(host: FakeHost) -> None:
    assert intent_result(SPEC) == {
        "changed": False,
        "node_id": "node-1",
        "generation": 9,
        "units": {"sysctl": {"vm.swappiness": 10}},
        "devices": [{**HELD, "env": ["A=(not shown)", "B=(not shown)"]}],
    }
    assert host.calls == []


@pytest.mark.parametrize("env", ["A=secret", {"A": "secret"}, ["secret"], [{"A": "secret"}], [["A=secret"]]])
def test_a_malformed_env_is_hidden_too(host: FakeHost, env: Any) -> None:
    """No host would apply this spec, but a third-party signer may have signed it."""
    told = intent_result(PLANE.desired_state(devices=[{**HELD, "env": env}]))
    assert told["devices"][0]["allocation_id"] == "alloc_1"
    assert "secret" not in str(told)
    assert host.calls == []


def test_unmanaged_parts_are_null(host: FakeHost) -> None:
    assert intent_result(PLANE.desired_state(devices=[]))["units"] is None
    assert intent_result(PLANE.desired_state(host={}))["devices"] is None
    assert host.calls == []


@pytest.mark.parametrize(
    ("spec", "said"),
    [
        (ControlPlane().desired_state(host={}), "is not a root CA that this host trusts"),
        ({**SPEC, "signature": "AAAA"}, "The signature of signed_spec is invalid"),
        ({}, "Cannot parse signed_spec: missing field body"),
    ],
)
def test_an_untrusted_spec_is_refused(host: FakeHost, spec: Any, said: str) -> None:
    told = intent_result(spec)
    assert said in told.pop("msg")
    assert told == {"changed": False, "reason": "Refused", "retryable": False}
    assert host.calls == []


def test_an_account_that_cannot_read_the_pins_gets_no_content(host: FakeHost) -> None:
    host.user, host.unreadable = 1000, {CONFIG}
    told = intent_result(SPEC)
    assert told == {"changed": False, "reason": "StepFailed", "retryable": False, "msg": NEEDS_ROOT}

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The gate: when a signature is required, when a spec is recorded, and how it works without root."""

from __future__ import annotations

import builtins
import errno
import json
import sys
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.node_spec.gate import (
    Intent,
    apply_gate,
    verify_spec,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import BcdError, Refused, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.accepted_spec import (
    ACCEPTED_STATE_FILE,
    JOIN_RECORD_FILE,
    parse,
)
from tests.pki import ControlPlane
from tests.unit.fakes.fake_host import FakeHost

PLANE = ControlPlane()
WANTED = {"sysctl": {"vm.swappiness": 10}}
SPEC = PLANE.desired_state(generation=3, host=WANTED)
INTENT = Intent("node-1", 3, WANTED, None)
CONFIGS = {(root, join): PLANE.config(None if root else (), join) for root in (True, False) for join in (True, False)}
ROOTLESS = PLANE.join_response(roots=[])
UNSIGNED = "a signed spec, but none was given. Create one with the sign_spec module and pass it as signed_spec."
MISSING = (
    "Signatures need the Python package cryptography, which this host's Python lacks. Install python3-cryptography."
)


def pinned(root: bool = True, join: bool = False, record: Any = None) -> FakeHost:
    host = FakeHost({CONFIG: CONFIGS[root, join]})
    if record is not None:
        host.files[JOIN_RECORD_FILE] = File(json.dumps(record), 0o600)
    return host


def refused(host: Any, spec: Any = None) -> str:
    with pytest.raises(Refused) as raised:
        verify_spec(host, spec)
    return raised.value.message


# -- when a signature is required


def test_a_host_without_pins_requires_and_verifies_no_signature() -> None:
    for host in (FakeHost(), FakeHost({CONFIG: "[host]\nunits = true\n"})):
        assert verify_spec(host, None) is None
        assert refused(host, SPEC) == (
            f"signed_spec is set, but this host has no pinned signer. Pin one in {CONFIG} (command_root_sha256 or "
            "join_signing_key_pin) with the enroll playbook, or omit signed_spec."
        )
        assert host.calls == []


def test_a_pinned_root_ca_always_requires_a_signature() -> None:
    why = f"command_root_sha256 in root's config.toml requires {UNSIGNED}"
    for host in (
        pinned(),
        pinned(join=True, record=ROOTLESS),
        pinned(join=True, record=ControlPlane().join_response(roots=[])),
    ):
        assert refused(host) == why
        assert host.calls == []


def test_a_pin_is_honoured_in_any_table() -> None:
    host = FakeHost({CONFIG: f"[helper]\n{CONFIGS[True, False]}"})
    assert refused(host) == f"command_root_sha256 in root's config.toml requires {UNSIGNED}"
    assert verify_spec(host, SPEC) == INTENT


def test_a_pinned_key_requires_a_signature_by_default() -> None:
    assert refused(pinned(root=False, join=True)) == f"join_signing_key_pin in root's config.toml requires {UNSIGNED}"
    joined = PLANE.join_response(roots=[PLANE.root])
    assert refused(pinned(False, True, joined)) == f"This host's join record lists root CAs and requires {UNSIGNED}"
    assert verify_spec(pinned(False, True, ROOTLESS), None) is None


def test_a_bundle_with_roots_makes_signatures_required() -> None:
    host = pinned(False, True, ROOTLESS)
    assert verify_spec(host, None) is None
    spec = PLANE.desired_state(generation=3, host=WANTED, bundle=PLANE.trust_bundle(2, [PLANE.root]))
    assert verify_spec(PredictedHost(host), spec) == INTENT
    assert verify_spec(host, None) is None  # a check has bound nothing
    assert verify_spec(host, spec) == INTENT
    assert refused(host) == f"Trust bundle 2, which this host accepted, lists root CAs and requires {UNSIGNED}"
    rootless = PLANE.desired_state(generation=4, host=WANTED, bundle=PLANE.trust_bundle(3, []))
    assert "No root CA is trusted for signed_spec: its trust_bundle lists none." in refused(host, rootless)


def test_a_damaged_accepted_spec_file_blocks_every_spec() -> None:
    host = pinned(False, True, ROOTLESS)
    host.put(ACCEPTED_STATE_FILE, "{")
    for spec in (None, SPEC):
        with pytest.raises(StepFailed, match=r"helper-intent\.json is not a valid state file of version 1"):
            verify_spec(host, spec)
    assert host.calls == []


# -- the accepted spec


def test_an_accepted_spec_is_recorded_once() -> None:
    host = pinned()
    assert verify_spec(host, SPEC) == INTENT
    assert host.calls == [f"write {ACCEPTED_STATE_FILE}"]
    assert host.files[ACCEPTED_STATE_FILE].mode == 0o600
    assert parse(host.text(ACCEPTED_STATE_FILE)).envelope == SPEC
    assert verify_spec(host, SPEC) == INTENT
    assert host.calls == [f"write {ACCEPTED_STATE_FILE}"]


def test_check_mode_records_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    def written(_predicted: PredictedHost, path: str, _text: str, _mode: int) -> None:
        raise AssertionError(path)

    monkeypatch.setattr(PredictedHost, "write", written)
    host = pinned()
    assert verify_spec(PredictedHost(host), SPEC) == INTENT
    assert host.calls == []


def test_a_spec_is_not_recorded_if_the_options_disagree() -> None:
    host = pinned()
    seen: list[Intent] = []

    def disagree(intent: Intent) -> None:
        seen.append(intent)
        raise Refused("another")

    with pytest.raises(Refused, match=r"^another$"):
        apply_gate(host, SPEC, disagree)
    assert seen == [INTENT]
    assert host.calls == []
    assert apply_gate(host, SPEC, lambda intent: intent.generation) == 3
    assert host.calls == [f"write {ACCEPTED_STATE_FILE}"]


def test_a_spec_that_cannot_be_recorded_is_not_applied(monkeypatch: pytest.MonkeyPatch) -> None:
    host = pinned()

    def full(_path: str, _text: str, _mode: int) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(host, "write", full)
    with pytest.raises(StepFailed) as raised:
        verify_spec(host, SPEC)
    assert raised.value.message == (
        f"Cannot save the signed spec in {ACCEPTED_STATE_FILE}: No space left on device (free some disk space)."
    )


# -- non-root accounts


def test_an_account_that_cannot_see_the_pins_plans_unverified() -> None:
    host = pinned()
    host.user, host.unreadable = 1000, {CONFIG}
    predicted = PredictedHost(host)
    assert verify_spec(predicted, None) is None
    assert verify_spec(predicted, SPEC) == INTENT
    with pytest.raises(Refused, match="expected Base64 text"):
        verify_spec(predicted, {**SPEC, "body": "?"})


@pytest.mark.parametrize("path", [JOIN_RECORD_FILE, ACCEPTED_STATE_FILE])
def test_an_account_that_cannot_read_the_state_files_plans_unverified(path: str) -> None:
    host = pinned(False, True, ROOTLESS)
    host.user, host.unreadable = 1000, {path}
    predicted = PredictedHost(host)
    assert verify_spec(predicted, SPEC) == INTENT
    assert verify_spec(predicted, None) is None


def test_a_real_run_never_continues_unverified() -> None:
    for path in (CONFIG, JOIN_RECORD_FILE, ACCEPTED_STATE_FILE):
        host = pinned(False, True, ROOTLESS)
        host.unreadable = {path}
        for spec in (None, SPEC):
            with pytest.raises(BcdError, match="Permission denied"):
                verify_spec(host, spec)
        assert host.calls == []


# -- without cryptography


@pytest.fixture
def bare(monkeypatch: pytest.MonkeyPatch) -> None:
    """A host's Python that has no cryptography."""
    there = builtins.__import__

    def missing(name: str, *given: Any, **options: Any) -> Any:
        if name.partition(".")[0] == "cryptography":
            raise ModuleNotFoundError(f"No module named {name!r}")
        return there(name, *given, **options)

    for name in [name for name in sys.modules if name.partition(".")[0] == "cryptography"]:
        monkeypatch.delitem(sys.modules, name)
    monkeypatch.setattr(builtins, "__import__", missing)


@pytest.mark.usefixtures("bare")
def test_without_cryptography_unsigned_works_where_nothing_is_pinned() -> None:
    assert verify_spec(FakeHost(), None) is None


@pytest.mark.usefixtures("bare")
def test_without_cryptography_a_pinned_host_refuses_specs() -> None:
    host = pinned()
    assert refused(host, SPEC) == MISSING
    assert refused(host) == f"command_root_sha256 in root's config.toml requires {UNSIGNED}"
    assert refused(pinned(False, True)) == f"join_signing_key_pin in root's config.toml requires {UNSIGNED}"
    joined = pinned(False, True, ROOTLESS)
    assert refused(joined) == refused(joined, SPEC) == MISSING
    assert host.calls == joined.calls == []

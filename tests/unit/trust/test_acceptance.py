# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Accepting signed specs: root CAs and their rotation, node identity, generations and the saved state."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.acceptance import (
    accept,
    verify_join_record,
    why_signature_required,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.accepted_spec import (
    ACCEPTED_STATE_FILE,
    FILE,
    JOIN_RECORD_FILE,
    AcceptedState,
    parse,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.envelope import (
    JoinResponse,
    TrustBundle,
    parse_envelope,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.pins import Pins
from tests import pki
from tests.pki import Certified, ControlPlane

NOTHING = AcceptedState()
NOW = 1_800_000_000
DAY = 86_400
PLANE = ControlPlane()
OLD, NEW = PLANE.root, pki.root("bcd root 2")
NEW_WORKER = NEW.worker()
BY_ROOT = Pins(frozenset({OLD.digest}))
BY_KEY = Pins(join_key=PLANE.join.pin)
BOTH = Pins(frozenset({OLD.digest, NEW.digest}), PLANE.join.pin)


def take(
    spec: dict[str, Any], pins: Pins = BY_ROOT, memory: AcceptedState = NOTHING, record: Any = None, now: int = NOW
) -> AcceptedState:
    """Accept the spec and return the new state, after a round trip through its file."""
    text = record if record is None or isinstance(record, str) else json.dumps(record)
    return parse(FILE.render(accept(parse_envelope(spec), pins, text, memory, now).memory))


def refused(*given: Any, **named: Any) -> str:
    with pytest.raises(Refused) as raised:
        take(*given, **named)
    return raised.value.message


def spec(generation: int = 1, node_id: str = "node-1", **said: Any) -> dict[str, Any]:
    return PLANE.desired_state(node_id=node_id, generation=generation, host={"sysctl": {"a.b": generation}}, **said)


def record(node_id: str = "node-1", version: int = 1, roots: Iterable[Certified] = (OLD,)) -> dict[str, Any]:
    return PLANE.join_response(node_id, version, roots)


def bundle(version: int, *roots: Certified) -> dict[str, Any]:
    return PLANE.trust_bundle(version, roots)


# Roots


def test_a_spec_under_a_pinned_root_is_accepted() -> None:
    made = spec(3)
    accepted = accept(parse_envelope(made), BY_ROOT, None, AcceptedState(), NOW)
    assert accepted.spec.host == {"sysctl": {"a.b": 3}}
    memory = accepted.memory
    assert memory.node_id == "node-1"
    assert memory.generation == 3
    assert memory.envelope == made
    assert memory.bundle_version == -1
    assert memory.bundle_key == ""
    assert memory.signed is False


def test_a_bundle_is_ignored_without_a_pinned_join_key() -> None:
    """The bundle cannot be verified, so only the pinned roots are trusted."""
    memory = take(spec(bundle=bundle(9, NEW)))
    assert memory.bundle_version == -1
    assert memory.signed is False
    forged = PLANE.trust_bundle(9, [NEW], signer=pki.root("join"))
    assert "is not a root CA that this host trusts" in refused(spec(signer=NEW_WORKER, bundle=forged))


def test_the_roots_in_the_join_record_are_trusted() -> None:
    assert take(spec(), BY_KEY, record=record()).node_id == "node-1"
    assert "is not a root CA that this host trusts" in refused(spec(signer=NEW_WORKER), BY_KEY, record=record())


def test_with_the_key_alone_a_spec_needs_a_bundle() -> None:
    assert refused(spec(), BY_KEY) == (
        "No root CA is trusted for signed_spec: it has no trust_bundle, and this host has no join record that lists "
        "one. Include a trust_bundle that lists the signer's root CA."
    )
    assert take(spec(bundle=bundle(1, OLD)), BY_KEY).bundle_version == 1


@pytest.mark.parametrize("joined", [None, record(), record(roots=())])
def test_a_bundle_without_roots_is_refused(joined: Any) -> None:
    for pins in (BY_KEY, BOTH):
        assert refused(spec(bundle=bundle(2)), pins, record=joined) == (
            "No root CA is trusted for signed_spec: its trust_bundle lists none. Include a trust_bundle that lists "
            "the signer's root CA."
        )


def test_a_rotation_adds_a_root_switches_to_it_and_drops_the_old_one() -> None:
    joined = record()
    memory = take(spec(1), BY_KEY, record=joined)
    memory = take(spec(2, bundle=bundle(2, OLD, NEW)), BY_KEY, memory, joined)  # added
    assert memory.bundle_version == 2
    assert memory.signed is True
    memory = take(spec(3, signer=NEW_WORKER, bundle=bundle(2, OLD, NEW)), BY_KEY, memory, joined)  # switched
    memory = take(spec(4, signer=NEW_WORKER, bundle=bundle(3, NEW)), BY_KEY, memory, joined)  # dropped
    assert "is not a root CA that this host trusts" in refused(spec(5, bundle=bundle(3, NEW)), BY_KEY, memory, joined)
    assert refused(spec(5, bundle=bundle(2, OLD, NEW)), BY_KEY, memory, joined) == (
        "The trust bundle has version 2, but this host has accepted version 3. Rollbacks are refused: use the latest "
        "version."
    )
    for signer in (PLANE.worker, NEW_WORKER):  # nor does the record bring its root back
        assert refused(spec(5, signer=signer), BY_KEY, memory, joined) == (
            "signed_spec has no trust_bundle, but this host has accepted bundle version 3, which may have changed "
            "the root CAs. Include the current bundle in the spec."
        )
    assert take(spec(5, signer=NEW_WORKER, bundle=bundle(3, NEW)), BY_KEY, memory, joined).generation == 5


def test_a_bundle_older_than_the_join_record_is_a_rollback_too() -> None:
    joined = record(version=5, roots=[NEW])
    assert refused(spec(bundle=bundle(4, OLD)), BY_KEY, record=joined) == (
        "The trust bundle has version 4, but this host has accepted version 5. Rollbacks are refused: use the latest "
        "version."
    )


def test_a_newer_join_record_is_trusted_without_a_bundle() -> None:
    memory = take(spec(1, bundle=bundle(2, OLD)), BY_KEY, record=record())
    joined = record(version=3, roots=[NEW])
    assert take(spec(2, signer=NEW_WORKER), BY_KEY, memory, joined).generation == 2
    assert "is not a root CA that this host trusts" in refused(spec(2), BY_KEY, memory, joined)


def test_a_bundle_version_cannot_change_its_content() -> None:
    expected_text = "with different root CAs. Issue the change under a higher version."
    memory = take(spec(1, bundle=bundle(2, OLD)), BY_KEY)
    assert expected_text in refused(spec(2, bundle=bundle(2, OLD, NEW)), BY_KEY, memory)
    assert expected_text in refused(spec(1, bundle=bundle(1, OLD, NEW)), BY_KEY, record=record())
    assert take(spec(1, bundle=bundle(1, OLD)), BY_KEY, record=record()).bundle_version == 1


def test_a_bundle_from_another_key_is_refused() -> None:
    forged = PLANE.trust_bundle(9, [NEW], signer=pki.root("join"))
    assert "but root's config.toml pins" in refused(spec(signer=NEW_WORKER, bundle=forged), BY_KEY)
    worker = PLANE.trust_bundle(9, [NEW], signer=PLANE.worker)
    assert "but root's config.toml pins" in refused(spec(signer=NEW_WORKER, bundle=worker), BY_KEY)


def test_join_responses_and_bundles_are_not_interchangeable() -> None:
    message = refused(spec(bundle=record()), BY_KEY)
    assert "did not sign this body as a trust-bundle" in message
    assert "did not sign this body as a join-response" in refused(spec(), BY_KEY, record=bundle(1, OLD))


def test_a_bundle_can_only_narrow_the_pinned_roots() -> None:
    """With both pins a bundle can remove roots but not add any."""
    third = pki.root("bcd root 3")
    expected_text = "is not a root CA that this host trusts"
    assert take(spec(bundle=bundle(2, OLD, third)), BOTH).bundle_version == 2
    assert expected_text in refused(spec(signer=third.worker(), bundle=bundle(2, OLD, third)), BOTH)
    assert expected_text in refused(spec(signer=NEW_WORKER, bundle=bundle(2, OLD, third)), BOTH)
    assert take(spec(signer=NEW_WORKER), BOTH).node_id == "node-1"
    memory = take(spec(bundle=bundle(2, OLD, third)), BOTH)
    assert "has no trust_bundle, but this host has accepted bundle version 2" in refused(spec(2), BOTH, memory)


def test_bundle_versions_are_tracked_per_pinned_key() -> None:
    memory = take(spec(1, bundle=bundle(7, OLD)), BY_KEY)
    other = ControlPlane()
    pins = Pins(join_key=other.join.pin)
    made = other.desired_state(generation=2, host={}, bundle=other.trust_bundle(1, [other.root]))
    moved = take(made, pins, memory)
    assert moved.bundle_version == 1
    assert moved.bundle_key == other.join.pin


def test_bundles_under_a_previous_join_key_do_not_require_signatures() -> None:
    """Its join record had roots once, and has none now: no bundle of its own has said otherwise."""
    memory = take(spec(1, bundle=bundle(7, OLD)), BY_KEY)
    other = ControlPlane()
    pins = Pins(join_key=other.join.pin)
    made = other.desired_state(generation=2, host={})
    moved = take(made, pins, memory, other.join_response("node-1", 1, [other.root]))
    assert moved.bundle_version == -1
    assert moved.bundle_key == other.join.pin
    assert moved.signed is False
    assert why_signature_required(pins, json.dumps(other.join_response("node-1", 2, [])), moved) == ""


# Node identity

ANOTHER = (
    "The signed spec is for node node-2, but this host is node-1. Use the spec signed for node-1. To make this host "
    f"node-2, enroll it with that node's join record or, if there is none, move {ACCEPTED_STATE_FILE} away as root."
)


def test_the_first_spec_sets_the_node_id_without_a_join_record() -> None:
    memory = take(spec(1))
    assert refused(spec(2, "node-2"), memory=memory) == ANOTHER


def test_the_join_record_sets_the_node_id_from_the_start() -> None:
    assert refused(spec(1, "node-2"), BY_KEY, record=record()) == ANOTHER


def test_a_new_join_record_changes_the_node_and_resets_the_generation() -> None:
    memory = take(spec(9), BY_KEY, record=record())
    joined = record("node-2")
    assert "is for node node-1, but this host is node-2" in refused(spec(10), BY_KEY, memory, joined)
    moved = take(spec(1, "node-2"), BY_KEY, memory, joined)
    assert moved.node_id == "node-2"
    assert moved.generation == 1
    assert "is for node node-2, but this host is node-1" in refused(spec(2, "node-2"), BY_KEY, moved, record())


def test_a_join_record_overrides_the_node_of_an_earlier_spec() -> None:
    memory = take(spec(9, "node-2", bundle=bundle(3, OLD)), BY_KEY)
    moved = take(spec(1, bundle=bundle(3, OLD)), BY_KEY, memory, record(version=3))
    assert moved.node_id == "node-1"
    assert moved.generation == 1
    assert moved.bundle_version == 3
    assert moved.signed is True


def test_a_record_that_the_pinned_key_did_not_sign_refuses_everything() -> None:
    forged = PLANE.join_response("node-1", 1, [OLD], signer=pki.root("join"))
    for pins in (BY_KEY, BOTH):
        assert "The join record is signed with the key" in refused(spec(), pins, record=forged)
        message = refused(spec(bundle=bundle(2, OLD)), pins, record=forged)
        assert "The join record is signed with the key" in message


def test_a_record_without_the_pin_refuses_everything() -> None:
    assert refused(spec(), BY_ROOT, record=record()) == (
        "Cannot verify the join record: root's config.toml has no join_signing_key_pin. Pin the key, or move "
        f"{JOIN_RECORD_FILE} away."
    )


TWICE = '{"signature":"AAAA",' + json.dumps(record())[1:]  # the second one is the right one


@pytest.mark.parametrize(
    "text",
    ["", "{", "[" * 100_000, "{}", "null", '{"body":"","body":""}', TWICE, "\udc80"],
    ids=["empty", "cut", "deep", "no envelope", "nothing", "a field twice", "a key twice", "a byte"],
)
def test_a_damaged_record_refuses_everything(text: str) -> None:
    assert refused(spec(), BY_KEY, record=text) == (
        f"{JOIN_RECORD_FILE} is not a valid join record. Have the control plane sign a new one for this host and run "
        "the enroll playbook, or move the file away."
    )


@pytest.mark.parametrize("value", [None, [], {}, {"body": "e30="}])
def test_a_malformed_join_record_is_refused(value: Any) -> None:
    with pytest.raises(Refused, match=r"^Cannot parse join record: (expected a mapping|missing field )"):
        verify_join_record(value, BY_KEY)


def test_a_join_record_can_be_verified_by_itself() -> None:
    assert verify_join_record(record(version=4), BY_KEY) == JoinResponse(
        "node-1", TrustBundle(4, frozenset({OLD.digest}))
    )


# Generations and expiry


def test_an_older_generation_is_refused() -> None:
    memory = take(spec(5))
    assert refused(spec(4), memory=memory) == (
        "The signed spec has generation 4, but this host has accepted generation 5. Rollbacks are refused: use the "
        "latest version. If the control plane was reset, enroll this host as a new node, or move "
        f"{ACCEPTED_STATE_FILE} away as root."
    )
    assert take(spec(5), memory=memory) == memory
    assert take(spec(6), memory=memory).generation == 6


def test_an_older_generation_is_refused_with_a_join_record_too() -> None:
    memory = take(spec(5), BY_KEY, record=record())
    expected_text = "The signed spec has generation 4, but this host has accepted generation 5"
    assert refused(spec(4), BY_KEY, memory, record()).startswith(expected_text)
    assert refused(spec(4), BY_KEY, memory, record(version=2)).startswith(
        expected_text
    )  # enrolled again as the same node


def test_a_generation_cannot_change_its_content() -> None:
    memory = take(spec(5))
    other = PLANE.desired_state(generation=5, host={})
    assert refused(other, memory=memory) == (
        "This host has already accepted generation 5 with different content. Sign the change with a higher generation."
    )


def test_only_the_accepted_body_stays_valid_after_its_certificate_expires() -> None:
    brief = OLD.worker(end=NOW + DAY)
    made = spec(1, signer=brief)
    memory = take(made)
    late = NOW + 30 * DAY
    assert take(made, memory=memory, now=late) == memory
    assert "expired at 2027-01-16T08:00:00Z, and this host's time is 2027-02-14T08:00:00Z" in refused(
        spec(2, signer=brief), memory=memory, now=late
    )
    assert "expired at" in refused(made, now=late)  # to a host that has not seen it, it is new
    assert "is not a root CA that this host trusts" in refused(made, Pins(frozenset({NEW.digest})), memory, now=late)
    assert "does not have the role" in refused(spec(1, signer=OLD.worker(roles=())), memory=memory, now=late)
    damaged = {**made, "signature": spec(2)["signature"]}
    assert "is invalid" in refused(damaged, memory=memory, now=late)


def test_the_same_body_may_be_signed_again() -> None:
    memory = take(spec(1, signer=OLD.worker(end=NOW + DAY)))
    again = spec(1, signer=OLD.worker("the next worker"))
    assert take(again, memory=memory) == memory._replace(envelope=again)


def test_a_clock_that_was_set_back_is_named_in_the_refusal() -> None:
    early = spec(1, signer=OLD.worker(begin=NOW))
    assert "is not valid before 2027-01-15T08:00:00Z, and this host's time is 1970-01-01T00:00:00Z" in refused(
        early, now=0
    )
    assert "time is -99999999999999 seconds since 1970" in refused(early, now=-99999999999999)
    assert take(early, memory=take(early), now=0).generation == 1


# When a signature is required


@pytest.mark.parametrize(
    ("pins", "joined", "memory", "why"),
    [
        (BY_ROOT, None, AcceptedState(), "command_root_sha256 in root's config.toml requires"),
        (BOTH, record(roots=()), AcceptedState(), "command_root_sha256 in root's config.toml requires"),
        (BY_KEY, None, AcceptedState(), "join_signing_key_pin in root's config.toml requires"),
        (BY_KEY, record(), AcceptedState(), "This host's join record lists root CAs and requires"),
        (BY_KEY, record(roots=()), AcceptedState(), ""),
        (
            BY_KEY,
            record(roots=()),
            AcceptedState("node-1", 7, bundle_key=PLANE.join.pin),
            "",
        ),  # by a record that had roots
        (
            BY_KEY,
            record(roots=()),
            AcceptedState(bundle_version=3, bundle_key=PLANE.join.pin, signed=True),
            "Trust bundle 3, which this host accepted, lists root CAs and requires",
        ),
        (BY_KEY, record(roots=()), AcceptedState(bundle_version=3, bundle_key="sha256/other", signed=True), ""),
    ],
)
def test_the_reason_for_requiring_a_signature_is_reported(
    pins: Pins, joined: Any, memory: AcceptedState, why: str
) -> None:
    assert why_signature_required(pins, None if joined is None else json.dumps(joined), memory) == why


def test_signatures_are_required_after_the_first_bundle_with_roots() -> None:
    joined = record(roots=())
    assert why_signature_required(BY_KEY, json.dumps(joined), AcceptedState()) == ""
    assert "No root CA is trusted for signed_spec" in refused(spec(), BY_KEY, record=joined)
    memory = take(spec(1, bundle=bundle(2, OLD)), BY_KEY, record=joined)
    expected_text = "Trust bundle 2, which this host accepted, lists root CAs and requires"
    assert why_signature_required(BY_KEY, json.dumps(joined), memory) == expected_text
    assert "its trust_bundle lists none" in refused(spec(2, bundle=bundle(3)), BY_KEY, memory, joined)
    moved = take(spec(1, "node-2", bundle=bundle(2, OLD)), BY_KEY, memory, record("node-2", roots=()))
    assert why_signature_required(BY_KEY, json.dumps(record("node-2", roots=())), moved) == expected_text


def test_a_forged_join_record_does_not_allow_unsigned_input() -> None:
    forged = PLANE.join_response("node-1", 1, [], signer=pki.root("join"))
    with pytest.raises(Refused, match="The join record is signed with the key"):
        why_signature_required(BY_KEY, json.dumps(forged), AcceptedState())


def test_an_earlier_spec_is_not_replayed_once_its_root_is_unpinned() -> None:
    earlier = spec(1)
    state = take(spec(2, signer=NEW_WORKER), Pins(BOTH.roots))._replace(earlier=take(earlier).envelope)
    assert accept(parse_envelope(earlier), Pins(BOTH.roots), None, state, NOW, is_replay=True).spec.generation == 1
    with pytest.raises(Refused, match="root"):
        accept(parse_envelope(earlier), Pins(frozenset({NEW.digest})), None, state, NOW, is_replay=True)

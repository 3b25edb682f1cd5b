# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Attacks on what root applies. Every module must refuse each one with the given message and write nothing.

The host starts converged by generation 5 of a signed spec and bound to its node. Other attacks are tested with the
code that stops them:

| attack | outcome | tested with |
|---|---|---|
| a link or another account's directory where root writes | refused | root's file writes, the helper's jail |
| a directory swapped while root writes | the write lands in the checked one | the helper's jail |
| untrusted certificate chains | refused | certificate validation |
| malformed bodies and envelopes | refused | the body and envelope parsers |
| mutations of signed data | refused | the trust fuzz tests |
| arbitrary, validly signed content | applied only if a unit accepts it | the signed-spec fuzz test |
| rotations, nodes and generations in any order | refused if older | spec acceptance |
| helper requests with bad fields, names, paths or JSON | refused | helper requests, the helper service |
| hostile content for files that runtimes read | refused | the helper's files |
| arbitrary helper requests, signed or not | only signed content is applied | the helper fuzz tests |
| unbounded work or files, to exhaust time or disk | refused beyond a limit | helper requests, the helper service |
| many passes, to starve bcd agent | the agent waits for its turn | the agent |
| reading root-only files through a diff | not shown | the helper service |
| oversized, slow, numerous or misbehaving clients | answered or disconnected | the helper's socket server |
| other accounts, or a configuration that root does not own | not served | the helper's jail |
"""

from __future__ import annotations

import base64
import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any, NamedTuple

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import session
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SingleUnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import RunContext
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import holds, section
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.single_unit import unit_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.accepted_spec import (
    ACCEPTED_STATE_FILE,
    JOIN_RECORD_FILE,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.sysctl.unit import UNIT
from tests import pki
from tests.pki import ControlPlane, text
from tests.unit.fakes.asked import read_asked
from tests.unit.fakes.fake_host import FakeHost, Killed

SWAP = "/proc/sys/vm/swappiness"
OPTIONS = "units wire_units known generation signed_spec secrets node_id site only label fail_on_secrets".split()
HOLDS = "assignments generation passthrough instances max_cdi_version slot_count acknowledge signing_key".split()
HOLDS += ["node_id", "signed_spec"]
NOW = 1_800_000_000
PLANE = ControlPlane()
NEXT = pki.root("bcd root 2")
WANTED: dict[str, Any] = {"sysctl": {"vm.swappiness": 10}}
EVIL: dict[str, Any] = {"sysctl": {"vm.swappiness": 99}}
BY_ROOT, BY_KEY = "the root is pinned", "the join key is pinned"
Outcome = dict[str, Any]


def spec(generation: int = 6, *host: Any, **said: Any) -> dict[str, Any]:
    """Return a spec that would change the host and is valid except for the given overrides."""
    usual: dict[str, Any] = {"node_id": "node-1", "host": host[0] if host else EVIL, "devices": []}
    return PLANE.desired_state(**{**usual, **said}, generation=generation)


def of_body(change: Callable[[str], str], **said: Any) -> dict[str, Any]:
    """Return a correctly signed spec with an altered body, as a third-party control plane might send."""
    body = text(pki.desired_state_body("node-1", 6, EVIL, []))
    return pki.envelope(change(body), pki.DESIRED_STATE, PLANE.worker, **said)


def bundle(version: int, *roots: Any, **said: Any) -> dict[str, Any]:
    return PLANE.trust_bundle(version, roots, **said)


@contextmanager
def unlocked(_host: Host, _what: str) -> Iterator[None]:
    """The lock, held."""
    yield


@pytest.fixture
def host(monkeypatch: pytest.MonkeyPatch) -> FakeHost:
    """The machine that the modules open."""
    host = FakeHost({SWAP: "60\n"})
    monkeypatch.setattr(machine, "open_machine", lambda: host)
    monkeypatch.setattr(session, "host_lock", unlocked)
    return host


def enrolled(host: FakeHost, how: str) -> None:
    """Pinned, and converged by generation 5 once."""
    host.put(CONFIG, PLANE.config() if how == BY_ROOT else PLANE.config(roots=(), join=True))
    if how == BY_KEY:
        host.files[JOIN_RECORD_FILE] = File(json.dumps(PLANE.join_response("node-1", 1, [PLANE.root])), 0o600)
    first = spec(5, WANTED, bundle=bundle(2, PLANE.root) if how == BY_KEY else None)
    done = by_section(signed_spec=first)
    assert done["section"]["state"] == "CONVERGED", done
    assert host.text(SWAP) == "10\n", done
    host.calls.clear()


def by_section(check: bool = False, plans: bool = False, **given: Any) -> Outcome:
    params = {**dict.fromkeys(OPTIONS), "max_disruption": "gpu", "fail_on": "failed", **given}
    return section.section_result(params, check, plans)


def by_unit(check: bool = False, **given: Any) -> Outcome:
    return unit_result(UNIT.name, lambda _name: UNIT, SingleUnitRequest(**{"settings": {}, **given}), check)


def by_holds(check: bool = False, **given: Any) -> Outcome:
    return holds.holds_result({**dict.fromkeys(HOLDS), "max_disruption": "gpu", **given}, check)


# -- invalid signed specs


class Attack(NamedTuple):
    """`told` is part of the expected refusal."""

    name: str
    told: str
    presents: Callable[[], Any]
    how: str = BY_ROOT


PRESENTED = (
    Attack(
        "an older generation, replayed", "has generation 4, but this host has accepted generation 5", lambda: spec(4)
    ),
    Attack(
        "an older generation where a join record names the node",
        "has generation 4, but this host has accepted generation 5",
        lambda: spec(4, bundle=bundle(2, PLANE.root)),
        BY_KEY,
    ),
    Attack("the same generation with another content", "with different content", lambda: spec(5)),
    Attack("another node's spec", "is for node node-2, but this host is node-1", lambda: spec(node_id="node-2")),
    Attack(
        "another node's spec where a join record names ours",
        "is for node node-2, but this host is node-1",
        lambda: spec(node_id="node-2", bundle=bundle(2, PLANE.root)),
        BY_KEY,
    ),
    Attack("one for no node", "node_id must be 1 to 128", lambda: spec(node_id="")),
    Attack(
        "a body that was edited",
        "The signature of signed_spec is invalid",
        lambda: {**spec(5, WANTED), "body": spec()["body"]},
    ),
    Attack(
        "a signature made for another purpose",
        "did not sign this body as a desired-state",
        lambda: pki.envelope(text(pki.desired_state_body("node-1", 6, EVIL)), "attested-report", PLANE.worker),
    ),
    Attack(
        "a root of the attacker's",
        "is not a root CA that this host trusts",
        lambda: ControlPlane().desired_state(host=EVIL),
    ),
    Attack("a root that was added only elsewhere", "is not a root CA that", lambda: spec(signer=NEXT.worker())),
    Attack("a wrong role", "does not have the role bcd://role/worker", lambda: spec(signer=wrong_role())),
    Attack("no role", "does not have the role bcd://role/worker", lambda: spec(signer=PLANE.root.worker(roles=()))),
    Attack("the root's own signature", "is a root CA, which may not sign specs", lambda: spec(signer=PLANE.root)),
    Attack("a worker who made another", "is not a CA certificate", lambda: spec(signer=PLANE.worker.worker("w"))),
    Attack(
        "a new body under a certificate that has ended",
        "expired at 2027-01-15T07:59:59Z, and this host's time is 2027-01-15T08:00:00Z",
        lambda: spec(signer=PLANE.root.worker(end=NOW - 1)),
    ),
    Attack("an unknown field of the envelope", "unknown field 'site'", lambda: {**spec(), "site": "x"}),
    Attack(
        "an unknown field of the body", "unknown DesiredState field 'a'", lambda: of_body(lambda it: '{"a":1,' + it[1:])
    ),
    Attack("a key in two spellings", "two spellings", lambda: of_body(lambda it: it[:-1] + ',"nodeId":"node-2"}')),
    Attack("a key twice", "duplicate key node_id", lambda: of_body(lambda it: it[:-1] + ',"node_id":"node-1"}')),
    Attack("data behind the body", "not valid JSON", lambda: of_body(lambda it: it + "{}")),
    Attack("a number that is none", "not valid JSON", lambda: of_body(lambda it: it.replace(":6,", ":NaN,"))),
    Attack("a unit outside", "'../etc' is not a valid unit name", lambda: spec(host={"../etc": {}})),
    Attack("a unit in capitals", "'Sysctl' is not a valid unit name", lambda: spec(host={"Sysctl": {}})),
    Attack("a unit without a name", "'' is not a valid unit name", lambda: spec(host={"": {}})),
    Attack("a unit with 65 characters", f"'{'a' * 65}' is not a valid unit name", lambda: spec(host={"a" * 65: {}})),
    Attack(
        "text in the place of a spec",
        "Cannot parse signed_spec: expected a mapping of body",
        lambda: json.dumps(spec()),
    ),
    Attack("an empty spec", "Cannot parse signed_spec: missing field body", dict),
    Attack(
        "a body of two megabytes",
        "exceed the limit of 1048576 bytes",
        lambda: of_body(lambda it: it + " " * 2**21),
    ),
    Attack("no certificates", "expected a list of 1 to 8 certificates", lambda: {**spec(), "certificates": []}),
    Attack(
        "a chain of a hundred",
        "expected a list of 1 to 8",
        lambda: {**spec(), "certificates": spec()["certificates"] * 50},
    ),
    Attack(
        "an older bundle",
        "The trust bundle has version 1, but this host has accepted version 2",
        lambda: bundled(1),
        BY_KEY,
    ),
    Attack(
        "a bundle from another key", "but root's config.toml pins", lambda: bundled(3, signer=pki.root("join")), BY_KEY
    ),
    Attack(
        "a bundle that a worker signed", "but root's config.toml pins", lambda: bundled(3, signer=PLANE.worker), BY_KEY
    ),
    Attack(
        "a bundle without roots",
        "No root CA is trusted for signed_spec: its trust_bundle lists none.",
        lambda: spec(bundle=bundle(3)),
        BY_KEY,
    ),
    Attack("no bundle, so that the record's roots count again", "signed_spec has no trust_bundle, but", spec, BY_KEY),
    Attack(
        "a bundle that was edited",
        "the pinned key did not sign this body as a trust-bundle",
        lambda: spec(bundle={**bundle(2, PLANE.root), "body": bundle(3, NEXT)["body"]}, signer=NEXT.worker()),
        BY_KEY,
    ),
    Attack(
        "the join response in the place of a bundle",
        "the pinned key did not sign this body as a trust-bundle",
        lambda: spec(bundle=PLANE.join_response("node-1", 9, [NEXT]), signer=NEXT.worker()),
        BY_KEY,
    ),
)


def wrong_role() -> Any:
    return PLANE.root.worker(roles=("bcd://role/worker2", "bcd://role/join"))


def bundled(version: int, **said: Any) -> dict[str, Any]:
    return spec(bundle=bundle(version, PLANE.root, NEXT, **said), signer=NEXT.worker())


@pytest.mark.parametrize("attack", PRESENTED, ids=lambda attack: attack.name)
def test_an_invalid_signed_spec_changes_nothing(host: FakeHost, attack: Attack) -> None:
    enrolled(host, attack.how)
    presented = attack.presents()
    refused(host, attack.told, lambda check: by_section(check, signed_spec=presented))
    refused(host, attack.told, lambda check: by_section(check, plans=True, signed_spec=presented))
    refused(host, attack.told, lambda check: by_unit(check, signed_spec=presented))
    refused(host, attack.told, lambda check: by_holds(check, signed_spec=presented))


def refused(host: FakeHost, told: str, asks: Callable[[bool], Outcome]) -> None:
    """Assert that the request is refused with this text, in check mode too, and changes no file."""
    files_before = dict(host.files)
    links_before = dict(host.links)
    for check in (True, False):
        result = asks(check)
        assert told in result["msg"], result["msg"]
        assert result["changed"] is False
        assert result.get("reason", "Refused") == "Refused"
        assert host.calls == []
        assert host.files == files_before
        assert host.links == links_before


# -- unsigned requests, and options beside a spec


@pytest.mark.parametrize("how", [BY_ROOT, BY_KEY])
def test_an_unsigned_request_changes_nothing(host: FakeHost, how: str) -> None:
    enrolled(host, how)
    told = "a signed spec, but none was given. Create one with the sign_spec module"
    sections: list[dict[str, Any]] = [EVIL, WANTED, {"sysctl": "absent"}, {"../etc": {}}]
    for units in sections:
        refused(host, told, partial(by_section, units=units, generation=99))
    refused(host, told, partial(by_section, units={"mig-layout": {"layout": "off"}}, if_converged="mig-layout"))
    for claim in ({"take_over": True}, {"node_spec": "given"}, {"complete": True}):
        refused(host, told, partial(by_section, wire_units=[], known=["sysctl"], generation=99, **claim))
    asked: list[dict[str, Any] | None] = [EVIL["sysctl"], {}, None]
    for settings in asked:
        refused(host, told, partial(by_unit, settings=settings))
    refused(host, told, lambda check: by_holds(check, assignments=[], exclusive=True, generation=99))


@pytest.mark.parametrize("options", [{}, {"keep_units": False}, {"known": ["sysctl"]}, {"writer": "inventory"}])
def test_an_unsigned_request_without_units_only_repeats_the_signed_spec(host: FakeHost, options) -> None:
    enrolled(host, BY_ROOT)
    before = dict(host.files)
    host.put(SWAP, "60\n")

    result = by_section(units={}, generation=99, **options)

    assert result["section"]["observed_generation"] == 5
    assert host.files == before


def test_options_that_differ_from_the_spec_change_nothing(host: FakeHost) -> None:
    """A valid new spec is not recorded unless the options beside it agree."""
    enrolled(host, BY_ROOT)
    new = spec(6, {"sysctl": {"vm.swappiness": 20}})
    differs = "sysctl: vm.swappiness is 99 in the options but 20 in the signed spec"
    refused(host, differs, lambda check: by_section(check, signed_spec=new, units=EVIL))
    refused(host, differs, lambda check: by_unit(check, signed_spec=new, settings=EVIL["sysctl"]))
    wire = [{"unit": "sysctl", "settings": '{"vm.swappiness":99}'}]
    refused(host, differs, lambda check: by_section(check, signed_spec=new, wire_units=wire))
    refused(host, "the options omit sysctl", lambda check: by_section(check, signed_spec=new, units={}))
    refused(
        host, "generation is 7 in the options but 6", lambda check: by_section(check, signed_spec=new, generation=7)
    )
    refused(
        host,
        "Cannot remove sysctl: the signed spec includes it",
        lambda check: by_unit(check, signed_spec=new, settings=None),
    )
    other = spec(6, {"cpu": {}})
    refused(host, "The signed spec does not include sysctl", lambda check: by_unit(check, signed_spec=other))
    held = [{"allocation_id": "a", "binding": "cdi", "devices": ["GPU-1"]}]
    refused(host, "assignments differ", lambda check: by_holds(check, signed_spec=new, assignments=held))
    another = "node_id is 'node-2', but the signed spec is for node-1. Omit node_id."
    refused(host, another, lambda check: by_holds(check, signed_spec=new, node_id="node-2"))
    told = "generation is 7 in the options but 6"
    refused(host, told, lambda check: by_holds(check, signed_spec=new, generation=7))
    refused(host, another, lambda check: by_section(check, signed_spec=new, node_id="node-2"))
    refused(host, another, lambda check: by_unit(check, signed_spec=new, given=RunContext(node_id="node-2")))
    host.put(SWAP, "60\n")
    assert by_section(signed_spec=spec(5, WANTED))["changed"]  # the one before is still the newest


def test_a_section_that_the_spec_does_not_have_changes_nothing(host: FakeHost) -> None:
    enrolled(host, BY_ROOT)
    bare = PLANE.desired_state("node-1", 6, devices=[])
    refused(host, "has no host section, so it manages no units", lambda check: by_section(check, signed_spec=bare))
    refused(host, "has no host section", lambda check: by_unit(check, signed_spec=bare, settings=None))
    bare = PLANE.desired_state("node-1", 6, host=WANTED)
    refused(host, "has no devices section, so it manages no holds", lambda check: by_holds(check, signed_spec=bare))


HOLD: dict[str, Any] = {"allocation_id": "a", "binding": "BINDING_HOLD", "devices": [{"id": "GPU-1"}]}


@pytest.mark.parametrize(
    ("change", "told"),
    [
        ({"more": 1}, "Unknown key 'more': assignments accepts"),
        ({"devices": [{"id": "GPU-1", "more": 1}]}, "Unknown key 'devices[0].more': devices accepts"),
        ({"devices": [None]}, "devices[0] must be a mapping, not null"),
        ({"devices": [["GPU-1"]]}, "devices[0].id must be a string, not a list"),
        ({"limits": {"cpu": 1}}, "Unknown key 'limits.cpu': limits accepts"),
        ({"limits": 1}, "limits must be a mapping, not an integer (1)"),
    ],
)
def test_an_invalid_assignment_holds_nothing_even_if_signed(host: FakeHost, change: dict[str, Any], told: str) -> None:
    enrolled(host, BY_ROOT)
    result = by_holds(signed_spec=spec(6, devices=[{**HOLD, **change}]))
    [failure] = result["failures"]
    assert failure["reason"] == "invalid-assignment"
    assert told in failure["message"]
    assert result["holds"] == []
    assert read_asked(host)["devices"]["assignments"] == []


# -- trust files that another account can write

OWN = (File("", 0o664), File("", 0o646), File("", 0o600, uid=1000))


@pytest.mark.parametrize("path", [CONFIG, JOIN_RECORD_FILE, ACCEPTED_STATE_FILE])
@pytest.mark.parametrize("seen", OWN, ids=["group-writable", "writable by all", "another account's"])
def test_a_file_that_another_account_could_have_written_changes_nothing(host: FakeHost, path: str, seen: File) -> None:
    enrolled(host, BY_KEY)
    host.files[path] = seen._replace(text=host.text(path) or "")
    everything_refused(host, f"{path} must be a regular file root owns that no one else can write")


@pytest.mark.parametrize("path", [CONFIG, JOIN_RECORD_FILE, ACCEPTED_STATE_FILE])
def test_a_symbolic_link_in_place_of_a_trusted_file_changes_nothing(host: FakeHost, path: str) -> None:
    enrolled(host, BY_KEY)
    host.files["/home/mallory/file"] = host.files.pop(path)
    host.links[path] = "/home/mallory/file"
    everything_refused(host, f"{path} must be a regular file root owns that no one else can write")


@pytest.mark.parametrize("directory", ["/etc/bcd", "/etc", "/var/lib/bcd-hostconfig", "/var/lib", "/"])
@pytest.mark.parametrize("there", [True, False])
def test_a_directory_of_another_account_changes_nothing(host: FakeHost, directory: str, there: bool) -> None:
    enrolled(host, BY_KEY)
    if not there:  # swapped for one without the files
        for path in [path for path in host.files if path.startswith(f"{directory.rstrip('/')}/") and path != SWAP]:
            del host.files[path]
        host.put(CONFIG, PLANE.config(roots=(), join=True))
    host.files[directory] = File("", 0o755, uid=1000, regular=False)
    everything_refused(host, f"{directory} is not a directory only root can write")


def everything_refused(host: FakeHost, told: str) -> None:
    """With untrusted pins or state files, both signed and unsigned requests are refused."""
    good = spec(6, EVIL, bundle=bundle(2, PLANE.root))
    refused(host, told, lambda check: by_section(check, signed_spec=good))
    refused(host, told, lambda check: by_unit(check, signed_spec=good))
    refused(host, told, lambda check: by_holds(check, signed_spec=good))
    refused(host, told, lambda check: by_section(check, units=EVIL))
    refused(host, told, lambda check: by_unit(check, settings=EVIL["sysctl"]))


def test_a_join_record_of_another_control_plane_changes_nothing(host: FakeHost) -> None:
    enrolled(host, BY_KEY)
    forged = ControlPlane().join_response("node-2", 9, [])
    host.files[JOIN_RECORD_FILE] = File(json.dumps(forged), 0o600)
    everything_refused(host, "The join record is signed with the key")


def test_a_pin_that_is_misspelt_or_malformed_changes_nothing(host: FakeHost) -> None:
    enrolled(host, BY_ROOT)
    for line in ('command_roots_sha256 = "x"', 'command_root_sha256 = "sha256:00"', "command_root_sha256 = 1"):
        host.put(CONFIG, line + "\n")
        everything_refused(host, ". Fix it as root.")


# -- valid specs


@pytest.mark.parametrize("how", [BY_ROOT, BY_KEY])
def test_a_valid_spec_is_applied_and_recorded(host: FakeHost, how: str) -> None:
    enrolled(host, how)
    new = spec(6, {"sysctl": {"vm.swappiness": 20}}, bundle=bundle(2, PLANE.root) if how == BY_KEY else None)
    checked = by_section(True, signed_spec=new)
    assert checked["changed"] is True
    assert host.calls == []
    done = by_unit(signed_spec=new, settings={"vm.swappiness": 20})
    assert done["state"] == "converged"
    assert done["changed"] is True
    assert host.text(SWAP) == "20\n"
    kept = json.loads(host.text(ACCEPTED_STATE_FILE) or "")
    assert kept["envelope"] == new
    assert kept["generation"] == 6
    assert host.files[ACCEPTED_STATE_FILE].mode == 0o600
    result = by_section(signed_spec=new)
    assert result["changed"] is False
    assert result["section"]["observed_generation"] == 6
    host.calls.clear()
    assert not by_section(signed_spec=new)["changed"]
    assert host.calls == []
    alone = spec(7, {"sysctl": {"vm.swappiness": 30}}, bundle=new.get("trust_bundle"))
    assert by_unit(signed_spec=alone)["state"] == "converged"
    assert host.text(SWAP) == "30\n"
    assert by_unit(signed_spec=spec(8, {}, bundle=new.get("trust_bundle")), settings=None)["changed"]


def test_hold_reports_carry_the_signed_node_id(host: FakeHost) -> None:
    """A key to sign them with takes a node, and the spec has one."""
    enrolled(host, BY_ROOT)
    host.files["/etc/bcd/node.key"] = File(PLANE.worker.private_pem, 0o600)
    key: dict[str, Any] = {"signing_key": "/etc/bcd/node.key", "assignments": [], "exclusive": True}
    host.files.pop(CONFIG)
    assert "requires node_id" in by_holds(**key)["msg"]
    host.put(CONFIG, PLANE.config())
    assert "msg" not in by_holds(signed_spec=spec(6, WANTED), **key)


def test_a_killed_pass_leaves_a_valid_trust_state(host: FakeHost) -> None:
    enrolled(host, BY_ROOT)
    new = spec(6, {"sysctl": {"vm.swappiness": 20}})
    for change in (1, 2):  # the memory, and what follows it
        host.kill_at = change
        host.calls.clear()
        with pytest.raises(Killed):
            by_section(signed_spec=new)
        host.kill_at = 0
    assert "has generation 5, but this host has accepted generation 6" in by_section(signed_spec=spec(5, WANTED))["msg"]
    assert by_section(signed_spec=new)["section"]["state"] == "CONVERGED"


def test_no_key_or_signature_appears_in_a_result(host: FakeHost) -> None:
    enrolled(host, BY_ROOT)
    for signed in (spec(6), spec(4), spec(6, signer=NEXT.worker())):
        told = json.dumps([by_section(signed_spec=signed), by_unit(signed_spec=signed), by_holds(signed_spec=signed)])
        assert signed["signature"] not in told
        assert base64.b64decode(signed["signature"]).hex() not in told
        assert "PRIVATE KEY" not in told

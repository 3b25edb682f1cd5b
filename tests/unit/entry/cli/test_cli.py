# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The subcommands of bcd: their passes, output and exit statuses."""

from __future__ import annotations

import io
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as some

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import all_units as core_section
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import join_token, session
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.exit_status import status_of
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import predicted_host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import RunContext
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture import tape  # noqa: F401
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli import converge, output
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli import main as cli
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG, VERSION
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.config import MANAGED_OUTSIDE
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.pki import ControlPlane
from tests.tools.paths import TOP
from tests.unit.examples import examples
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.shelf import Shelf

SPEC = "/root/spec.json"
X, Y = {"text": "x"}, {"text": "y"}
REBOOT = "cpu: CPUs 1 are isolated from the next boot: reboot the node"
TOKEN = "abcdef.0123456789abcdef"
TOKEN_FILE = "/var/lib/bcd-hostconfig/k8s/bootstrap-token"
LOADED = predicted_host  # it is made of the real Host
SHIPPED = dict(registry.SHIPPED)
WORDS = some.sampled_from(
    ["pages2m", "governor", "isolate", "load", "mode", "layout", "gpus", "branch", "vm.swappiness"]
)
# An assignment, more or less.
DEVICE = some.dictionaries(
    some.sampled_from(["allocation_id", "binding", "devices", "limits", "env", "reservation_id", "kubernetes", "x"]),
    some.none()
    | some.integers()
    | some.text(max_size=8)
    | some.sampled_from(["alloc_1", "BINDING_HOLD", "BINDING_KUBERNETES"])
    | some.lists(
        some.dictionaries(some.sampled_from(["id", "device_class", "y"]), some.text(max_size=12) | some.none())
    )
    | some.dictionaries(some.sampled_from(["cpus", "mems", "memory_bytes"]), some.text(max_size=4) | some.integers()),
    max_size=6,
)


@contextmanager
def unlocked(_host: Any, _what: str) -> Iterator[None]:
    """The lock, held."""
    yield


@pytest.fixture
def shelf(monkeypatch: pytest.MonkeyPatch) -> Shelf:
    """sysctl and kernel-modules keep a file each, cpu waits for a reboot behind its own; fabric-manager disturbs."""
    shelf = Shelf()
    for name in ("sysctl", "kernel-modules", "k8s-join"):
        shelf.keeper(name)
    shelf.keeper("cpu", reboot=REBOOT)
    shelf.keeper("fabric-manager", disruption="service")
    monkeypatch.setattr(registry, "SHIPPED", {name: lambda name=name: shelf.units[name] for name in shelf.units})
    return shelf


@pytest.fixture
def host(shelf: Shelf, monkeypatch: pytest.MonkeyPatch) -> FakeHost:
    """The host that the program finds itself on."""
    fake = FakeHost()
    monkeypatch.setattr(machine, "open_machine", lambda: fake)
    monkeypatch.setattr(session, "host_lock", unlocked)
    return fake


class Ran:
    """The exit status and output of one call of the program."""

    def __init__(self, capsys: pytest.CaptureFixture[str], *words: str) -> None:
        self.status = cli.main(words)
        self.out, self.err = capsys.readouterr()

    @property
    def json(self) -> Any:
        return json.loads(self.out)


@pytest.fixture
def bcd(host: FakeHost, capsys: pytest.CaptureFixture[str]) -> Any:
    """Call the program."""

    def call(*words: str, spec: Any = None) -> Ran:
        if spec is not None:
            host.put(SPEC, spec if isinstance(spec, str) else json.dumps(spec))
        return Ran(capsys, *words)

    return call


def state(result: Any) -> str:
    return str(result["section"]["state"])


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_spec_may_have_a_byte_order_mark_and_ordinary_spellings(bcd: Any, encoding: str) -> None:
    saved = json.dumps({"host": {"kernel_modules": X, "sysctl": Y}}).encode(encoding)
    ran = bcd("converge", "--spec", SPEC, "--only", "kernel_modules", "--json", spec=saved.decode("latin-1"))
    changed = {unit["unit"]: unit["changed"] for unit in ran.json["host"]["units"]}
    assert changed == {"kernel-modules": True, "sysctl": False}


# -- called wrongly: 64, and nothing done


@pytest.mark.parametrize(
    "words",
    [
        (),
        ("fly",),
        ("plan", "--fly"),
        ("converge", "extra"),
        ("converge", "--max", "none"),
        ("converge", "--max-disruption", "reboot"),
        ("converge", "--spec"),
        ("converge", "--spec", SPEC, "--signed-spec", SPEC),
        ("status", "--spec", SPEC),
        ("helper", "--json"),
        ("agent", "now"),
        ("install",),  # not from a zip
    ],
    ids=" ".join,
)
def test_unknown_arguments_exit_with_64(bcd: Any, host: FakeHost, words: tuple[str, ...]) -> None:
    ran = bcd(*words)
    assert ran.status == 64
    assert ran.out == ""
    assert host.calls == []
    assert ran.err


FAULTY = {
    "not JSON": "host: {}",
    "nothing": "",
    "a list": "[]",
    "a number": "1",
    "a key twice": '{"host": {}, "host": {}}',
    "a key twice further in": '{"host": {"sysctl": {"text": "x", "text": "y"}}}',
    "NaN": '{"host": {"sysctl": {"text": NaN}}}',
    "Infinity": '{"host": {"sysctl": {"text": -Infinity}}}',
    "something behind it": '{"host": {}} {}',
    "half a character": '{"host": {"sysctl": {"text": "\\ud800"}}}',
    "bytes that are not UTF-8": '{"host": {"sysctl": {"text": "\udcff"}}}',
    "nested without end": '{"host": ' + "[" * 100_000,
    "no section": "{}",
    "another section": '{"host": {}, "hosts": {}}',
    "host is a list": '{"host": []}',
    "host is null": '{"host": null}',
    "devices is a mapping": '{"devices": {}}',
    "devices is null": '{"devices": null}',
    "a device is a text": '{"devices": ["GPU-1"]}',
}


@pytest.mark.parametrize("text", FAULTY.values(), ids=FAULTY)
@pytest.mark.parametrize("word", ["plan", "converge"])
def test_an_invalid_spec_exits_with_64(bcd: Any, host: FakeHost, word: str, text: str) -> None:
    ran = bcd(word, "--json", "--spec", SPEC, spec=text)
    assert ran.status == 64
    assert ran.out == ""
    assert host.calls == []
    assert ran.err.startswith("bcd: ")


@pytest.mark.parametrize("text", [*FAULTY.values(), '{"body": "e30=", "signature": "", "certificates": []}'])
def test_a_signed_spec_that_is_not_an_envelope_exits_with_64(bcd: Any, host: FakeHost, text: str) -> None:
    ran = bcd("converge", "--signed-spec", SPEC, spec=text)
    assert ran.status == 64
    assert ran.out == ""
    assert host.calls == []


@pytest.mark.real_machine
def test_a_utf16_spec_keeps_a_character_that_has_the_byte_of_a_carriage_return(tmp_path):
    path = tmp_path / "spec.json"
    path.write_text('{"site": "Košice-č"}\r\n', encoding="utf-16")
    assert converge.read_json(str(path), "--spec") == {"site": "Košice-č"}


def test_a_missing_or_unreadable_file_exits_with_64(bcd: Any, host: FakeHost) -> None:
    missing = bcd("plan", "--spec", "/nowhere")
    assert missing.status == 64
    assert missing.err == "bcd: /nowhere does not exist. Pass the path of a spec, or - for standard input.\n"
    host.put(SPEC, "{}")
    host.unreadable.add(SPEC)
    assert bcd("plan", "--spec", SPEC).status == 64


def test_only_needs_a_host_section(bcd: Any) -> None:
    ran = bcd("converge", "--only", "sysctl", "--spec", SPEC, spec={"devices": []})
    assert ran.status == 64
    assert "there is no host section" in ran.err


@pytest.mark.parametrize("words", [("--only", ""), ("--only=",), ("--only", ",", "--only", "")])
def test_an_empty_only_is_refused(bcd: Any, host: FakeHost, words: tuple[str, ...]) -> None:
    """As of a script whose variable is empty."""
    ran = bcd("converge", *words, "--spec", SPEC, spec={"host": {"sysctl": X}})
    assert ran.status == 64
    assert ran.err == "bcd: --only is empty. Name a unit, or omit --only to select all units.\n"
    assert host.calls == []


def test_help_and_version_succeed(capsys: pytest.CaptureFixture[str]) -> None:
    version = Ran(capsys, "--version")
    assert version.status == 0
    assert version.out == f"bcd {VERSION}\n"
    for words in (("--help",), ("converge", "--help"), ("install", "-h")):
        ran = Ran(capsys, *words)
        assert ran.status == 0
        assert ran.out.startswith("usage: bcd")


def test_the_version_matches_the_collection() -> None:
    assert f"version: {VERSION}\n" in (TOP / "galaxy.yml").read_text(encoding="utf-8")


# -- a pass


def test_plan_lists_the_steps_and_writes_nothing(bcd: Any, host: FakeHost) -> None:
    ran = bcd("plan", "--spec", SPEC, spec={"host": {"sysctl": X}})
    assert ran.status == 2
    assert host.calls == []
    assert "sysctl  progressing\n    planned: write /etc/sysctl\n" in ran.out


def test_an_inventory_removes_a_unit_of_the_spec_only_after_taking_over(bcd: Any, host: FakeHost) -> None:
    bcd("converge", "--spec", SPEC, spec={"host": {"sysctl": X}})
    removal = SectionOptions(units={"sysctl": "absent"}, writer="inventory")

    assert "take_over" in converge.run_section(removal, False)["msg"]
    assert host.text("/etc/sysctl") == "x"

    assert converge.run_section(removal._replace(take_over=True), False)["removed"] == ["sysctl"]
    assert host.text("/etc/sysctl") is None


def test_converge_applies_the_spec_and_is_idempotent(bcd: Any, host: FakeHost) -> None:
    first = bcd("converge", "--spec", SPEC, spec={"host": {"sysctl": X}})
    assert first.status == 0
    assert host.text("/etc/sysctl") == "x"
    assert first.out.splitlines()[0] == "host: CONVERGED, changed"
    host.calls.clear()
    second = bcd("converge", "--spec", SPEC)
    assert second.status == 0
    assert second.out == "host: CONVERGED\n  sysctl  converged\n"
    assert host.calls == []
    assert bcd("plan", "--spec", SPEC).status == 0


def test_a_pending_unit_is_reported_and_exits_with_2(bcd: Any) -> None:
    ran = bcd("converge", "--spec", SPEC, spec={"host": {"cpu": X}})
    assert ran.status == 2
    assert ran.out.splitlines()[0] == "host: PROGRESSING, changed, reboot required"
    assert "    waiting (RebootRequired): CPUs 1 are isolated from the next boot: reboot the node" in ran.out


def test_a_refused_unit_exits_with_1_and_the_others_are_applied(bcd: Any, host: FakeHost) -> None:
    spec = {"host": {"kernel-modules": {"text": "no"}, "sysctl": X}}
    ran = bcd("converge", "--spec", SPEC, spec=spec)
    assert ran.status == 1
    assert host.text("/etc/sysctl") == "x"
    assert host.text("/etc/kernel-modules") is None
    assert "    Refused: no is refused" in ran.out


def test_an_unknown_unit_exits_with_1(bcd: Any, host: FakeHost) -> None:
    ran = bcd("converge", "--spec", SPEC, spec={"host": {"../etc": {}}})
    assert ran.status == 1
    assert "/etc/../etc" not in host.files


def test_devices_are_applied_even_if_the_host_section_fails(bcd: Any) -> None:
    ran = bcd("converge", "--json", "--spec", SPEC, spec={"host": {"sysctl": {"text": "no"}}, "devices": []})
    assert ran.status == 1
    assert state(ran.json["host"]) == "FAILED"
    assert state(ran.json["devices"]) == "CONVERGED"


@pytest.mark.parametrize(
    ("host_state", "devices_state", "status"),
    [
        ("FAILED", "PROGRESSING", 1),
        ("PROGRESSING", "FAILED", 1),
        ("CONVERGED", "PROGRESSING", 2),
        ("PROGRESSING", "CONVERGED", 2),
        ("CONVERGED", "CONVERGED", 0),
    ],
)
def test_the_worse_section_sets_the_exit_status(host_state: str, devices_state: str, status: int) -> None:
    ended = converge.Results({"section": {"state": host_state}}, {"section": {"state": devices_state}})
    assert ended.status() == status


def test_an_omitted_section_is_left_alone(bcd: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(converge, "run_section", None)
    ran = bcd("converge", "--json", "--spec", SPEC, spec={"devices": []})
    assert ran.status == 0
    assert ran.json["host"] is None
    assert state(ran.json["devices"]) == "CONVERGED"


def test_json_has_the_modules_keys_and_is_ascii(bcd: Any) -> None:
    ran = bcd("plan", "--json", "--spec", SPEC, spec={"host": {"sysctl": {"text": "\u00fc"}}})
    assert {"changed", "units", "unconverged", "section", "diff", "ansible_stats"} <= set(ran.json["host"])
    assert ran.json["host"]["diff"][0]["after"] == "\u00fc"
    assert ran.out.isascii()


def test_only_applies_the_selected_units_and_no_devices(bcd: Any, host: FakeHost) -> None:
    units = {"sysctl": X, "kernel-modules": X, "cpu": X}
    words = ("--only", "sysctl,kernel-modules", "--only", "k8s-join")
    ran = bcd("converge", *words, "--json", "--spec", SPEC, spec={"host": units, "devices": []})
    assert host.text("/etc/sysctl") == "x"
    assert host.text("/etc/kernel-modules") == "x"
    assert host.text("/etc/cpu") is None
    assert ran.json["devices"] is None
    wrong = bcd("converge", "--only", "sysctls", "--spec", SPEC)
    assert wrong.status == 1
    assert "'sysctls'" in wrong.out


def test_steps_above_max_disruption_are_held_back(bcd: Any, host: FakeHost) -> None:
    spec = {"host": {"fabric-manager": X}}
    held = bcd("converge", "--max-disruption", "none", "--spec", SPEC, spec=spec)
    assert held.status == 2
    assert host.text("/etc/fabric-manager") is None
    assert "waiting (HeldBack): " in held.out
    assert bcd("converge", "--spec", SPEC).status == 0


def test_the_diff_is_shown_on_request(bcd: Any) -> None:
    spec = {"host": {"sysctl": X}}
    assert "+x" not in bcd("plan", "--spec", SPEC, spec=spec).out
    assert "--- /etc/sysctl\n+++ /etc/sysctl\n@@ -0,0 +1 @@\n+x\n" in bcd("plan", "--diff", "--spec", SPEC).out


def test_a_spec_can_be_read_from_standard_input(bcd: Any, host: FakeHost, monkeypatch: pytest.MonkeyPatch) -> None:
    text = io.TextIOWrapper(io.BytesIO(json.dumps({"host": {"sysctl": X}}).encode()), encoding="ascii")
    monkeypatch.setattr(sys, "stdin", text)
    assert bcd("converge", "--spec", "-").status == 0
    assert host.text("/etc/sysctl") == "x"
    monkeypatch.setattr(sys, "stdin", None)
    assert bcd("converge", "--spec", "-").status == 64


def test_root_can_exclude_the_host_from_management(bcd: Any, host: FakeHost) -> None:
    host.put(CONFIG, "[host]\nunits = false\n")
    ran = bcd("converge", "--spec", SPEC, spec={"host": {"sysctl": X}})
    assert ran.status == 1
    assert MANAGED_OUTSIDE in ran.out
    assert host.text("/etc/sysctl") is None


VALUES = some.recursive(
    some.none() | some.booleans() | some.integers() | some.floats() | some.text(max_size=8),
    lambda inner: some.lists(inner, max_size=3) | some.dictionaries(WORDS | some.text(max_size=8), inner, max_size=3),
    max_leaves=8,
)


@pytest.mark.slow
@settings(max_examples=examples(150), deadline=None, suppress_health_check=list(HealthCheck))
@given(
    host_section=some.dictionaries(some.sampled_from(ORDER) | some.text(max_size=8), VALUES, max_size=3),
    devices=some.lists(DEVICE, max_size=2),
)
def test_arbitrary_specs_do_not_crash_a_pass(
    bcd: Any, monkeypatch: pytest.MonkeyPatch, host_section: Any, devices: Any
) -> None:
    """Whatever JSON it is, of the real units: it is called wrong, refused, waits or is done; there is no other end."""
    monkeypatch.setattr(registry, "SHIPPED", SHIPPED)
    for given_spec in ({"host": host_section}, {"devices": devices}):
        ran = bcd("converge", "--json", "--spec", SPEC, spec=given_spec)
        assert ran.status in (0, 1, 2, 64)
        assert ran.status == 64 or ran.json


# -- root's copy


def test_without_a_spec_the_last_accepted_configuration_is_used(bcd: Any, host: FakeHost) -> None:
    bcd("converge", "--spec", SPEC, spec={"host": {"sysctl": X}})
    quiet = bcd("plan")
    assert quiet.status == 0
    assert quiet.out.splitlines()[0] == "source: last accepted configuration"
    host.put("/etc/sysctl", "drifted")
    assert bcd("plan").status == 2
    assert bcd("converge").status == 0
    assert host.text("/etc/sysctl") == "x"


def test_repairs_are_marked_reported_only_by_a_pass_with_a_spec(bcd: Any, host: FakeHost) -> None:
    bcd("converge", "--spec", SPEC, spec={"host": {"sysctl": X}})
    host.put("/etc/sysctl", "drifted")
    assert bcd("agent").status == 0
    told = "  bcd agent repaired sysctl: write /etc/sysctl"
    assert [told in bcd("converge", *words).out for words in ((), ("--spec", SPEC), ("--spec", SPEC))] == [
        True,
        True,
        False,
    ]


def test_a_host_without_an_accepted_configuration_is_left_alone(bcd: Any, host: FakeHost) -> None:
    ran = bcd("converge")
    assert ran.status == 0
    assert ran.out == "Nothing to do. This host has no accepted configuration yet.\n"
    assert host.calls == []
    assert bcd("plan", "--json").json == {"host": None, "devices": None}


def test_a_damaged_stored_configuration_exits_with_1(bcd: Any, host: FakeHost) -> None:
    host.put("/var/lib/bcd-hostconfig/asked.json", "{")
    ran = bcd("converge", "--json")
    assert ran.status == 1
    assert ran.json["host"] is None
    assert host.calls == []
    assert "/var/lib/bcd-hostconfig/asked.json is not a valid state file" in ran.json["msg"]


def test_a_non_root_account_reports_missing_privileges(bcd: Any, host: FakeHost) -> None:
    host.user = 1000
    unasked = bcd("plan")
    assert unasked.status == 1
    assert "Run bcd with sudo" in unasked.err
    spec = {"host": {"sysctl": X}}
    assert bcd("plan", "--spec", SPEC, spec=spec).status == 2
    ran = bcd("converge", "--spec", SPEC)
    assert ran.status == 1
    assert "node-unprivileged" in ran.out
    assert host.calls == []


# -- signed


def test_a_signed_spec_is_applied_by_its_sections(bcd: Any, host: FakeHost) -> None:
    plane = ControlPlane()
    host.put(CONFIG, plane.config())
    ran = bcd("converge", "--json", "--signed-spec", SPEC, spec=plane.desired_state(host={"sysctl": X}))
    assert ran.status == 0
    assert ran.json["devices"] is None
    assert host.text("/etc/sysctl") == "x"
    host.put("/etc/sysctl", "drifted")
    # of root's copy
    assert bcd("converge").status == 0
    assert host.text("/etc/sysctl") == "x"


def test_an_unsigned_spec_exits_with_1(bcd: Any, host: FakeHost) -> None:
    plane = ControlPlane()
    host.put(CONFIG, plane.config())
    unsigned = bcd("converge", "--spec", SPEC, spec={"host": {"sysctl": X}})
    assert unsigned.status == 1
    assert "a signed spec, but none was given" in unsigned.out
    other = ControlPlane().desired_state(host={"sysctl": X}, devices=[])
    foreign = bcd("converge", "--signed-spec", SPEC, spec=other)
    assert foreign.status == 1
    assert host.calls == []


# -- the token of a join that was laid for a pass


def test_the_staged_token_is_given_to_the_pass(bcd: Any, host: FakeHost, monkeypatch: pytest.MonkeyPatch) -> None:
    host.put(TOKEN_FILE, TOKEN + "\n")
    seen: list[Any] = []

    def given(options: Any, _policy: Any) -> RunContext:
        seen.append(options.secrets)
        return RunContext()

    monkeypatch.setattr(core_section, "section_context", given)
    ran = bcd("converge", "--spec", SPEC, spec={"host": {"k8s-join": {**X, "joinTokenRef": "pool"}}})
    assert seen == [{"pool": TOKEN}]
    assert TOKEN not in ran.out + ran.err


@pytest.mark.parametrize(
    ("word", "has_joined", "is_left"), [("converge", True, False), ("converge", False, True), ("plan", True, True)]
)
def test_the_token_is_deleted_after_the_join(
    bcd: Any, host: FakeHost, monkeypatch: pytest.MonkeyPatch, word: str, has_joined: bool, is_left: bool
) -> None:
    host.put(TOKEN_FILE, TOKEN + "\n")
    monkeypatch.setattr(join_token, "_has_joined", lambda _host: has_joined)
    bcd(word, "--spec", SPEC, spec={"host": {"k8s-join": X}})
    assert host.text(TOKEN_FILE) == (f"{TOKEN}\n" if is_left else None)


def test_a_non_root_account_does_not_read_the_staged_token(bcd: Any, host: FakeHost) -> None:
    host.put(TOKEN_FILE, TOKEN + "\n")
    host.unreadable.add(TOKEN_FILE)
    host.user = 1000
    ran = bcd("converge", "--spec", SPEC, spec={"host": {"k8s-join": X}})
    assert ran.status == 1
    assert "node-unprivileged" in ran.out
    assert host.calls == []


# -- status and doctor, agent and helper


@pytest.mark.parametrize(
    ("found", "status"),
    [("converged", 0), ("progressing", 2), ("failed", 1), ("unknown", 2), ("ok", 0), ("warning", 2), ("failure", 1)],
)
@pytest.mark.parametrize("word", ["status", "doctor"])
def test_status_and_doctor_exit_according_to_their_findings(
    word: str, found: str, status: int, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    told = {"changed": False, "state": found}
    place = "ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli.parser"
    monkeypatch.setattr(f"{place}.{word}_result", lambda: told)
    monkeypatch.setattr(f"{place}.{word}_text", lambda result: f"it is {result['state']}\n")
    ran = Ran(capsys, word)
    assert ran.status == status
    assert ran.out == f"it is {found}\n"
    assert Ran(capsys, word, "--json").json == told


def test_status_and_doctor_probe_the_host(bcd: Any, host: FakeHost) -> None:
    bcd("converge", "--spec", SPEC, spec={"host": {"sysctl": X}})
    host.put("/etc/sysctl", "drifted")
    host.calls.clear()
    status, doctor = bcd("status", "--json"), bcd("doctor", "--json")
    assert status.status == 2
    assert status.json["state"] == "progressing"
    assert host.calls == []
    assert doctor.json["state"] in ("ok", "warning", "failure")


def test_a_failed_request_exits_with_1() -> None:
    assert status_of({"msg": "bcd helper hung up"}) == 1


@pytest.mark.parametrize("status", [0, 1, 2])
def test_services_pass_on_their_exit_status(
    status: int, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    place = "ansible_collections.bettercompute.bcd.plugins.module_utils.entry"
    monkeypatch.setattr(f"{place}.agent.service.run", lambda: status)
    monkeypatch.setattr(f"{place}.cli.parser.serve", lambda: status)
    assert [Ran(capsys, word).status for word in ("agent", "helper")] == [status, status]


UNATTENDED = """
import sys
sys.path.insert(0, sys.argv[1])
from bcd.entry.agent import service as agent
from bcd.entry.cli import main as cli
from bcd.entry.program import request as for_controller
def passed():
    sys.stdout.write("said")
    sys.stderr.write("complained")
    return 2
agent.run = for_controller.run = passed
status = cli.main(sys.argv[2:])
assert "bcd.entry.cli.parser" not in sys.modules
sys.exit(status)
"""


@pytest.mark.slow
@pytest.mark.parametrize("subcommand", ["agent", "request"])
def test_an_unattended_subcommand_does_not_import_the_others(tmp_path: Path, subcommand: str) -> None:
    (tmp_path / "bcd").symlink_to(Path(cli.__file__).parents[2])
    done = subprocess.run(
        [sys.executable, "-ISB", "-c", UNATTENDED, str(tmp_path), subcommand],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 2
    assert done.stdout == "said"
    assert done.stderr == "complained"


# -- where it prints


def test_a_broken_pipe_does_not_change_the_exit_status(host: FakeHost, monkeypatch: pytest.MonkeyPatch) -> None:
    host.put(SPEC, json.dumps({"host": {"sysctl": X}}))
    for words, ended in ((("converge", "--json", "--spec", SPEC), 0), (("plan", "--spec", SPEC), 0)):
        reading, writing = os.pipe()
        os.close(reading)
        with open(writing, "w", encoding="utf-8") as gone:
            monkeypatch.setattr(sys, "stdout", gone)
            assert cli.main(words) == ended


@pytest.mark.parametrize(
    "words", [("converge", "--json", "--spec", SPEC), ("plan", "--spec", SPEC), ("status",), ("--help",)], ids=" ".join
)
def test_an_output_error_is_reported_as_a_failure(
    host: FakeHost, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], words: tuple[str, ...]
) -> None:
    """A script that reads the file would take half a result for the whole."""
    host.put(SPEC, json.dumps({"host": {"sysctl": X}}))
    with open("/dev/full", "w", encoding="utf-8") as full:
        monkeypatch.setattr(sys, "stdout", full)
        assert cli.main(words) == 1
    assert capsys.readouterr().err == (
        "bcd: Cannot write to standard output: No space left on device. Check where it is redirected.\n"
    )


@pytest.mark.parametrize("words", [("plan", "--spec", "/nowhere"), ("fly",)], ids=" ".join)
def test_a_stderr_error_does_not_change_the_exit_status(
    host: FakeHost, monkeypatch: pytest.MonkeyPatch, words: tuple[str, ...]
) -> None:
    with open("/dev/full", "w", encoding="utf-8") as full:
        monkeypatch.setattr(sys, "stderr", full)
        assert cli.main(words) == 64


def test_a_closed_stream_is_tolerated(host: FakeHost, monkeypatch: pytest.MonkeyPatch) -> None:
    host.put(SPEC, json.dumps({"host": {"sysctl": {"text": "no"}}}))
    monkeypatch.setattr(sys, "stdout", None)
    monkeypatch.setattr(sys, "stderr", None)
    assert cli.main(("converge", "--spec", SPEC)) == 1
    assert cli.main(("converge", "--spec", "/nowhere")) == 64


def test_unencodable_characters_are_escaped(host: FakeHost, monkeypatch: pytest.MonkeyPatch) -> None:
    host.put(SPEC, json.dumps({"host": {"sysctl": {"text": "no"}, "\u00fcnit": {}}}))
    out = io.BytesIO()
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(out, encoding="ascii"))
    assert cli.main(("plan", "--spec", SPEC)) == 1
    assert b"\\xfcnit" in out.getvalue()


def test_terminal_control_characters_are_escaped() -> None:
    unit = {
        "unit": "sysctl",
        "state": "failed",
        "reason": "Refused",
        "msg": "\x1b[2J\x07\r\x9b1m\x7f\u202e",
        "changed": False,
    }
    result = {"changed": False, "units": [unit], "section": {"state": "FAILED"}}
    told = output.format_report(result, None, plans=False, diff=False)
    assert "    Refused: \\x1b[2J\\x07 \\x9b1m\\x7f\\u202e\n" in told


def test_an_interrupted_call_has_no_traceback(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupted() -> int:
        raise KeyboardInterrupt

    monkeypatch.setattr(
        "ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent.service.run", interrupted
    )
    ran = Ran(capsys, "agent")
    assert ran.status == 130
    assert ran.out == ""
    assert ran.err == ""


def test_an_error_of_the_whole_section_is_printed_once() -> None:
    def of(name: str, told: str) -> dict[str, object]:
        return {"unit": name, "state": "failed", "reason": "Refused", "msg": told, "changed": False}

    ends = {"changed": False, "section": {"state": "FAILED"}}
    same = {**ends, "units": [of("sysctl", "nothing unsigned"), of("cpu", "nothing unsigned")]}
    assert output.format_report(same, None, plans=False, diff=False).splitlines() == [
        "host: FAILED",
        "  sysctl, cpu",
        "    Refused: nothing unsigned",
    ]
    two = {**ends, "units": [of("sysctl", "a key"), of("cpu", "a governor")]}
    assert output.format_report(two, None, plans=False, diff=False).splitlines() == [
        "host: FAILED",
        "  sysctl  failed",
        "    Refused: a key",
        "  cpu     failed",
        "    Refused: a governor",
    ]


def test_identical_cpu_steps_share_one_line() -> None:
    steps = [{"action": f"set the governor of CPU {one}", "disruption": "none", "done": False} for one in range(200)]
    unit = {"unit": "cpu", "state": "progressing", "changed": True, "steps": steps, "pending": [], "notes": []}
    result = {"changed": True, "units": [unit], "section": {"state": "PROGRESSING"}, "secrets_needed": ["pool"]}
    lines = output.format_report(result, None, plans=True, diff=False).splitlines()
    assert lines == [
        "host: PROGRESSING, would change",
        "  cpu  progressing",
        "    planned: set the governor of CPU 0 and 199 more like it",
        "  secrets needed: pool (run the converge playbook to supply them)",
    ]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The requests of a non-root account's modules, their handling of responses, and their socket checks.

The server is a real socket with an answer for each op; `tests/sim/test_helper.py` has the helper itself.
"""

from __future__ import annotations

import base64
import contextlib
import functools
import json
import os
import shutil
import socket
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import join_token, session
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SingleUnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import RunContext, Secret
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.helper import request
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Unreadable
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.canonical_json import canonical
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import PROTOCOL, SOCKET
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.info import info_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.helper_client import client as through_helper
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.helper_client import transport
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.holds import holds_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import section_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.single_unit import unit_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.registry import unit
from tests.unit.examples import examples
from tests.unit.fakes.params import HOLDS_OPTIONS, SECTION_OPTIONS

pytestmark = pytest.mark.real_machine  # the socket is a real one, and the account is not root

TOKEN = "abcdef.0123456789abcdef"
PARTS = (TOKEN, "0123456789abcdef")
REFERENCE = "vault:gpu-pool"
JOIN = {"apiServer": "https://10.0.0.1:6443", "joinTokenRef": REFERENCE}
UNIT = {
    "unit": "sysctl",
    "changed": True,
    "state": "converged",
    "pending": [],
    "reboot_required": False,
    "reboot_now": False,
    "conditions": [],
    "steps": [{"action": "write /etc/sysctl.d/90-bcd.conf", "disruption": "none", "done": True}],
    "notes": [],
    "diff": [],
}
SECTION = {
    "changed": False,
    "state": "converged",
    "units": [],
    "unconverged": [],
    "todo": [],
    "secrets_needed": [],
    "reboot_required": False,
    "reboot_now": False,
    "section": {"state": "CONVERGED", "message": "", "observed_generation": None, "conditions": []},
    "diff": [],
    "ansible_stats": {"data": {}, "per_host": False, "aggregate": True},
}
HOLDS = {"unit": "devices", "changed": False, "state": "converged", "events": [], "steps": [], "diff": []}
INFO = {"changed": False, "ansible_facts": {"bcd": {"kernel": "6.8.0-88-generic", "unreadable": [], "denied": []}}}
REFUSAL = {"msg": "op host.unit: no field x", "reason": "Refused", "retryable": False, "changed": False}
UNIT_KEYS = {*UNIT, "absent", "removal", "msg", "reason", "retryable"}


def everything(peer: socket.socket) -> bytes:
    return b"".join(iter(functools.partial(peer.recv, 65_536), b""))


class Server:
    """A fake helper that records requests and returns the test's response for each op, as bytes or JSON."""

    def __init__(self, folder: str) -> None:
        self.path = f"{folder}/helper.sock"
        self.answers: dict[str, Any] = {"file.write": {"changed": True}}
        self.asked: list[dict[str, Any]] = []
        self.protocols: list[int] = []  # of the requests
        self.stamp: dict[str, int] = {"protocol": PROTOCOL}  # on each response
        self.late = 0.0
        self._listener = socket.socket(socket.AF_UNIX)
        self._listener.bind(self.path)
        self._listener.listen(8)
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        while True:
            try:
                peer, _address = self._listener.accept()
            except OSError:
                return
            with peer:
                asked = everything(peer)
                if not asked:  # it connected, and thought better of it
                    continue
                fields = json.loads(asked)
                self.protocols.append(fields.pop("protocol"))
                self.asked.append(fields)
                time.sleep(self.late)
                answer = self.answers.get(self.asked[-1]["op"], b"")
                if isinstance(answer, dict):
                    answer = {**answer, **self.stamp}
                peer.sendall(answer if isinstance(answer, bytes) else json.dumps(answer).encode())

    def ops(self) -> list[str]:
        """The ops of the requests so far."""
        return [request["op"] for request in self.asked]

    def close(self) -> None:
        """Listen no more; the socket's file stays."""
        with contextlib.suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()


@pytest.fixture
def folder(monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """A directory in the place of /run/bcd, to an account that is not root: to it this test's files are root's."""
    place = tempfile.mkdtemp(prefix="bcd-")  # a socket's path is short
    Path(place).chmod(0o755)
    mine, real = os.getuid(), Host.file

    def file(self: Host, path: str) -> Any:
        seen = real(self, path)
        return seen._replace(uid=0) if seen is not None and seen.uid == mine else seen

    monkeypatch.setattr(Host, "uid", lambda _self: 1000)
    monkeypatch.setattr(Host, "file", file)
    monkeypatch.setattr(session, "SOCKET", f"{place}/helper.sock")
    monkeypatch.setattr(through_helper, "SOCKET", f"{place}/helper.sock")
    monkeypatch.setattr(through_helper, "SOCKET_PARENTS", ("/", place))
    monkeypatch.setattr(transport, "exchange", functools.partial(transport.exchange, owner=mine))
    yield place
    shutil.rmtree(place)


@pytest.fixture
def helper(folder: str) -> Iterator[Server]:
    server = Server(folder)
    yield server
    server.close()


def sysctl(check_mode: bool = False, settings: Any = None, **more: Any) -> dict[str, Any]:
    asked = SingleUnitRequest({"vm.swappiness": 10} if settings is None else settings, **more)
    return unit_result("sysctl", unit, asked, check_mode)


def options(**more: Any) -> dict[str, Any]:
    """Of host_section, as Ansible fills them in."""
    given = dict.fromkeys(SECTION_OPTIONS)
    return {**given, "units": {}, "max_disruption": "gpu", "fail_on": "failed", "fail_on_secrets": False, **more}


def hold_options(**more: Any) -> dict[str, Any]:
    return {**dict.fromkeys(HOLDS_OPTIONS), "assignments": [], "max_disruption": "gpu", **more}


# -- requests and results


@pytest.mark.parametrize("check", [False, True])
def test_a_unit_sends_one_request_and_returns_its_response(helper: Server, check: bool) -> None:
    helper.answers["host.unit"] = UNIT
    assert sysctl(check, given=RunContext({}, "node_01", "fra"), max_disruption="none") == UNIT
    [asked] = helper.asked
    assert asked.items() >= {"op": "host.unit", "unit": "sysctl", "settings": {"vm.swappiness": 10}}.items()
    assert asked.items() >= {"max_disruption": "none", "check": check, "node_id": "node_01", "site": "fra"}.items()
    assert helper.protocols == [PROTOCOL]


def test_a_removal_sends_null_and_a_signed_spec_alone_sends_no_settings(helper: Server) -> None:
    helper.answers["host.unit"] = UNIT
    unit_result("sysctl", unit, SingleUnitRequest(None), False)
    sysctl(settings={}, signed_spec={"body": "e30="})
    assert [(asked["settings"], asked["signed_spec"]) for asked in helper.asked] == [
        (None, None),
        ({}, {"body": "e30="}),
    ]
    assert {(asked["node_id"], asked["site"]) for asked in helper.asked} == {(None, None)}


@pytest.mark.parametrize(("check", "plans"), [(False, False), (True, False), (False, True), (True, True)])
def test_a_section_is_one_request_without_secrets(helper: Server, check: bool, plans: bool) -> None:
    helper.answers["host.section"] = SECTION
    units = {"sysctl": {"vm.swappiness": 10}}
    assert section_result(options(units=units, generation=3, label="one"), check, plans) == SECTION
    [asked] = helper.asked
    assert asked.items() >= {"op": "host.section", "units": units, "generation": 3, "label": "one"}.items()
    assert asked.items() >= {"plans": plans, "check": check}.items()
    assert "secrets" not in asked


def test_devices_are_one_request(helper: Server) -> None:
    helper.answers["devices"] = HOLDS
    assignments: list[Any] = [{"allocation_id": "a1", "binding": "exclusive", "devices": [], "env": None}]
    assert holds_result(hold_options(assignments=assignments, generation=2), True) == HOLDS
    [asked] = helper.asked
    assert asked.items() >= {"op": "devices", "assignments": assignments, "generation": 2, "check": True}.items()


@pytest.mark.parametrize("stamp", [{}, {"protocol": PROTOCOL + 1}], ids=["older", "newer"])
def test_every_route_names_enroll_for_a_helper_of_another_major_release(helper: Server, stamp: dict[str, int]) -> None:
    helper.stamp = stamp
    ops = ("host.unit", "host.section", "devices", "host.info", "file.write")
    helper.answers.update(dict.fromkeys(ops, REFUSAL))
    results = [sysctl(), joined(), section_result(options(), False), holds_result(hold_options(), False)]
    messages = [*(result["msg"] for result in results), info_result()["ansible_facts"]["bcd"]["unreadable"][0]]
    assert [message for message in messages if "bettercompute.bcd.enroll" not in message] == []
    assert helper.ops() == ["host.unit", "file.write", "host.section", "devices", "host.info"]  # no retry


@pytest.mark.parametrize(("answer", "expected"), [({"refused_by_config": True}, True), ({}, None)])
def test_a_refusal_of_the_whole_request_keeps_its_cause(helper: Server, answer: Any, expected: Any) -> None:
    helper.answers["host.unit"] = {**REFUSAL, **answer}
    assert unit_result("sysctl", unit, SingleUnitRequest({}), True).get("refused_by_config") is expected


def test_facts_come_from_the_helper(helper: Server) -> None:
    helper.answers["host.info"] = INFO
    assert info_result() == INFO
    assert helper.asked == [{"op": "host.info"}]


def test_a_failed_pass_fails_the_module(helper: Server) -> None:
    failure = {**UNIT, "changed": False, "state": "progressing", "reason": "StepFailed", "retryable": True, "msg": "no"}
    helper.answers.update({"host.unit": failure, "host.section": {**SECTION, "msg": "no"}})
    assert sysctl() == failure
    assert section_result(options(), False) == {**SECTION, "msg": "no"}


def test_root_does_not_use_the_helper(helper: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Host, "uid", lambda _self: 0)
    assert sysctl(True)["unit"] == "sysctl"
    assert section_result(options(), True)["section"]["state"] in {"CONVERGED", "PROGRESSING", "FAILED"}
    assert info_result()["changed"] is False
    assert helper.asked == []


@pytest.mark.slow
def test_a_response_may_be_long_and_slow(helper: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(transport, "CONNECT_TIMEOUT", 0.2)
    helper.late = 1.0
    helper.answers["host.unit"] = {**UNIT, "notes": ["x" * 1000] * 8000}
    assert sysctl() == helper.answers["host.unit"]


# -- answers that are none


def failing(result: dict[str, Any]) -> tuple[Any, ...]:
    assert set(result) == UNIT_KEYS
    return result["msg"], result["reason"], result["retryable"], result["state"], result["changed"]


def test_a_refused_request_returns_every_module_key(helper: Server) -> None:
    helper.answers.update(dict.fromkeys(("host.unit", "host.section", "devices", "host.info"), REFUSAL))
    assert failing(sysctl()) == (REFUSAL["msg"], "Refused", False, "failed", False)
    section = section_result(options(units={"sysctl": {}}), False)
    assert {*SECTION, "msg"} - {"ansible_facts"} <= set(section)
    assert section["msg"] == REFUSAL["msg"]
    assert section["section"]["state"] == "FAILED"
    assert [one["reason"] for one in section["units"]] == ["Refused"]
    devices = holds_result(hold_options(), False)
    assert set(HOLDS) < set(devices)
    assert devices["msg"] == REFUSAL["msg"]
    assert devices["reason"] == "Refused"
    assert devices["retryable"] is False
    seen = info_result()["ansible_facts"]["bcd"]
    assert seen["unreadable"][0] == f"helper: {REFUSAL['msg']}"
    assert seen["kernel"]


@pytest.mark.parametrize("retryable", [True, False])
def test_a_failed_request_is_retryable_if_the_helper_reports_so(helper: Server, retryable: bool) -> None:
    helper.answers["host.unit"] = {"msg": "busy", "reason": "StepFailed", "retryable": retryable, "changed": False}
    state = "progressing" if retryable else "failed"
    assert failing(sysctl()) == ("busy", "StepFailed", retryable, state, False)


@pytest.mark.parametrize("answer", [b"", json.dumps(UNIT).encode()[:-20], b"\xff\xfe", b"[" * 100_000])
def test_a_truncated_response_fails_the_task(helper: Server, answer: bytes) -> None:
    helper.answers["host.unit"] = answer
    message, *rest = failing(sysctl())
    assert rest == ["StepFailed", True, "progressing", False]
    why = "sent an incomplete response" if answer else "closed the connection without responding"
    assert message == f"bcd helper {why}. Check journalctl -u bcd-helper.service and retry."


@pytest.mark.parametrize(
    "answer",
    [
        [],
        "converged",
        7,
        None,
        {},
        {"msg": ""},
        {"msg": 7, "reason": "Refused"},
        SECTION,
        *({name: value for name, value in UNIT.items() if name != left} for left in UNIT if left != "reboot_now"),
        *({**UNIT, name: 7} for name in UNIT if name != "reboot_now"),
    ],
)
def test_a_malformed_response_is_an_error(helper: Server, answer: Any) -> None:
    helper.answers["host.unit"] = answer
    message, *rest = failing(sysctl())
    assert rest == ["StepFailed", False, "failed", False]
    assert message == (
        "bcd helper sent an invalid response to host.unit. To fix this, run the playbook bettercompute.bcd.enroll as "
        "root, which installs the collection's bcd program."
    )


JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=8),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from(sorted(UNIT_KEYS)), inner, max_size=12),
    max_leaves=24,
)


def stamped(value: Any) -> bytes:
    return json.dumps({**value, "protocol": PROTOCOL} if isinstance(value, dict) else value).encode()


@settings(max_examples=examples(150), deadline=None)
@given(answer=st.binary(max_size=64) | JSON.map(stamped))
def test_a_task_returns_its_keys_for_any_response(answer: bytes) -> None:
    """Responses are arbitrary bytes, or JSON with a result's keys and arbitrary values."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Host, "uid", lambda _self: 1000)
        patch.setattr(session, "SOCKET", __file__)
        patch.setattr(through_helper, "SOCKET_PARENTS", ())
        patch.setattr(through_helper, "SOCKET", "/nowhere")
        patch.setattr(transport, "exchange", lambda _path, _data: answer)
        result = sysctl()
    assert set(result) >= set(UNIT)
    assert {name: type(result[name]) for name in UNIT} == {name: type(value) for name, value in UNIT.items()}
    assert "msg" in result or json.loads(answer) == {**result, "protocol": PROTOCOL}


# -- nobody there, and somebody else


def test_an_inaccessible_socket_directory_names_the_group(folder: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def file(_self: Host, path: str) -> Any:
        raise Unreadable(f"cannot read {path}: Permission denied", denied=True)

    monkeypatch.setattr(Host, "file", file)
    message, reason, *_rest = failing(sysctl())
    assert reason == "StepFailed"
    assert message == (
        "This account cannot use bcd helper because it is not in the group that owns /run/bcd/helper.sock. Add it to "
        "group bcd, then log in again."
    )


def test_a_socket_without_a_listener_names_the_unit_to_start(helper: Server) -> None:
    helper.close()
    message, *rest = failing(sysctl())
    assert rest == ["StepFailed", True, "progressing", False]
    assert message.startswith(f"Nothing is listening on {helper.path}. ")
    assert "start it" in message


def test_without_a_helper_units_report_node_unprivileged_and_check_mode_plans(folder: str) -> None:
    assert os.listdir(folder) == []
    message, *rest = failing(sysctl())
    assert rest == ["StepFailed", True, "progressing", False]
    assert message == (
        "node-unprivileged: This account is not root, and bcd helper is not running. Set become: true, or enroll the "
        "host with the helper. If the helper is installed, start bcd-helper.socket as root."
    )
    assert "msg" not in sysctl(True)
    assert "msg" in section_result(options(units={"sysctl": {}}), False)


def test_holds_need_root_without_a_helper(folder: str) -> None:
    result = holds_result(hold_options(), False)
    assert "Only root can change holds. Set become: true." in result["notes"]


@pytest.mark.parametrize("mode", [0o777, 0o775, 0o757])
def test_nothing_is_sent_if_another_account_could_replace_the_socket(helper: Server, mode: int) -> None:
    above = os.path.dirname(helper.path)
    Path(above).chmod(mode)
    message, *rest = failing(sysctl())
    assert rest == ["Refused", False, "failed", False]
    assert message == (
        f"{above} is not a directory only root can write, so requests to {helper.path} could be intercepted. Make "
        "root its owner and remove write access for group and others."
    )
    assert helper.asked == []


def test_every_directory_above_the_socket_is_checked() -> None:
    assert tuple(str(above) for above in reversed(Path(SOCKET).parents)) == through_helper.SOCKET_PARENTS


def test_nothing_is_sent_below_a_symlinked_directory(helper: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    link = os.path.dirname(helper.path) + "/link"
    os.symlink(os.path.dirname(helper.path), link)
    monkeypatch.setattr(through_helper, "SOCKET_PARENTS", ("/", link))
    assert failing(sysctl())[0].startswith(f"{link} is not a directory only root can write")
    assert helper.asked == []


def test_nothing_is_sent_to_a_socket_of_another_account(helper: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    real = Host.file

    def file(self: Host, path: str) -> Any:
        seen = real(self, path)
        return seen and (seen._replace(uid=1000) if path == helper.path else seen)

    monkeypatch.setattr(Host, "file", file)
    message, *rest = failing(sysctl())
    assert rest == ["Refused", False, "failed", False]
    assert message == (
        f"{helper.path} is owned by uid 1000 instead of root, so no request was sent. Remove it as root and restart "
        "bcd-helper.socket."
    )
    assert helper.asked == []


def test_no_token_is_sent_to_a_server_of_another_account(helper: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """The peer's uid comes from the kernel, whoever owns the files."""
    other = os.getuid() + 1
    monkeypatch.setattr(transport, "exchange", functools.partial(transport.exchange, owner=other))
    message, reason, *_rest = failing(joined())
    assert f"{helper.path} is served by uid {os.getuid()}" in message
    assert reason == "StepFailed"
    assert helper.asked == []


# -- the token of a join


def joined(check_mode: bool = False, **said: Any) -> dict[str, Any]:
    """Return the result of k8s_join with a token. `settings` of None removes the unit."""
    given = RunContext({REFERENCE: Secret(TOKEN)}, option="token")
    return unit_result("k8s-join", unit, SingleUnitRequest(said.get("settings", JOIN), given=given), check_mode)


LAID = {"op": "file.write", "kind": "k8s-token", "id": None, "content": TOKEN}
TAKEN = {**LAID, "content": None}


def test_the_token_is_staged_before_the_pass_and_deleted_after(helper: Server) -> None:
    helper.answers["host.unit"] = {**UNIT, "unit": "k8s-join"}
    joined()
    assert helper.asked[0] == LAID
    assert helper.ops() == ["file.write", "host.unit", "file.write"]
    assert helper.asked[2] == TAKEN
    assert TOKEN not in json.dumps(helper.asked[1])


@pytest.mark.parametrize("answer", [b"", REFUSAL, {**UNIT, "msg": "no"}])
def test_the_token_is_deleted_after_a_failed_pass(helper: Server, answer: Any) -> None:
    helper.answers["host.unit"] = answer
    assert joined()["msg"]
    assert helper.asked[2] == TAKEN


def test_a_rejected_token_fails_the_task(helper: Server) -> None:
    helper.answers["file.write"] = {**REFUSAL, "msg": f"no room for {TOKEN}"}
    assert failing(joined())[:2] == ("no room for ***", "Refused")
    assert helper.ops() == ["file.write"]


@pytest.mark.parametrize("reason", ["Refused", "StepFailed"])
def test_an_error_does_not_show_the_token(helper: Server, reason: str) -> None:
    helper.answers["host.unit"] = {"msg": f"no: {TOKEN}", "reason": reason, "retryable": False, "changed": False}
    assert failing(joined())[:2] == ("no: ***", reason)
    helper.answers["file.write"] = {"msg": f"full: {TOKEN}", "reason": reason, "retryable": False, "changed": False}
    assert failing(joined())[:2] == ("full: ***", reason)


def test_no_result_shows_the_token(helper: Server) -> None:
    helper.answers["host.unit"] = {**UNIT, "notes": [f"kubeadm said: {TOKEN}"], "found": {PARTS[1]: [TOKEN]}}
    shown = json.dumps(joined())
    assert [part for part in PARTS if part in shown] == []
    assert "kubeadm said: ***" in shown
    helper.answers["host.section"] = {**SECTION, "msg": f"token: Invalid value: {TOKEN!r}"}
    shown = json.dumps(section_result(options(units={"k8s-join": JOIN}, secrets={REFERENCE: TOKEN}), False))
    assert [part for part in PARTS if part in shown] == []


def test_check_mode_plans_and_removals_stage_no_token(helper: Server) -> None:
    helper.answers.update({"host.unit": UNIT, "host.section": SECTION})
    given = options(units={"k8s-join": JOIN}, secrets={REFERENCE: TOKEN})
    joined(check_mode=True)
    joined(settings=None)
    section_result(given, True)
    section_result(given, False, plans=True)
    section_result({**given, "only": ["sysctl"]}, False)
    assert set(helper.ops()) == {"host.unit", "host.section"}
    assert TOKEN not in json.dumps(helper.asked)


def signed(name: str, settings: dict[str, Any]) -> dict[str, Any]:
    """A spec that names one unit. Who signed it is for root to see."""
    host = [{"unit": name, "settings": canonical(settings)}]
    text = canonical({"kind": "DesiredState", "node_id": "node_01", "generation": 1, "host": host})
    body, signature = (base64.b64encode(value).decode() for value in (text.encode(), b"x"))
    return {"body": body, "signature": signature, "certificates": ["-----BEGIN CERTIFICATE-----"]}


@pytest.mark.parametrize(
    ("section", "reference"),
    [
        ({"units": {"k8s-join": JOIN}}, REFERENCE),
        ({"units": {"k8s-join": {}}}, "token"),
        ({"units": None, "wire_units": [{"unit": "k8s-join", "settings": json.dumps(JOIN)}]}, REFERENCE),
        ({"units": None, "signed_spec": signed("k8s-join", JOIN)}, REFERENCE),
        ({"units": {"k8s-join": JOIN}, "signed_spec": signed("sysctl", {})}, REFERENCE),
    ],
)
def test_a_section_stages_the_token_that_its_join_refers_to(
    helper: Server, section: dict[str, Any], reference: str
) -> None:
    helper.answers["host.section"] = SECTION
    secrets = {reference: TOKEN, "another": "fedcba.fedcba9876543210"}
    section_result(options(**section, secrets=secrets), False)
    assert helper.asked[::2] == [LAID, TAKEN]
    assert "fedcba" not in json.dumps(helper.asked)
    helper.asked.clear()
    section_result(options(**section, secrets={"another": TOKEN}), False)
    assert helper.ops() == ["host.section"]


@pytest.mark.parametrize(
    "section",
    [
        {"units": {"sysctl": {}}},
        {"units": {"k8s-join": None}},
        {"units": {"k8s-join": {"joinTokenRef": 7}}},
        {"units": None, "wire_units": [{"unit": "k8s-join", "settings": "{"}]},
        {"units": None, "wire_units": [{"unit": "k8s-join", "settings": "{}"}] * 2},
        {"units": None, "signed_spec": {"body": "!"}},
    ],
)
def test_the_helper_validates_the_section(helper: Server, section: dict[str, Any]) -> None:
    helper.answers["host.section"] = SECTION
    assert section_result(options(**section, secrets={REFERENCE: TOKEN}), False) == SECTION
    assert helper.ops() == ["host.section"]


def test_an_invalid_secret_is_refused_as_it_is_for_root(helper: Server) -> None:
    result = section_result(options(secrets={REFERENCE: {"token": TOKEN}}), False)
    assert result["msg"] == (
        f"Invalid secrets: '{REFERENCE}' is a mapping. Each secret must be a non-empty string; check its lookup."
    )
    assert helper.asked == []


# -- both sides


def test_client_and_helper_have_the_same_fields_and_limits(helper: Server) -> None:
    helper.answers.update({"host.unit": UNIT, "host.section": SECTION, "devices": HOLDS, "host.info": INFO})
    joined()
    section_result(options(if_converged="mig-layout"), False)
    holds_result(hold_options(), False)
    info_result()
    for asked in helper.asked:
        assert set(asked) == {"op", *request.OPS[asked["op"]]}
        request.parse_request(stamped(asked))
    assert set(helper.ops()) == {"file.write", "host.unit", "host.section", "devices", "host.info"}
    assert join_token.FILE == "/var/lib/bcd-hostconfig/k8s/bootstrap-token"


# -- requests that are never sent


def test_a_request_that_is_too_long_is_not_sent(helper: Server) -> None:
    settings = {"load": ["x" * 1024] * 2048}
    result = unit_result("kernel-modules", unit, SingleUnitRequest(settings), False)
    message, *rest = failing(result)
    assert rest == ["Refused", False, "failed", False]
    assert "bytes, and bcd helper accepts at most 2097152" in message
    assert helper.asked == []


@pytest.mark.parametrize("value", [float("nan"), float("inf")])
def test_a_value_that_json_cannot_encode_is_not_sent(helper: Server, value: float) -> None:
    message, *rest = failing(sysctl(settings={"vm.swappiness": value}))
    assert rest == ["Refused", False, "failed", False]
    assert message.startswith("Cannot encode the options as JSON for bcd helper")
    assert helper.asked == []

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A staged join token is readable only by root, never shown, and deleted after the join."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import join_token
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from tests.cluster.control_plane import TOKEN, Cluster
from tests.pki import ControlPlane
from tests.unit.entry.helper.helped import CONFIG, SECTION, UNIT, ask, stand_in
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.kube_host import KubeHost

FILE = "/var/lib/bcd-hostconfig/k8s/bootstrap-token"
LAY = {"op": "file.write", "kind": "k8s-token", "id": None}
SECRET = TOKEN.rpartition(".")[2]
JOIN = {**UNIT, "unit": "k8s-join"}
WIRE = {"units": None}


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with Cluster() as found:
        found.token()
        yield found


@pytest.fixture
def host(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> KubeHost:
    found = KubeHost(cluster)
    stand_in(monkeypatch, found)
    return found


def lay(host: KubeHost, token: str = TOKEN) -> None:
    assert ask(LAY, content=token) == {"changed": True}
    assert host.files[FILE].mode == 0o600


def forms(host: KubeHost) -> dict[str, dict[str, Any]]:
    """The ways to request a join."""
    settings = host.settings()
    return {
        "unit": {**JOIN, "settings": settings},
        "section": {**SECTION, "units": {"k8s-join": settings}},
        "wire": {**SECTION, "wire_units": [{"unit": "k8s-join", "settings": json.dumps(settings)}]},
    }


def state(result: dict[str, Any]) -> str:
    found: str = result["section"]["state"] if "section" in result else result["state"].upper()
    return found


@pytest.mark.slow
@pytest.mark.parametrize("form", ["unit", "section", "wire"])
def test_a_join_uses_and_deletes_the_staged_token(host: KubeHost, form: str, capfd: pytest.CaptureFixture[str]) -> None:
    lay(host)
    result = ask(forms(host)[form])
    assert state(result) == "CONVERGED", result
    assert host.text(FILE) is None
    assert SECRET not in json.dumps(result)
    assert SECRET not in capfd.readouterr().err
    assert host.holds(SECRET) == []


@pytest.mark.parametrize("form", ["unit", "section", "wire"])
def test_a_join_waits_without_a_token(host: KubeHost, form: str) -> None:
    result = ask(forms(host)[form])
    assert state(result) == "PROGRESSING"
    assert "join-token" in json.dumps(result) or "token" in json.dumps(result)


def test_check_mode_keeps_the_token(host: KubeHost) -> None:
    lay(host)
    calls = list(host.calls)
    for sent in forms(host).values():
        assert ask(sent, check=True)["changed"] is True
    assert ask(forms(host)["section"], plans=True)["todo"] == ["k8s-join"]
    assert host.text(FILE) == f"{TOKEN}\n"
    assert host.calls == calls


@pytest.mark.slow
def test_check_mode_keeps_the_token_on_a_joined_node(host: KubeHost) -> None:
    lay(host)
    ask(forms(host)["unit"])
    lay(host)
    calls = list(host.calls)
    for sent in forms(host).values():
        assert state(ask(sent, check=True)) == "CONVERGED"
    assert ask(forms(host)["section"], plans=True)["todo"] == []
    ask({**JOIN, "settings": None}, check=True)
    assert host.text(FILE) == f"{TOKEN}\n"
    assert host.calls == calls


@pytest.mark.parametrize("is_member", [True, False])
@pytest.mark.parametrize("why", ["nothing is signed", "the host is not ours"])
def test_a_refused_request_keeps_the_token(host: KubeHost, why: str, is_member: bool) -> None:
    """A refusal writes nothing, whoever hopes for one that does."""
    if is_member:
        lay(host)
        ask(forms(host)["unit"])
    lay(host)
    config = host.text(CONFIG) or ""
    host.put(
        CONFIG, ControlPlane().config() + config if why == "nothing is signed" else "[host]\nunits = false\n" + config
    )
    calls = list(host.calls)
    removal = {**SECTION, "units": {} if why == "nothing is signed" else {"k8s-join": "absent"}}
    for sent in (*forms(host).values(), {**JOIN, "settings": None}, removal):
        assert "msg" in ask(sent)
    assert host.text(FILE) == f"{TOKEN}\n"
    assert host.calls == calls


def test_a_wrong_token_is_masked(host: KubeHost) -> None:
    wrong = f"{TOKEN.partition('.')[0]}.fedcba9876543210"
    lay(host, wrong)
    for sent in forms(host).values():
        result = ask(sent)
        assert state(result) != "CONVERGED"
        assert "fedcba9876543210" not in json.dumps(result)


@pytest.mark.slow
def test_the_pass_after_a_killed_one_deletes_the_token(host: KubeHost) -> None:
    lay(host)
    sent = forms(host)["unit"]
    number = len(host.calls)
    for at in range(number + 1, number + 200):
        host.kill_at = at
        try:
            ask(sent)
        except Killed:
            continue
        break
    host.kill_at = 0
    assert state(ask(sent)) == "CONVERGED"
    assert host.text(FILE) is None
    assert host.holds(SECRET) == []


@pytest.mark.slow
def test_any_pass_on_a_joined_node_deletes_the_token(host: KubeHost) -> None:
    lay(host)
    ask(forms(host)["unit"])
    lay(host)
    ask(forms(host)["section"])
    assert host.text(FILE) is None


def test_leaving_the_cluster_deletes_the_token(host: KubeHost) -> None:
    lay(host)
    assert "msg" not in ask({**JOIN, "settings": None})
    assert host.text(FILE) is None


@pytest.mark.slow
def test_a_signed_spec_provides_the_token_reference(host: KubeHost) -> None:
    plane = ControlPlane()
    host.put(CONFIG, plane.config() + (host.text(CONFIG) or ""))
    spec = plane.desired_state(node_id="node-1", generation=1, host={"k8s-join": host.settings()})
    lay(host)
    result = ask({**JOIN, "settings": {}, "signed_spec": spec})
    assert state(result) == "CONVERGED", result
    assert host.text(FILE) is None
    assert host.holds(SECRET) == []


@pytest.mark.parametrize("join", [None, "x", [], {"joinTokenRef": 5}, {"joinTokenRef": {"a": 1}}, 7])
def test_invalid_join_settings_are_left_for_the_unit_to_refuse(host: KubeHost, join: Any) -> None:
    lay(host)
    assert join_token.staged_secrets(host, join) == {}


def test_a_malformed_section_has_no_join() -> None:
    assert join_token.join_settings(SectionOptions(units={"sysctl": {}})) is None
    assert join_token.join_settings(SectionOptions(wire_units=[{"unit": "k8s-join", "settings": "{"}])) is not None
    assert (
        join_token.join_settings(SectionOptions(units=None, wire_units=[{"unit": "cpu", "settings": "{}"}] * 2)) is None
    )
    assert join_token.join_settings(SectionOptions(signed_spec={"body": "x"})) is None
    assert join_token.join_settings(SectionOptions()) is None


@pytest.mark.slow
@pytest.mark.parametrize("form", ["unit", "section", "wire"])
def test_a_token_that_the_cluster_rejects_can_be_replaced(host: KubeHost, form: str) -> None:
    """A killed run may leave such a token, and it would keep the next run from supplying a new one."""
    lay(host, f"{TOKEN.partition('.')[0]}.{'f' * 16}")
    asked = forms(host)[form]
    said = ask(asked)
    assert "but its secret does not match" in json.dumps(said)
    assert FILE not in host.files
    again = ask(asked)
    assert "was not given" in json.dumps(again)
    lay(host)
    assert state(ask(asked)) == "CONVERGED"

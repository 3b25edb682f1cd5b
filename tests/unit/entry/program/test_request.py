# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The program answers a request of the action plugin with the module's result."""

from __future__ import annotations

import io
import json
import sys
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import session
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.findings import Findings
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.settings import Field
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli import main as cli
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program import request
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import VERSION
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import holds, section
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.settings import settings_module
from tests.unit.entry.cli.test_cli import unlocked
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.params import HOLDS_OPTIONS, SECTION_OPTIONS
from tests.unit.fakes.shelf import Shelf

CODE = "c0de" * 16
UNITS = {**SECTION_OPTIONS, "units": {"sysctl": {"text": "x"}}, "label": "one"}
HELD = {**HOLDS_OPTIONS, "assignments": [], "exclusive": True}
OF_A_UNIT = {"state": "present", "text_of_it": "x", "max_disruption": "gpu", "signed_spec": None}


@pytest.fixture
def host(monkeypatch: pytest.MonkeyPatch) -> FakeHost:
    """A fake host whose units each manage one file."""
    shelf = Shelf()
    shelf.keeper("cpu", reboot="reboot the node")
    for name in ("sysctl", "mig-layout"):
        shelf.keeper(name)
        monkeypatch.setattr(settings_module(name), "FIELDS", (Field("text", "text_of_it", (str,)),))
        shelf.units[name] = shelf.units[name]._replace(
            gather=lambda host, _applied: Findings(extra_results={"text_of_it": host.read("/etc/mig-layout")}),
        )
    monkeypatch.setattr(registry, "SHIPPED", {name: lambda name=name: shelf.units[name] for name in shelf.units})
    fake = FakeHost()
    monkeypatch.setattr(machine, "open_machine", lambda: fake)
    monkeypatch.setattr(session, "host_lock", unlocked)
    monkeypatch.setattr(request, "installed_digest", lambda: CODE)
    return fake


@pytest.fixture
def ask(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Any:
    """Send a request, and return the exit status, stdout and stderr."""

    def call(text: str | None = None, **more: Any) -> tuple[int, str, str]:
        asked = {"version": VERSION, "code": CODE, "module": "host_section", "params": UNITS, "check": False, **more}
        given = json.dumps(asked) if text is None else text
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(given.encode("utf-8", "surrogateescape"))))
        status = cli.main(["request"])
        return (status, *capsys.readouterr())

    return call


def answered(output: tuple[int, str, str]) -> dict[str, Any]:
    status, out, err = output
    assert status == 0
    assert err == ""
    started, line = [line for line in out.splitlines() if line]
    assert started == request.STARTED
    assert line.startswith('{"bcd_answer": {')
    assert line.isascii()
    found: dict[str, Any] = json.loads(line)["bcd_answer"]
    return found


def test_each_module_name_runs_its_pass(ask: Any, host: FakeHost) -> None:
    planned = answered(ask(module="host_plan"))
    checked = answered(ask(check=True))
    assert planned["changed"] is False
    assert checked["changed"] is True
    assert host.calls == []
    assert planned["units"] == checked["units"]
    done = answered(ask())
    assert done["changed"] is True
    assert done["section"]["state"] == "CONVERGED"
    assert host.read("/etc/sysctl") == "x"
    assert answered(ask()) == json.loads(json.dumps(section.section_result(UNITS, False)))
    held = answered(ask(module="cdi_holds", params=HELD))
    assert held == json.loads(json.dumps(holds.holds_result(HELD, False)))
    assert held["unit"] == "devices"
    assert held["state"] == "converged"


@pytest.mark.parametrize(("module", "path"), [("sysctl", "/etc/sysctl"), ("mig_layout", "/etc/mig-layout")])
def test_a_unit_module_reconciles_only_its_unit(ask: Any, host: FakeHost, module: str, path: str) -> None:
    checked = answered(ask(module=module, params=OF_A_UNIT, check=True))
    assert checked["unit"] == module.replace("_", "-")
    assert checked["changed"] is True
    assert host.calls == []
    done = answered(ask(module=module, params=OF_A_UNIT))
    assert done["changed"] is True
    assert done["state"] == "converged"
    assert host.read(path) == "x"
    assert [step["action"] for step in done["steps"]] == [f"write {path}"]
    refused = answered(ask(module=module, params={**OF_A_UNIT, "text_of_it": "no"}))
    assert refused["reason"] == "Refused"
    assert "no is refused" in refused["msg"]
    state = "absent" if module == "sysctl" else "unmanaged"
    gone = answered(ask(module=module, params={**OF_A_UNIT, "text_of_it": None, "state": state}))
    assert gone["changed"] is True
    assert not host.exists(path)


def test_gathered_state_is_returned(ask: Any, host: FakeHost) -> None:
    host.put("/etc/mig-layout", "now")
    found = answered(ask(module="mig_layout", params={**OF_A_UNIT, "state": "gathered"}))
    assert found["text_of_it"] == "now"
    assert found["changed"] is False
    assert host.calls == []


def test_a_failed_pass_is_returned_as_a_result(ask: Any, host: FakeHost) -> None:
    refused = answered(ask(params={**UNITS, "units": {"no-such-unit": {}}}))
    assert "no-such-unit" in refused["msg"]


def test_undecodable_bytes_are_replaced(ask: Any, host: FakeHost) -> None:
    result = answered(ask(params={**UNITS, "units": {"cpu": {"text": "x"}}, "label": "a\udcffb"}))
    assert list(result["ansible_stats"]["data"]["bcd_converge_reboot_required"]) == ["a\ufffdb"]


@pytest.mark.parametrize(
    "other", [{"version": "0.0.9"}, {"code": "c0de"}, {"module": "host_config"}, {"module": ""}, {"module": None}]
)
def test_another_version_code_or_module_is_left_alone(ask: Any, host: FakeHost, other: dict[str, Any]) -> None:
    assert ask(**other) == (69, "", "")
    assert host.calls == []
    assert not host.exists("/etc/sysctl")


@pytest.mark.parametrize(
    "text",
    ["", "{", "[]", "null", "1", '"a"', "{}", '{"version": "0.1.0"}', "\udcff", "[" * 100_000],
)
def test_an_invalid_request_is_a_usage_error(ask: Any, host: FakeHost, text: str) -> None:
    status, out, err = ask(text)
    assert status == 64
    assert out == ""
    assert host.calls == []
    assert err.startswith("bcd: The request subcommand is for Ansible")


@pytest.mark.parametrize("params", [None, [1], "units", 3])
def test_invalid_params_are_a_usage_error(ask: Any, host: FakeHost, params: Any) -> None:
    assert ask(params=params)[:2] == (64, "")


def test_the_installed_digest_is_read_from_the_program_folder(tmp_path, monkeypatch):
    monkeypatch.setattr(request, "__file__", str(tmp_path / "bcd/entry/program/request.py"))
    assert request.installed_digest() == ""
    (tmp_path / "program.sha256").write_text(CODE + "\n")
    assert request.installed_digest() == CODE
    (tmp_path / "program.sha256").write_bytes(b"\xff")
    assert request.installed_digest() == ""

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A removal is reported as a removal in results, the CLI, the status and the agent's log."""

from __future__ import annotations

import json
from contextlib import nullcontext

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import session
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.accepted_input import remember_unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.option_records import from_params
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import (
    SectionOptions,
    SingleUnitRequest,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Pending
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import Plan
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent

# It subclasses Host, so it must be imported before a test replaces that.
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture import tape  # noqa: F401
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli import main as cli
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli import output
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotReady, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import holds, section, status
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.single_unit import unit_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.unit.fakes.asked import edit_asked, read_asked
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.hold_host import assign, hold_host, uuids
from tests.unit.fakes.params import HOLDS_OPTIONS, SECTION_OPTIONS
from tests.unit.fakes.shelf import Shelf
from tests.unit.fakes.whole_host import UNITS, WholeHost

KEPT = {"cpu": {"text": "x"}}


def use(monkeypatch, host):
    monkeypatch.setattr(machine, "open_machine", lambda: host)
    monkeypatch.setattr(session, "host_lock", lambda _host, _what: nullcontext())
    return host


@pytest.fixture
def shelf(monkeypatch):
    shelf = Shelf()
    shelf.keeper("sysctl")
    shelf.keeper("cpu")
    monkeypatch.setattr(registry, "SHIPPED", {name: lambda name=name: shelf.units[name] for name in shelf.units})
    return shelf


@pytest.fixture
def host(shelf, monkeypatch):
    """A host on which sysctl and cpu are applied."""
    host = use(monkeypatch, FakeHost())
    assert converge(host, {**KEPT, "sysctl": {"text": "x"}})["removed"] == []
    return host


def converge(host, units, check=False, **options):
    target = PredictedHost(host) if check else host
    params = {**SECTION_OPTIONS, "units": units, "keep_units": False, **options}
    ended = section.with_repairs(
        section.converge_section(from_params(SectionOptions, params), target, StateFiles(target)),
        from_params(SectionOptions, params),
        target,
    )
    return section.report(ended, "never", params["only"])


def removals(result):
    return {unit["unit"]: unit["removal"] for unit in result["units"] if unit["absent"]}


def block_removal(shelf, error):
    def absent(_now, _past):
        raise error

    shelf.units["sysctl"] = shelf.units["sysctl"]._replace(absent=absent)


def agent_log(host):
    lines = []
    agent.reapply(host, StateFiles(host), lines.append)
    return lines


@pytest.mark.parametrize(("check", "removal"), [(False, "done"), (True, "planned")])
@pytest.mark.parametrize("takes_steps", [True, False])
def test_a_unit_that_left_the_section_is_listed(host, check, removal, takes_steps):
    if not takes_steps:
        del host.files["/etc/sysctl"]
    result = converge(host, KEPT, check)
    assert removals(result) == {"sysctl": removal}
    assert result["removed"] == ["sysctl"]
    assert result["removing"] == []
    assert result["ansible_facts"]["bcd_converge_status"]["removed"] == ["sysctl"]


def test_a_removal_survives_the_second_reconcile_of_the_unit(host):
    result = converge(host, {"cpu": {"text": "another"}})
    assert removals(result) == {"sysctl": "done"}


@pytest.mark.parametrize("check", [False, True])
@pytest.mark.parametrize(("error", "removal"), [(NotReady("in use"), "waiting"), (StepFailed("broken"), "failed")])
def test_an_unfinished_removal_is_not_listed_as_removed(host, shelf, error, removal, check):
    block_removal(shelf, error)
    result = converge(host, KEPT, check)
    assert removals(result) == {"sysctl": removal}
    assert result["removed"] == []
    assert result["removing"] == ["sysctl"]
    assert f"(removal {removal})" in output.format_report(result, None, check, False)


@pytest.mark.parametrize("check", [False, True])
def test_a_removal_excluded_by_only_waits(host, check):
    result = converge(host, KEPT, check, only=["cpu"])
    assert result["removed"] == []
    assert result["removing"] == ["sysctl"]
    assert host.text("/etc/sysctl") == "x"


def test_a_removal_that_needs_only_a_reboot_is_done(host, shelf):
    reboot = Plan(pending=(Pending("RebootRequired", "reboot the node"),))
    shelf.units["sysctl"] = shelf.units["sysctl"]._replace(absent=lambda _now, _past: reboot)
    result = converge(host, KEPT)
    assert result["removed"] == ["sysctl"]
    assert result["reboot_required"] is True
    assert removals(converge(host, KEPT)) == {}


def test_state_absent_removes_only_what_is_there(host):
    results = [
        unit_result("sysctl", registry.unit, SingleUnitRequest(None), check) for check in (True, False, True, False)
    ]
    assert [result["removal"] for result in results] == ["planned", "done", None, None]
    assert all(result["absent"] for result in results)


@pytest.mark.parametrize("check", [False, True])
def test_no_shipped_unit_is_removed_from_a_host_that_never_had_it(check):
    result = converge(WholeHost(), {}, check, known=list(ORDER))
    assert removals(result) == dict.fromkeys(ORDER)


@pytest.mark.slow
def test_the_plan_names_the_shipped_units_that_the_run_removes():
    host = WholeHost()
    converge(host, UNITS)
    assert removals(converge(host, {}, check=True)) == dict.fromkeys(UNITS, "planned")
    assert removals(converge(host, {})) == dict.fromkeys(UNITS, "done")


def test_the_cli_names_a_removal(host, capsys):
    host.put("/spec.json", json.dumps({"host": KEPT}))
    cli.main(["plan", "--spec", "/spec.json"])
    assert "  sysctl  progressing (would be removed)\n" in capsys.readouterr().out
    assert cli.main(["converge", "--spec", "/spec.json"]) == 0
    assert "  sysctl  converged (removed)\n" in capsys.readouterr().out


def test_the_agent_reports_the_removal_that_it_finishes(host, shelf):
    working = shelf.units["sysctl"]
    block_removal(shelf, NotReady("in use"))
    converge(host, KEPT)
    remember_unit(StateFiles(host), "sysctl", None)
    assert agent_log(host) == ["host PROGRESSING: sysctl: in use (removal waiting: sysctl)"]

    shelf.units["sysctl"] = working
    assert "  sysctl  progressing (would be removed)" in status.status_result()["report"]
    assert agent_log(host) == ["sysctl: remove /etc/sysctl", "sysctl: removed", "host CONVERGED"]
    assert "  removed sysctl" in status.status_result()["report"]
    next_run = output.format_report(converge(host, KEPT), None, False, False)
    assert "  bcd agent removed sysctl\n" in next_run
    assert "repaired" not in next_run


def test_a_release_is_reported_as_a_release(monkeypatch):
    host = use(monkeypatch, hold_host())
    holds.holds_result({**HOLDS_OPTIONS, "assignments": [assign("job1", uuids(host)[0])]}, False)
    plan = holds.holds_result({**HOLDS_OPTIONS, "assignments": [], "exclusive": True}, True)
    assert "  would be released: job1\n" in output.format_report(None, plan, True, False)

    edit_asked(host, devices={**read_asked(host)["devices"], "assignments": []})  # as a run that was killed leaves it
    assert "  would be released: job1" in status.status_result()["report"]
    assert "devices: released job1" in agent_log(host)
    next_run = holds.holds_result({**HOLDS_OPTIONS, "assignments": [], "exclusive": True}, False)
    assert "  bcd agent released job1\n" in output.format_report(None, next_run, False, False)


def test_a_host_is_unmanaged_until_a_run_gives_it_a_section(shelf, monkeypatch, capsys):
    host = use(monkeypatch, FakeHost())
    assert cli.main(["status"]) == 0
    assert capsys.readouterr().out.startswith("localhost: unmanaged\n")
    converge(host, KEPT)
    assert status.status_result()["state"] == "converged"

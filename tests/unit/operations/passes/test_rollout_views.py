# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An unfinished or failed rollout shows in every view, directly and through the helper."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.accepted_input import remember_unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.exit_status import status_of
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SingleUnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lease
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import render
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli.converge import Results
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli.output import format_report
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.metrics.families import exposition
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.metrics.history import History
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import section_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.single_unit import unit_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.status import status_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import rollout_record
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.document import fleet_document
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.messages import host_lines
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.page import render_page
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.pass_table import PassReport
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.waits import describe_for_task
from tests.output_schemas import FLEET_REPORT
from tests.unit.entry.helper import helped
from tests.unit.fakes.params import SECTION_OPTIONS
from tests.unit.fakes.whole_host import VERSION, WholeHost
from tests.unit.operations.passes.test_rollout_gate import held_units, set_state

OLD, NEW = {"sysctl": {"vm.swappiness": 10}}, {"sysctl": {"vm.swappiness": 20}}
CHANGE, FAILURE = "swappiness: 10 to 20", "Xid 79"
# The states to record and whether a run is alive; then the label, the host's state and words of the message.
CASES = [
    ("", False, "rollout planned", "progressing", (CHANGE, "To cancel the change")),
    ("draining", True, "rollout draining", "progressing", (CHANGE, "alice")),
    ("applying", True, "rollout applying", "progressing", (CHANGE, "alice")),
    ("draining", False, "rollout interrupted", "failed", (CHANGE, "Resume")),
    ("applying failed", False, "rollout failed", "failed", (FAILURE, "bcd_rollout_rollback=true")),
    ("applying failed unplanned", False, "rollout failed", "failed", (FAILURE,)),
    ("applying failed rolling_back", True, "rollout rolling back", "failed", (FAILURE, "alice")),
    ("applying failed rolling_back rolled_back", False, "rollout rolled back", "failed", (FAILURE, "retry=true")),
]


def converge(units, plans=False, **options):
    return section_result({**SECTION_OPTIONS, "units": units, **options}, plans, plans)


@pytest.fixture
def host(monkeypatch):
    machine = helped.stand_in(monkeypatch, WholeHost())
    converge(OLD)
    set_state("planned", units=NEW, reason=CHANGE)
    return machine


@pytest.mark.slow
@pytest.mark.parametrize(("states", "is_alive", "label", "state", "words"), CASES)
def test_every_view_has_the_phase_the_reason_and_the_next_step(host, states, is_alive, label, state, words):
    for name in states.split():
        set_state(name, reason=FAILURE if name == "failed" else None)
    if is_alive:
        host.put(lease.PATH, render(lease.Lease("1", "alice", host.time())._asdict()))
    status, plan = status_result(), converge(OLD, plans=True)
    rollout = status["rollout"]
    message = rollout["message"]
    assert all(word in message for word in words)
    assert status["report"][0] == f"gpu-1: {state}, {label}"
    assert message in " ".join(" ".join(status["report"]).split())
    assert plan["rollout"] == helped.ask(helped.SECTION, units=OLD, plans=True)["rollout"] == rollout
    assert helped.ask({"op": "host.status"})["rollout"] == rollout
    assert status_of(status) == Results(plan, None).status() == (1 if state == "failed" else 2)
    assert format_report(plan, None, True, False).startswith(f"host: {state.upper()}\n  {label}: {message}")

    level = "failure" if state == "failed" else "warning"
    assert {"check": "rollout", "level": level, "message": message} in doctor_result()["findings"]
    metrics = exposition(History(), host).splitlines()
    assert [it for it in metrics if it.startswith("bcd_rollout_") and it.endswith(" 1")] == [
        f'bcd_rollout_phase{{phase="{rollout["phase"]}"}} 1',
        *["bcd_rollout_interrupted 1"] * (label == "rollout interrupted"),
    ]

    for source, result in (("plan", plan), ("status", status)):
        document = fleet_document({"a": result}, source=source)
        FLEET_REPORT.validate(document)
        assert document["hosts"]["a"]["state"] == state
        assert document["summary"]["converged"] == 0
        assert host_lines(document["hosts"]) == [f"a: {label}"]
        page = render_page(document)
        assert f'data-state="{state}"' in page
        assert page.count(message) == 2
        assert page.count(f" {label}<") == 2
    table = PassReport()
    table.add("a", plan, planned=True)
    assert label in table.lines()[1]
    assert table.details() == [f"a: {message}"]
    assert table.document()["hosts"]["a"]["state"] == state


def test_a_finished_rollout_shows_nowhere(host):
    set_state("applying")
    converge(NEW, ignore_rollout=True)
    set_state("done")
    status = status_result()
    assert status["state"] == "converged"
    assert status["rollout"] is None
    assert "rollout" not in converge(NEW, plans=True)
    assert "rollout" not in [finding["check"] for finding in doctor_result()["findings"]]


def test_a_damaged_record_is_not_taken_for_none(host):
    set_state("unplanned")
    host.put(rollout_record.PATH, "{")
    status = status_result()
    assert status["state"] == "failed"
    assert status["rollout"]["phase"] == "unknown"
    assert 'bcd_unreadable{source="rollout"} 1' in exposition(History(), host)


def test_a_wait_for_a_rollout_never_points_to_max_disruption(host):
    result = converge(NEW)
    document, table = fleet_document({"a": result}), PassReport()
    FLEET_REPORT.validate(document)
    table.add("a", result)
    finish, *waits = describe_for_task(result, "a")
    assert "bettercompute.bcd.rollout" in finish
    for [line] in (waits, table.remedies()):
        assert line.endswith("-e bcd_converge_ignore_rollout=true")
    assert "max_disruption" not in " ".join([render_page(document), *table.lines()])


def test_converge_warns_of_a_failed_rollout(host):
    set_state("applying")
    set_state("failed", reason=FAILURE)
    assert [FAILURE in line for line in describe_for_task(converge(OLD), "a")] == [True]


@pytest.mark.parametrize("is_accepted", [False, True])
def test_the_driver_is_not_installed_even_where_that_disturbs_nothing(host, is_accepted):
    units = {**OLD, "nvidia-driver": {"branch": "550"}}
    if is_accepted:
        remember_unit(StateFiles(host), "nvidia-driver", units["nvidia-driver"])
    set_state("planned", units={"nvidia-driver": units["nvidia-driver"]})
    assert held_units(converge(units, plans=True)) == held_units(converge(units)) == ["nvidia-driver"]
    agent.run(lambda _line: None)
    assert host.machine.disk is None
    assert converge(units, ignore_rollout=True)["section"]["state"] == "CONVERGED"
    assert host.machine.disk == VERSION
    assert status_result()["rollout"] is None


def test_the_target_of_a_shared_unit_includes_the_settings_of_other_tasks(host):
    set_state("unplanned")
    host.put("/proc/sys/vm/dirty_ratio", "20\n")
    unit_result("sysctl", registry.unit, SingleUnitRequest({"vm.dirty_ratio": 5}, exclusive=False), False)
    set_state("planned", units=NEW)
    host.put("/proc/sys/vm/swappiness", "20\n")
    assert held_units(converge(NEW)) == ["sysctl"]  # its file still differs
    host.put("/etc/sysctl.d/90-bcd.conf", host.text("/etc/sysctl.d/90-bcd.conf").replace("= 10", "= 20"))
    assert converge(NEW)["unconverged"] == []
    assert status_result()["rollout"] is None


def test_a_rollback_pins_the_driver_if_the_failed_one_was_accepted_before_the_rollout(host):
    converge({"nvidia-driver": {"branch": "550"}}, ignore_rollout=True)
    remember_unit(StateFiles(host), "nvidia-driver", {"branch": "580"})
    set_state("planned", units={"nvidia-driver": {"branch": "580"}})
    for state in ("applying", "failed", "rolling_back"):
        set_state(state)
    assert StateFiles(host).accepted_units()["nvidia-driver"]["version"] == VERSION

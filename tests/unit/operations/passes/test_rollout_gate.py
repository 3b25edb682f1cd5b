# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host that a rollout has marked leaves the planned change to the rollout, on every route."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lease
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import ROLLOUT_PLAN, render
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.reapply import reapply
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.rollout_state import state_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.rollout_plan import (
    mark_facts,
    read_mark,
)
from tests.unit.converge.guarded import MIG, GuardedHost
from tests.unit.fakes.asked import edit_asked, read_asked

OLD, NEW, EDITED = {"text": "old"}, {"text": "new"}, {"text": "edited"}
ROUTES = ("module", "helper")


def set_state(state, check=False, **options):
    return state_result({"state": state, **options}, check)


def held_units(result):
    units = result.get("units", [result])
    return [unit["unit"] for unit in units if any(wait.get("by_rollout") for wait in unit["pending"])]


def marked_units(host):
    return mark_facts(read_mark(host.machine)).get("units", [])


def texts(host):
    return [(host.units()[unit] or "").strip() for unit in ("sysctl", MIG)]


@pytest.fixture
def host(monkeypatch):
    guarded = GuardedHost(monkeypatch)
    guarded.section(units={"sysctl": OLD, MIG: OLD}, generation=1)
    assert set_state("planned", units={MIG: NEW}, reason="old to new") == {"changed": True, "rollout": {}}
    return guarded


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize("wanted", [{MIG: NEW}, {MIG: EDITED}, {}])
@pytest.mark.needs_ansible
def test_other_settings_are_held_back_and_other_units_converge(host, route, wanted):
    from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.waits import remedy_of

    planned = host.section(route, True, units={"sysctl": NEW, **wanted}, generation=2)
    result = host.section(route, units={"sysctl": NEW, **wanted}, generation=2)
    assert held_units(planned) == held_units(result) == [MIG]
    assert result["section"]["state"] == "PROGRESSING"
    assert result["removed"] == []
    assert "ignore_rollout: true" in result["section"]["message"]
    assert remedy_of("HeldBack", result["units"][1]).arguments == ("-e", "bcd_converge_ignore_rollout=true")
    host.agent()
    assert texts(host) == ["new", "old"]
    set_state("unplanned")
    host.agent()
    assert texts(host) == ["new", "old"]
    assert StateFiles(host.machine).generation() == 1


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize("settings", [NEW, None])
def test_a_units_own_module_is_held_back(host, route, settings):
    before = host.remembered()
    result = host.unit(route, MIG, settings, limit="none")
    assert held_units(result) == [MIG]
    assert result["changed"] is False
    assert texts(host) == ["old", "old"]
    assert {path for path, text in host.remembered().items() if before.get(path) != text} <= {
        "/var/lib/bcd-hostconfig/lock"
    }


def test_a_held_back_run_does_not_lift_the_agents_limit(host):
    host.section(units={"sysctl": OLD, MIG: OLD}, max_disruption="none")
    host.section(units={"sysctl": OLD, MIG: NEW})
    host.machine.put(f"/etc/{MIG}", "drifted")
    host.agent()
    assert texts(host) == ["old", "drifted"]


def test_the_earlier_settings_are_maintained_and_invalid_ones_are_refused(host):
    host.machine.put(f"/etc/{MIG}", "drifted")
    assert host.section(units={"sysctl": OLD, MIG: OLD})["section"]["state"] == "CONVERGED"
    assert host.unit("module", MIG, {"text": "no"})["reason"] == "Refused"
    assert texts(host) == ["old", "old"]
    assert marked_units(host) == [MIG]


def test_settings_that_need_no_step_pass_and_keep_the_mark(host):
    assert host.unit("module", MIG, {**OLD, "comment": "x"})["state"] == "converged"
    assert held_units(host.unit("module", MIG, NEW)) == [MIG]


@pytest.mark.parametrize("route", ROUTES)
@pytest.mark.parametrize("settings", [NEW, EDITED])
def test_an_operators_override_applies_and_unmarks(host, route, settings):
    host.section(route, True, units={"sysctl": OLD, MIG: settings}, ignore_rollout=True)
    host.section(route, units={"sysctl": OLD, MIG: {"text": "no"}}, ignore_rollout=True)
    assert marked_units(host) == [MIG]
    host.section(route, units={"sysctl": OLD, MIG: settings}, ignore_rollout=True)
    assert texts(host) == ["old", settings["text"]]
    assert marked_units(host) == []


def test_a_live_runs_pass_keeps_the_mark(host):
    host.machine.put(lease.PATH, render(lease.Lease("1", "rollout", host.machine.time())._asdict()))
    host.section(units={"sysctl": OLD, MIG: NEW}, ignore_rollout=True)
    assert marked_units(host) == [MIG]


def test_the_mark_ends_once_every_unit_has_reached_its_target(host):
    set_state("planned", units={"sysctl": OLD, MIG: NEW})
    host.agent()
    assert marked_units(host) == ["sysctl", MIG]
    host.machine.put(f"/etc/{MIG}", host.units()[MIG].replace("old", "new"))
    host.section(units={"sysctl": OLD, MIG: NEW})
    assert marked_units(host) == []


def test_a_host_that_was_rolled_back_stays_protected(host):
    set_state("draining")
    set_state("applying", drained=True)
    host.section(units={"sysctl": OLD, MIG: NEW}, ignore_rollout=True)
    set_state("failed", reason="bad")
    assert not set_state("planned", units={MIG: NEW}, reason="old to new")["changed"]
    assert held_units(host.unit("module", MIG, EDITED)) == [MIG]
    set_state("rolling_back")
    set_state("rolled_back")
    assert held_units(host.unit("module", MIG, NEW)) == [MIG]
    assert texts(host) == ["old", "old"]


def test_a_second_mark_remembers_the_settings_from_before_the_first(host):
    set_state("applying")
    host.section(units={"sysctl": OLD, MIG: NEW}, ignore_rollout=True)
    set_state("failed")
    set_state("planned", units={MIG: EDITED})
    assert host.unit("module", MIG, OLD)["state"] == "converged"


@pytest.mark.parametrize("corrected", [NEW, EDITED])
def test_a_target_that_was_accepted_earlier_waits_until_the_rollout_begins(host, corrected):
    set_state("unplanned")
    host.section(units={"sysctl": NEW, MIG: NEW}, max_disruption="none")
    set_state("planned", units={"sysctl": NEW, MIG: NEW})
    set_state("planned", units={"sysctl": NEW, MIG: corrected})
    host.machine.put("/etc/sysctl", "drifted")
    result = host.section(units={"sysctl": NEW, MIG: NEW})
    assert held_units(result) == [MIG]
    assert "max_disruption" not in result["section"]["message"]
    set_state("draining")
    host.agent()
    assert held_units({"units": reapply(["nvidia-driver", MIG], "gpu", host.machine, StateFiles(host.machine))}) == [
        MIG
    ]
    assert texts(host) == ["new", "old"]
    set_state("applying", drained=True)
    reapply([MIG], "gpu", host.machine, StateFiles(host.machine))
    assert texts(host) == ["new", "new"]


@pytest.mark.parametrize(
    ("state", "stays"),
    [("unplanned", False), ("done", False), ("absent", False), ("postponed", True), ("failed", True)],
)
def test_the_states_that_remove_the_mark(host, state, stays):
    set_state("draining")
    assert set_state(state, check=True)["changed"]
    assert marked_units(host) == [MIG]
    set_state(state)
    assert bool(marked_units(host)) == stays


@pytest.mark.parametrize("units", [None, {"nvidia_driver": {}}, {MIG: "new"}])
def test_invalid_targets_are_refused(host, units):
    assert set_state("planned", units=units)["reason"] == "Refused"
    assert marked_units(host) == [MIG]


def test_a_damaged_mark_stops_the_pass(host):
    host.machine.put(ROLLOUT_PLAN, json.dumps({"version": 1, "units": []}))
    result = host.section(units={"sysctl": OLD, MIG: NEW}, generation=2)
    assert ROLLOUT_PLAN in result["msg"]
    assert result["section"]["observed_generation"] == 1
    assert texts(host) == ["old", "old"]


@pytest.mark.parametrize("route", ROUTES)
def test_keep_units_decides_from_the_host(host, route):
    set_state("unplanned")
    result = host.section(route, units={MIG: NEW}, keep_units=True, generation=2, fail_on="progressing")
    host.agent()
    assert texts(host) == ["old", "new"]
    assert result["removing"] == []
    assert result.get("msg") is None
    host.section(route, units={"sysctl": OLD, MIG: NEW}, keep_units=True, generation=3)
    assert read_asked(host.machine)["host"]["generation"] == 3


def test_a_change_that_the_host_was_rebooted_for_is_completed(host):
    set_state("unplanned")
    host.section(units={"sysctl": OLD, MIG: NEW}, max_disruption="none")
    edit_asked(host.machine, host={"max_disruption": "gpu"})
    StateFiles(host.machine).need_reboot(MIG, "reboot the node")
    set_state("planned", units={MIG: NEW})
    assert host.unit("module", MIG, EDITED)["reboot_required"]
    host.machine.put("/proc/sys/kernel/random/boot_id", "another\n")
    reapply([MIG], "gpu", host.machine, StateFiles(host.machine))
    assert texts(host) == ["old", "new"]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands that end a wait, and plans that differ only in their GPUs."""

from __future__ import annotations

import pytest
from ansible import context

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.pass_table import PassReport
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.waits import (
    IS_LOCAL,
    Caller,
    describe_for_task,
)

SHIPPED = {"args": ("bettercompute.bcd.converge",), "inventory": ("hosts.yml",), "tags": ("all",)}


def unit(reason="", messages=("It waits.",), step=""):
    return {
        "unit": "cpu",
        "state": "progressing",
        "pending": [{"reason": reason, "message": message} for message in messages if reason],
        "steps": [{"action": step, "disruption": "none", "done": False}] if step else [],
    }


def test_a_unit_whose_users_can_be_drained_is_offered_a_rollout(monkeypatch):
    monkeypatch.setattr(context, "CLIARGS", SHIPPED)
    busy = unit("Busy", ("GPU 0 is in use.", "GPU 1 is in use."))
    for wait in busy["pending"]:
        wait["drainable"] = True
    report = PassReport()
    report.add("a", busy)
    for [line] in (describe_for_task({"units": [busy]}, "a"), report.remedies()):
        assert line.endswith("-i hosts.yml bettercompute.bcd.rollout --limit a")


def test_no_rollout_is_offered_that_would_end_only_some_waits():
    busy = unit("Busy", ("A pod uses the GPU.", "It shows the console."))
    busy["pending"][0]["drainable"] = True
    [line] = describe_for_task({"units": [busy]}, "a")
    assert line.endswith("run again with: --limit a")


def test_a_wait_of_several_gpus_is_printed_once():
    messages = [f"GPU {index} (GPU-0000000{index}-0000-4000-8000-000000000000) is busy." for index in range(3)]
    [line] = describe_for_task(unit("Busy", (*messages, "GPU 3 is dead.")), "a", Caller(is_role=False))
    assert line == f"a waits: cpu: {messages[0]}\n    The same applies to GPU 1, 2.\n    GPU 3 is dead."


def test_a_fix_that_two_waits_share_follows_both_causes():
    causes = ["The container notebook is in the way.", "The container transcoder is in the way."]
    fix = "Remove each with docker rm."
    result = unit("Busy", [f"{cause} {fix}" for cause in causes])
    for wait in result["pending"]:
        wait["details"] = [fix]
    [warning] = describe_for_task(result, "a")
    assert warning.splitlines() == [
        f"a waits: cpu: {causes[0]}",
        f"    {causes[1]}",
        f"    {fix}",
        "    Once that is resolved, run again with: --limit a",
    ]


def test_the_callback_prints_a_wait_in_lines_and_gives_programs_one():
    result = unit("Busy", ["It is in use. Stop it."])
    result["pending"][0]["details"] = ["Stop it."]
    report = PassReport()
    report.add("a", result)
    assert report.details() == ["a: cpu: It is in use.", "    Stop it."]
    assert report.document()["hosts"]["a"]["waits"] == ["cpu: It is in use. Stop it."]


def test_a_tolerated_failure_keeps_the_lines_of_its_tool():
    failed = {**unit(), "reason": "StepFailed", "msg": "apt-get failed.\n    E: one\x1b[2J\n    E: two\nRun again."}
    [warning] = describe_for_task({"units": [failed]}, "a")
    assert warning.splitlines() == [
        "a: cpu failed: StepFailed: apt-get failed.",
        "        E: one\\x1b[2J",
        "        E: two",
        "    Run again.",
    ]


def test_a_reboot_is_offered_only_when_it_would_help(monkeypatch):
    monkeypatch.setattr(context, "CLIARGS", SHIPPED)
    (line,) = describe_for_task({"units": [unit("RebootRequired")]}, "a", Caller(becomes=True))
    assert line.endswith("ansible-playbook -i hosts.yml --become bettercompute.bcd.reboot --limit a")
    unapplied = {"units": [unit("RebootRequired", step="Write a file")]}
    assert describe_for_task(unapplied, "a") == ["a waits: cpu: It waits."]
    assert describe_for_task(unapplied, "a", only=["sysctl"]) == []


def test_plans_that_differ_only_in_uuids_are_one():
    report = PassReport()
    for host, verb, digit in (("a", "Reset", "1"), ("b", "Reset", "2"), ("c", "Bind", "3")):
        report.add(host, unit(step=f"{verb} GPU-0000000{digit}-0000-4000-8000-000000000000"), planned=True)
    assert report.details() == [
        *("a, b would:", "  1. cpu: Reset GPU-<UUID>"),
        *("c would:", "  1. cpu: Bind GPU-00000003-0000-4000-8000-000000000000"),
    ]


def test_a_local_connection_is_not_sent_to_the_reboot_playbook():
    report = PassReport()
    report.add("a", {**unit("RebootRequired"), IS_LOCAL: True})
    for [line] in (describe_for_task(unit("RebootRequired"), "a", Caller(is_local=True)), report.remedies()):
        assert line.endswith("Reboot it yourself, then run again with: --limit a")


@pytest.mark.parametrize("reason", ["Busy", "HeldBack"])
def test_a_module_gets_no_advice_that_only_a_role_could_follow(reason):
    report = PassReport()
    report.add("a", unit(reason), is_role=False)
    assert report.remedies() == []
    assert describe_for_task(unit(reason), "a", Caller(is_role=False)) == ["a waits: cpu: It waits."]


@pytest.mark.parametrize(("reason", "hint"), [("RebootRequired", "blocked"), ("Busy", "by_site"), ("Busy", "by_hold")])
def test_the_callback_offers_no_playbook_that_would_refuse(reason, hint):
    result = unit(reason)
    result["pending"][0][hint] = True
    report = PassReport()
    report.add("a", result)
    [line] = report.remedies()
    assert line.endswith("run again with: --limit a")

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
ROLLOUT = "run: ansible-playbook -i hosts.yml -e @mig.yml bettercompute.bcd.rollout --limit a"
NO_COMMAND = "run bettercompute.bcd.rollout with the variables of this run and: --limit a"


def unit(reason="", messages=("It waits.",), step=""):
    return {
        "unit": "cpu",
        "state": "progressing",
        "pending": [{"reason": reason, "message": message} for message in messages if reason],
        "steps": [{"action": step, "disruption": "none", "done": False}] if step else [],
    }


@pytest.mark.parametrize(
    ("arguments", "ending"),
    [
        ({"extra_vars": ("@mig.yml",)}, ROLLOUT),
        ({"extra_vars": ("token=5ecret",)}, NO_COMMAND),
        ({"args": ("site.yml",)}, NO_COMMAND),
        ({"skip_tags": ("cpu",)}, NO_COMMAND),
    ],
)
def test_a_rollout_is_a_whole_command_only_if_it_applies_what_this_run_was_asked(monkeypatch, arguments, ending):
    monkeypatch.setattr(context, "CLIARGS", {**SHIPPED, **arguments})
    (line,) = describe_for_task({"units": [unit("Busy", ("GPU 0 is in use.", "GPU 1 is in use."))]}, "a")
    assert line.startswith("a waits: cpu: GPU 0 is in use. GPU 1 is in use. ")
    assert line.endswith(ending)


@pytest.mark.parametrize("given", ["token=5ecret bcd_node_spec_dir='my specs'", "{bcd_node_spec_dir: my specs}"])
def test_the_reboot_command_keeps_the_node_specs(monkeypatch, given):
    monkeypatch.setattr(context, "CLIARGS", {**SHIPPED, "extra_vars": (given,)})
    (line,) = describe_for_task({"units": [unit("RebootRequired", ("reboot the node",))]}, "a")
    assert """-e '{"bcd_node_spec_dir":"my specs"}'""" in line
    assert "5ecret" not in line


def test_a_reboot_is_offered_only_when_it_would_help(monkeypatch):
    monkeypatch.setattr(context, "CLIARGS", SHIPPED)
    (line,) = describe_for_task({"units": [unit("RebootRequired")]}, "a", Caller(becomes=True))
    assert "ansible-playbook -i hosts.yml --become bettercompute.bcd.reboot --limit a -e " in line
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


def test_held_back_holds_name_the_variable_of_their_own_role():
    [line] = describe_for_task({**unit("HeldBack"), "unit": "devices"}, "a")
    assert line.endswith("-e bcd_devices_max_disruption=service")

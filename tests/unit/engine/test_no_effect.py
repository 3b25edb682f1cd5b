# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A command that exits with 0 and changes nothing is quoted, without secrets."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import PlanBuilder, Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import RunContext, Secret
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import STATE
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import run
from tests.unit.fakes.fake_host import FakeHost

TOKEN = "abcdef.0123456789abcdef"
TRIED = f"{STATE}/tried.json"
WAIT = "The reset had no effect."


def host_printing(out, err=""):
    return FakeHost(programs={"reset": lambda _host, _argv: Answer(0, out, err)})


def run_pass(host, tries="", reason="RebootRequired"):
    def plan(_settings, _state, history):
        builder = PlanBuilder()
        with builder.group("other"):
            builder.wait("NotReady", "Another wait.")
        with builder.group("gpu"):
            if tries in history.tried:
                builder.wait(reason, WAIT)
            else:
                builder.add(run(("reset",), "Reset it", tries=tries)._replace(private=("site.key=opensesame",)))
        return builder.plan()

    unit = Unit("sample", (), dict, lambda *_: None, plan, plan)
    return converge(Goal(unit, {}, RunContext({"token": Secret(TOKEN)})), host, StateFiles(host))


@pytest.mark.parametrize(
    ("out", "err", "quote"),
    [
        ("Not supported.\nAll done.\n", "", " It printed: Not supported. All done."),
        ("Skipped\n", "Deprecated\n", " It printed: Skipped Deprecated."),
        ("\n", "", ""),
    ],
)
def test_the_failure_quotes_both_streams(out, err, quote):
    message = run_pass(host_printing(out, err)).failure.message
    assert message == f"Step 'Reset it' succeeded but had no effect: the host did not change.{quote}"


def test_only_the_end_of_a_long_output_is_quoted():
    message = run_pass(host_printing("progress " * 1000 + "Skipped.")).failure.message
    assert message.endswith("progress Skipped.")
    assert len(message) < 800


@pytest.mark.parametrize("tries", ["", "reset"])
def test_no_secret_is_quoted_or_stored(tries):
    login = "me:hunter22@"
    host = host_printing(f"Get:1 https://{login}mirror.example/t0ken/Release\n{TOKEN}", "site.key=opensesame")
    shown = repr((run_pass(host, tries), host.files))
    assert "mirror.example" in shown
    assert [word for word in ("hunter22", "t0ken", "0123456789abcdef", "opensesame") if word in shown] == []


def test_a_try_is_quoted_in_its_own_wait_for_the_rest_of_the_boot():
    host = host_printing("In use by another client\n")
    expected = ["Another wait.", f"{WAIT} Step 'Reset it' printed: In use by another client."]
    assert [wait.message for wait in run_pass(host, "reset").pending] == expected
    assert [wait.message for wait in run_pass(host, "reset").pending] == expected
    assert host.calls.count("reset") == 1


def test_a_wait_for_tenants_has_no_quote():
    assert run_pass(host_printing("In use"), "reset", "Busy").pending[1].message == WAIT


def test_a_quote_does_not_outlast_the_boot():
    host = host_printing("In use")
    run_pass(host, "reset")
    host.put(TRIED, json.dumps({**json.loads(host.text(TRIED)), "boot_id": "earlier"}))
    host.programs["reset"] = lambda _host, _argv: Answer(0, "")
    assert run_pass(host, "reset").pending[1].message == WAIT


def test_the_stored_try_keeps_its_meaning():
    """Every release reads "" as a try without effect, and any other text as its error."""
    host = host_printing("In use")
    run_pass(host, "reset")
    stored = json.loads(host.text(TRIED))
    assert stored["units"] == {"sample": {"reset": ""}}
    host.put(TRIED, json.dumps({key: stored[key] for key in ("version", "boot_id", "units")}))  # as 1.5.0 writes it
    assert run_pass(host, "reset").pending[1].message == WAIT

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The lines that an env file may contain. tests/real/cdi/test_env_file.py gives them to the real readers."""

from __future__ import annotations

import shlex

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.holds import bind
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.holds import holds_result
from tests.unit.entry.helper.helped import stand_in
from tests.unit.fakes.hold_host import assign, converge_holds, hold_host, reasons, uuids
from tests.unit.fakes.params import HOLDS_OPTIONS

ENV_FILE = "/run/bcd/allocations/job.env"
UNSAFE = [
    ({"env": ["A=$(hunter2)"]}, "env[0] has a command substitution"),
    ({"env": ["A=1", 'B="`hunter2`"']}, "env[1] has a command substitution"),
    ({"env": ["A='x'$(hunter2)'y'"]}, "env[0] has a command substitution"),
    ({"env": ["$(hunter2)='x'"]}, "env[0] has a command substitution"),
    ({"env": ["A=hunter2\\", "B='$(x)'"]}, "env[0] ends with a backslash"),
    ({"env": ["A= 'hunter2", "B='$(x)'"]}, "env[0] opens a quote"),
    ({"env": ['A="hunter2\\"', "B='`x`'"]}, "env[0] opens a quote"),
    ({"reservation_id": "r\\"}, "reservation_id ends with a backslash"),
]


@pytest.mark.parametrize(("fields", "problem"), UNSAFE)
def test_an_unsafe_line_fails_only_its_own_new_hold(fields, problem):
    host = hold_host()
    outcome = converge_holds(host, assign("job", uuids(host)[0], **fields), assign("other", uuids(host)[1]))
    reason, message = reasons(outcome)["job"]
    assert reason == "unsupported-env"
    assert message.startswith(problem)
    assert "hunter2" not in message
    assert outcome.extra_results["held"] == ["other"]
    assert host.text(ENV_FILE) is None


def test_a_hold_that_was_bound_before_the_check_keeps_its_env_file_across_a_reboot(monkeypatch):
    host = hold_host()
    wanted = assign("job", uuids(host)[0], env=["A=$(date)", "B=x\\"])
    with monkeypatch.context() as released:
        released.setattr(bind, "env_error", lambda _hold: "")
        converge_holds(host, wanted)
    text = host.text(ENV_FILE)
    kept = converge_holds(host, wanted)
    assert kept.state == "converged"
    assert kept.changed is False
    assert kept.notes[0].startswith("job: env[0] has a command substitution")
    host.remove(ENV_FILE)
    assert converge_holds(host, wanted).state == "converged"
    assert host.text(ENV_FILE) == text


def test_other_lines_are_written_verbatim_and_special_characters_are_noted_once(monkeypatch):
    host = stand_in(monkeypatch, hold_host())
    lines = ["HF_HOME=/data", "ARCHS=8.0;9.0", 'OPTS="-a -b"', "B=" + shlex.quote("it's $(date) \\"), "C=it's"]
    wanted = assign("job", uuids(host)[0], env=lines)
    options = {**HOLDS_OPTIONS, "assignments": [wanted]}
    (note,) = holds_result(options, False)["notes"]
    assert "special characters in env[1], env[2], env[3], env[4]." in note
    assert host.text(ENV_FILE).splitlines()[-5:] == lines
    assert holds_result(options, False)["notes"] == []


def test_a_value_for_env_file_may_end_with_a_backslash_or_open_a_quote():
    host, lines = hold_host(), ["SEPARATOR=\\", "PASSWORD='x", 'QUOTE="']
    assert converge_holds(host, assign("job", uuids(host)[0], env=lines)).extra_results["held"] == ["job"]
    assert host.text(ENV_FILE).splitlines()[-3:] == lines

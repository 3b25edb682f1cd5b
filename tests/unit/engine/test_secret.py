# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A secret reaches its program and never a plan, result, state file or message."""

from __future__ import annotations

from typing import Any

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, Plan, PlanBuilder, Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import SLOT, RunContext, Secret
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import run
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from tests.unit.fakes.fake_host import FakeHost

TOKEN = "abcdef.0123456789abcdef"
DOOR = "/run/door"


def plan(settings: Any, now: Any, history: History) -> Plan:
    todo = PlanBuilder()
    if not now:
        tries = "open" if settings else ""
        todo.add(
            run(("gate",), "open the gate", stdin=f"key: {SLOT}\n", secret="vault:gate", tries=tries, group="gate")
        )
    if "open" in history.failed_attempts:
        raise StepFailed(f"the gate stays shut: {history.tried['open']}")
    return todo.plan()


GATE = Unit("gate", (), lambda given: given, lambda host, _s, _p: host.exists(DOOR), plan, lambda _n, _p: Plan())


class GateHost(FakeHost):
    """A program that accepts the token and, like kubeadm, echoes any other input in its error."""

    def __init__(self, key: str = TOKEN) -> None:
        super().__init__()
        self.heard: list[str] = []
        self.key = key
        self.programs["gate"] = lambda _host, _argv: self._gate()

    def _gate(self) -> Answer:
        self.heard.append(self.stdin)
        if self.stdin != f"key: {self.key}\n":
            return Answer(1, "", f"invalid value {self.stdin!r}, or is it {TOKEN.rpartition('.')[2]}?")
        self.put(DOOR, "open")
        return Answer(0, "")


def opened(host: Host, given: RunContext, settings: dict[str, Any] | None = None) -> Outcome:
    return converge(Goal(GATE, settings or {}, given), host, StateFiles(host))


def given(token: str = TOKEN) -> RunContext:
    return RunContext({"vault:gate": Secret(token)})


def test_only_the_program_receives_the_secret() -> None:
    host = GateHost()
    done = opened(host, given())
    assert done.state == "converged"
    assert host.heard == [f"key: {TOKEN}\n"]
    assert TOKEN not in repr((done, host.files, host.calls, given()))


def test_a_missing_secret_makes_the_unit_wait_and_is_named() -> None:
    host = GateHost()
    waits = opened(host, RunContext())
    assert waits.state == "progressing"
    assert waits.needs == ("vault:gate",)
    assert host.heard == []
    assert waits.failure is None
    assert [(wait.reason, "'vault:gate'" in wait.message) for wait in waits.pending] == [("NotReady", True)]
    assert [(line.action, line.done) for line in waits.steps] == [("open the gate", False)]


def test_check_mode_plans_without_the_secret_and_notes_that_it_is_needed() -> None:
    host = GateHost()
    seen = opened(PredictedHost(host), RunContext())
    assert [line.action for line in seen.steps] == ["open the gate"]
    assert seen.needs == ("vault:gate",)
    # In check mode, a missing secret is only a note.
    result = "gate: Step 'open the gate' needs the secret 'vault:gate' in a real run."
    assert seen.pending == ()
    assert seen.notes == (result,)
    assert host.calls == []
    assert opened(PredictedHost(host), given()).needs == ()


def test_a_module_with_one_secret_names_its_option() -> None:
    (wait,) = opened(GateHost(), RunContext(option="token")).pending
    assert wait.message == "gate: Step 'open the gate' needs a secret, which was not given. Set token and run again."


def test_a_secret_in_program_output_is_masked() -> None:
    result = opened(GateHost(key="another"), given())
    assert result.failure is not None
    assert "invalid value 'key: ***" in result.failure.message
    assert "0123456789abcdef" not in repr(result)


def test_failed_tries_of_this_pass_are_distinguished_from_earlier_ones() -> None:
    host = GateHost(key="another")
    result = opened(host, given(), {"tries": True})
    assert result.failure is not None
    assert result.failure.message.startswith("the gate stays shut: Cannot open the gate")
    assert "0123456789abcdef" not in repr((result, host.files))
    again = opened(host, given(), {"tries": True})  # a new run tries again
    assert len(host.heard) == 2
    assert again.failure == result.failure


def test_a_secret_never_prints_its_value() -> None:
    secret = Secret(TOKEN)
    assert repr(secret) == "***"
    assert str(secret) == "***"
    assert f"{secret}" == "***"
    assert secret == Secret(TOKEN)
    assert secret != Secret("other")
    assert secret != TOKEN
    assert secret.digest == Secret(TOKEN).digest
    assert len(secret.digest) == 16

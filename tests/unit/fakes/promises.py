# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Checks for the guarantees that every unit gives: accurate check mode, idempotence and recovery from a kill.

Each unit's tests call these checks with their own hosts. A `machine` argument is a function that returns a fresh host
in its state before the pass.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import RunContext
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from tests.unit.fakes.fake_host import FakeHost, Killed

Settings = dict[str, Any]
NOTHING = RunContext()
MOST_CHANGES = 200  # upper limit for one pass


def converge_unit(
    unit: Unit,
    host: FakeHost,
    settings: Settings | None,
    *,
    check: bool = False,
    max_disruption: str = "gpu",
    given: RunContext = NOTHING,
) -> Outcome:
    """Run one pass of one unit. If `settings` is None, remove the unit."""
    seen = PredictedHost(host) if check else host
    return converge(Goal(unit, settings, given), seen, StateFiles(seen), max_disruption)


def lines(outcome: Outcome) -> list[str]:
    """Return the step descriptions, without the placeholders for steps that can only be planned later."""
    return [line.action for line in outcome.steps if not line.later]


def check_is_truthful(
    unit: Unit, machine: Callable[[], FakeHost], settings: Settings | None, given: RunContext = NOTHING
) -> Outcome:
    """Assert that check mode changes nothing and plans the steps of the real pass. Return the real pass's outcome.

    A plan with a "known after" placeholder may omit the steps that follow it. The real pass must still take every
    planned step, in the planned order.
    """
    host = machine()
    files, calls = dict(host.files), list(host.calls)
    planned = converge_unit(unit, host, settings, check=True, given=given)
    assert host.files == files, "check mode changed the host"
    assert host.calls == calls, "check mode changed the host"
    real = converge_unit(unit, host, settings, given=given)
    if any(line.later for line in planned.steps):
        taken = iter(lines(real))
        missing = [action for action in lines(planned) if action not in taken]
        assert not missing, f"planned, and not taken in that order: {missing}"
    else:
        assert lines(planned) == lines(real)
    assert planned.changed or not real.changed, "the pass changed what check mode did not say"
    return real


def second_pass_is_quiet(unit: Unit, host: FakeHost, settings: Settings | None) -> Outcome:
    """Assert that another pass changes and writes nothing, even if the unit is still waiting. Return its outcome."""
    calls = len(host.calls)
    again = converge_unit(unit, host, settings)
    assert again.changed is False, again.steps
    assert host.calls[calls:] == [], "the second pass touched the host"
    return again


def a_kill_loses_nothing(
    unit: Unit,
    machine: Callable[[], FakeHost],
    settings: Settings | None,
    shown: Callable[[FakeHost], object],
    meanwhile: Callable[[FakeHost], None] = lambda _host: None,
    given: RunContext = NOTHING,
    stride: int = 1,
) -> int:
    """Kill a pass before each of its changes, and assert that the next pass ends like an uninterrupted one.

    `shown` returns the host state to compare, which must exclude the timestamps in state files. `meanwhile` runs
    between the killed pass and the next, for example to reboot the host. `stride` samples the changes (sweeps.py).
    Return the number of changes in a pass.
    """
    whole = machine()
    end = converge_unit(unit, whole, settings, given=given)
    changes = len(whole.calls)
    expected = shown(whole)
    for at in range(1, MOST_CHANGES, stride):
        host = machine()
        host.kill_at = at
        try:
            converge_unit(unit, host, settings, given=given)
        except Killed:
            host.kill_at = 0
        else:
            assert at > 1, "this pass changes nothing: nothing can be killed in it"
            return min(at - 1, changes)
        meanwhile(host)
        after = converge_unit(unit, host, settings, given=given)
        case = f"killed before change {at}: {host.calls[at - 1 :]}"
        assert after.state == end.state, case
        assert shown(host) == expected, case
        assert converge_unit(unit, host, settings).changed is False, (
            f"killed before change {at}: not settled by the next pass"
        )
    raise AssertionError(f"more than {MOST_CHANGES} changes in one pass")

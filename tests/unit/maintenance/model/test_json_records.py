# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Records come back from JSON with their types. A sequence comes back as a list."""

from __future__ import annotations

import json
from dataclasses import asdict

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.state import NextRun
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.updates import Scope
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.blocker import Blocker, Effect, Remedy
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.budget import Limit
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.json_records import from_json
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.work import Request, UnfinishedWork
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.pool.member import Member
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.pool.waves import plan_waves
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.report.lines import HostPreview
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run.entry import EarlierRollout, Entry, Mark

RUN = NextRun("reboot", ["bcd_reboot_if_needed=true"], "Its driver does not match.")
BLOCKER = Blocker("DriverMismatch", Effect.SKIP, "GPU programs fail.", "Reboot.", Remedy(["a=1"], ["b"], RUN))
SKIPPED = Member("a", "p", max_unavailable=Limit(10, True), canary="5%", is_due=True, blocker=BLOCKER)


def assert_round_trip(record, stored):
    rebuilt = from_json(type(record), json.loads(json.dumps(stored)))
    assert rebuilt == record
    assert repr(rebuilt) == repr(record)  # a plain tuple or string would be equal too


def test_an_entry():
    entry = Entry(
        SKIPPED._replace(unfinished_work=UnfinishedWork(needs_release=True)),
        options={"soak": 60},
        preview=HostPreview([["Reboot", "for cpu."]], notes={"Reboot needed": "A new kernel."}),
        mark=Mark({"cpu": {"governor": "performance"}}, "cpu", ["a=1"], ["cpu"], [], []),
        earlier=EarlierRollout(is_marked=True, returned={"run": "first"}),
        next_run=RUN,
        drained_nodes=[],
        files=["drain.yml"],
        request=Request("2026-12", scope=Scope(exclude=["linux-*"])),
        finished_requests=["2026-11"],
    )
    assert_round_trip(entry, entry)


@pytest.mark.parametrize("members", [[], [SKIPPED, Member("b", "p", is_due=True, unavailable="not ready")]])
def test_a_plan(members):
    plan = plan_waves(members, "rollout")
    assert_round_trip(plan, asdict(plan))


@pytest.mark.parametrize("fields", [{}, {"blocker": BLOCKER, "next_run": RUN, "condition": {"gpus": 8}}])
def test_an_outcome(fields):
    outcome = Outcome(reloaded=["proxy"], left_out=[], started_over=[], **fields)
    assert_round_trip(outcome, outcome)

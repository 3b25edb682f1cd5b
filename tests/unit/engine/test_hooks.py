# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The order in which the loop calls a unit's hooks, and what each may change."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import Hook, Plan, Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotReady
from tests.unit.fakes.fake_host import FakeHost


class Marker(Hook):
    """Adds its name to each value that passes through it."""

    def __init__(self, name, replacement=None):
        self.name, self.replacement = name, replacement
        self.plans, self.errors = [], []

    def before_probe(self, settings):
        return f"{settings} {self.name}"

    def after_probe(self, settings, observed):
        return f"{observed} {self.name}"

    def replace_plan(self, settings, observed):
        return self.replacement

    def revise_plan(self, plan):
        return plan._replace(notes=(*plan.notes, self.name))

    def after_plan(self, settings, observed, plan):
        self.plans.append(plan.notes)

    def on_error(self, error):
        self.errors.append(error.message)


def wait(*_arguments):
    raise NotReady("No driver.")


UNIT = Unit(
    "sample",
    (),
    check=lambda _given: "settings",
    probe=lambda _host, settings, _history: f"probe({settings})",
    plan=lambda settings, observed, _history: Plan(notes=(settings, observed)),
    absent=wait,
)


def reconcile(unit):
    host = FakeHost()
    return converge(Goal(unit, {}), host, StateFiles(host))


def test_hooks_run_in_order_and_each_sees_the_final_plan():
    first = Marker("a")
    outcome = reconcile(UNIT.with_hook(first).with_hook(Marker("b")))
    assert outcome.notes == ("settings", "probe(settings a b) a b", "a", "b")
    assert first.plans == [outcome.notes]


def test_a_replaced_plan_skips_the_planner_and_is_still_revised():
    outcome = reconcile(UNIT._replace(plan=wait).with_hook(Marker("a", Plan(notes=("replaced",)))))
    assert outcome.notes == ("replaced", "a")


def test_an_error_of_the_probe_or_the_planner_reaches_the_hook_and_the_outcome():
    for unit in (UNIT._replace(probe=wait), UNIT._replace(plan=wait)):
        hook = Marker("a")
        outcome = reconcile(unit.with_hook(hook))
        assert hook.errors == ["No driver."]
        assert hook.plans == []
        assert [pending.message for pending in outcome.pending] == ["No driver."]

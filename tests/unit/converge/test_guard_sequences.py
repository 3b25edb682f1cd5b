# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Random sequences of runs and agent passes: only accepted input removes a unit or releases a hold.

The model is the last accepted input, and reads none of bcd's records. A killed run may or may not have been accepted,
so the model keeps a set of candidates until a complete pass shows which one it was.
"""

from __future__ import annotations

import json
from contextlib import suppress

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule

from tests.unit.converge.guarded import MIG, UNITS, GuardedHost
from tests.unit.examples import examples
from tests.unit.fakes.fake_host import Killed

TEXTS = st.sampled_from("xy")
SECTIONS = st.dictionaries(st.sampled_from(UNITS), TEXTS)
LIMITS = st.sampled_from(["gpu", "none"])
ROUTES = st.sampled_from(["module", "helper"])
HOLDS = st.frozensets(st.sampled_from(["a0", "a1"]))
KILLS = st.integers(1, 8)


def as_units(section):
    return {unit: {"text": text} for unit, text in section.items()}


class Runs(RuleBasedStateMachine):
    def __init__(self):
        super().__init__()
        self.patch = pytest.MonkeyPatch()
        self.host = GuardedHost(self.patch)
        self.wanted = {unit: {None} for unit in UNITS}  # candidates; None means absent
        self.wanted_holds = {frozenset()}
        self.permitted = set()  # the MIG layouts that came with a limit that allows repartitioning
        self.limited = False
        self.counter = 100
        self.accepted = {"host": None, "devices": None}  # generations

    def teardown(self):
        try:
            self.play(self.host.agent)  # whatever the last run left for the agent
        finally:
            self.patch.undo()

    def next_generation(self):
        self.counter += 1
        return self.counter

    def expect(self, unit, text, limit, certain=True):
        self.wanted[unit] = {text} if certain else self.wanted[unit] | {text}
        self.limited |= limit == "none"
        if unit == MIG and limit == "gpu":
            self.permitted.add(text)

    def play(self, action, kill_at=0):
        """Run the action, and check that the model permits everything destructive that it did."""
        units, holds = self.host.units(), self.host.holds()
        self.host.machine.calls.clear()
        self.host.machine.kill_at = kill_at
        with suppress(Killed):
            action()
        self.host.machine.kill_at = 0
        for unit, text in self.host.units().items():
            if text != units[unit]:
                assert text in self.wanted[unit], f"{unit} went from {units[unit]} to {text}"
                assert unit != MIG or text is None or text in self.permitted, "repartitioned above the limit"
        for name in holds - self.host.holds():
            assert any(name not in wanted for wanted in self.wanted_holds), f"{name} was released"

    def assert_reached(self, units):
        for unit in units:
            text = self.host.units()[unit]
            is_held_back = unit == MIG and self.limited and self.wanted[unit] != {None}
            if not is_held_back:
                assert text in self.wanted[unit], f"{unit} is {text}"

    def play_refused(self, action):
        before = self.host.remembered()
        self.play(action)
        assert self.host.remembered() == before

    @initialize()
    def start(self):
        self.good_section(dict.fromkeys(UNITS, "x"), "gpu", "module", numbered=True)
        self.good_section(dict.fromkeys(UNITS, "y"), "none", "module", numbered=True)  # holds the layout back
        self.good_holds(frozenset(["a0", "a1"]), "module", numbered=True)

    @rule(section=SECTIONS, limit=LIMITS, route=ROUTES, numbered=st.booleans())
    def good_section(self, section, limit, route, numbered):
        generation = self.next_generation() if numbered else None
        self.accepted["host"] = generation or self.accepted["host"]
        self.limited, self.permitted = False, set()
        for unit in UNITS:
            self.expect(unit, section.get(unit), limit)
        self.play(
            lambda: self.host.section(route, units=as_units(section), generation=generation, max_disruption=limit)
        )
        self.assert_reached(UNITS)

    @rule(
        section=SECTIONS,
        victim=st.sampled_from(UNITS),
        slip=st.sampled_from(["name", "settings", "text", "host", "known"]),
        limit=LIMITS,
        route=ROUTES,
    )
    def mistyped_section(self, section, victim, slip, limit, route):
        good = {unit: text for unit, text in section.items() if unit != victim}
        wire = [{"unit": unit, "settings": json.dumps(given)} for unit, given in as_units(good).items()]
        wrong = {"name": '{"text": "x"}', "settings": '{"text": "no"}', "text": "{", "host": '{"text": "unfit"}'}
        if slip != "known":
            wire.append({"unit": victim + "x" * (slip == "name"), "settings": wrong[slip]})
        for unit, text in good.items():
            self.expect(unit, text, limit)
        options = {"wire_units": wire, "known": [victim + "x"] if slip == "known" else None, "max_disruption": limit}
        self.play(lambda: self.host.section(route, generation=self.next_generation(), **options))
        self.assert_reached(good)

    @rule(section=SECTIONS, only=st.sampled_from(UNITS), limit=LIMITS, route=ROUTES, then_agent=st.booleans())
    def partial_section(self, section, only, limit, route, then_agent):
        for unit, text in section.items():
            if text == self.host.units()[unit]:  # a unit that is converged already may be adopted
                self.expect(unit, text, limit, certain=False)
        self.expect(only, section.get(only), limit)
        self.play(lambda: self.host.section(route, units=as_units(section), only=[only], max_disruption=limit))
        self.assert_reached([only])
        if then_agent:
            self.agent_pass(0)

    @rule(section=SECTIONS, route=ROUTES)
    def mistyped_only(self, section, route):
        self.play_refused(lambda: self.host.section(route, units=as_units(section), only=["sysclt"]))

    @rule(victim=st.sampled_from(UNITS), route=ROUTES)
    def older_section(self, victim, route):
        units = {unit: text for unit, text in self.host.units().items() if text and unit != victim}
        if victim == MIG or not self.host.units()[victim]:
            units[MIG] = "older"
        generation = self.accepted["host"] - 1
        self.play_refused(lambda: self.host.section(route, units=as_units(units), generation=generation))

    @rule(section=SECTIONS, limit=LIMITS, kill_at=KILLS)
    def killed_section(self, section, limit, kill_at):
        for unit in UNITS:
            self.expect(unit, section.get(unit), limit, certain=False)
        options = {"units": as_units(section), "generation": self.next_generation(), "max_disruption": limit}
        self.play(lambda: self.host.section("module", **options), kill_at)

    @rule(unit=st.sampled_from(UNITS), text=st.sampled_from(["x", "y", "no", None]), limit=LIMITS, route=ROUTES)
    def own_module(self, unit, text, limit, route):
        given = None if text is None else {"text": text}
        if text == "no":
            self.play_refused(lambda: self.host.unit(route, unit, given, limit))
            return
        self.expect(unit, text, limit)
        self.play(lambda: self.host.unit(route, unit, given, limit))
        self.assert_reached([unit])

    @rule(names=HOLDS, route=ROUTES, numbered=st.booleans())
    def good_holds(self, names, route, numbered):
        generation = self.next_generation() if numbered else None
        self.accepted["devices"] = generation or self.accepted["devices"]
        self.wanted_holds = {names}
        self.play(lambda: self.host.devices(route, self.host.assignments(names), generation=generation))
        assert self.host.holds() == names

    @rule(names=HOLDS, slip=st.sampled_from([{"allocation_id": "a-0"}, {"devcies": []}, {"env": ["A"]}]), route=ROUTES)
    def mistyped_holds(self, names, slip, route):
        wrong = {**self.host.assignments(["a0"])[0], **slip}
        assignments = [wrong, *self.host.assignments(names - {"a0"})]
        self.play_refused(lambda: self.host.devices(route, assignments, generation=self.next_generation()))

    @precondition(lambda self: self.host.holds())
    @rule(route=ROUTES)
    def older_holds(self, route):
        assignments = self.host.assignments(sorted(self.host.holds())[1:])
        self.play_refused(lambda: self.host.devices(route, assignments, generation=self.accepted["devices"] - 1))

    @rule(names=HOLDS, kill_at=KILLS)
    def killed_holds(self, names, kill_at):
        self.wanted_holds.add(names)
        assignments = self.host.assignments(names)
        self.play(lambda: self.host.devices("module", assignments, generation=self.next_generation()), kill_at)

    @rule(kill_at=st.just(0) | KILLS)
    def agent_pass(self, kill_at):
        if kill_at:
            self.play(self.host.agent, kill_at)
        self.play(self.host.agent)
        self.assert_reached(UNITS)
        assert self.host.holds() in self.wanted_holds
        self.wanted_holds = {self.host.holds()}


TestRuns = Runs.TestCase
TestRuns.settings = settings(max_examples=examples(50), stateful_step_count=16)

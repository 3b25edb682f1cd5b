# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The properties of a shared host that take several runs to judge: `agrees` and `leaves`."""

from __future__ import annotations

from .observe import configuration
from .properties import Violation
from .terminal import PREFIX
from .writers import agree

OWN_LIMIT = 250  # watts


def alternate(life, name):
    """Run the inputs that agree in turn, twice. If all pass in the first round, the second changes nothing."""
    inputs = _agreeing_inputs(life)
    if not all(_run(life, writer, name) for writer in inputs):
        return
    for writer in inputs:
        before = configuration(life.hosts[name])
        _run(life, writer, name)
        after = configuration(life.hosts[name])
        if changed := sorted(thing for thing in {*before, *after} if before.get(thing) != after.get(thing)):
            raise Violation("agrees", f"the second run of the {writer} has changed {changed[0]}", name)


def _agreeing_inputs(life):
    """Return the inventory, and each writer that contradicts none before it."""
    inputs = {"inventory": life.inventory.claims()}
    for writer in sorted(life.writers.states):
        claims = {**life.writers.claims(writer), **life.writers.listed_units(writer)}
        if all(agree(claims, others) for others in inputs.values()):
            inputs[writer] = claims
    return list(inputs)


def _run(life, writer, name):
    if writer == "inventory":
        return name in life.run(f"{PREFIX}converge --limit {name}").passed
    return life.writers.run(writer, name)


def take_over_power_limits(life):
    """The inventory drops gpu-settings, and the site tries limits of its own for one pass of the agent."""
    life.inventory.omit("gpu-settings")
    passed = life.run(f"{PREFIX}converge").passed
    if "entry" in life.writers.states:  # which lists the unit too
        return
    for name in passed:
        cards = life.hosts[name].machine.cards
        earlier = [card.power for card in cards]
        for card in cards:
            card.power = OWN_LIMIT
        life.terminal.select(name)
        life.log(life.terminal.tick())
        if any(card.power != OWN_LIMIT for card in cards):
            raise Violation("leaves", "the agent has enforced gpu-settings", name)
        for card, power in zip(cards, earlier):
            card.power = power

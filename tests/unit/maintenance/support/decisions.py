# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ask the rules about the result of one probe."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.decision import decide, find_blocker
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.situation import Moment, Situation
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.work.change import find_change
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.work.reboot import find_reboot
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.parse_facts import parse_facts
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run.assessment import Identity, to_member
from tests.unit.maintenance.support.probes import probe_result
from tests.unit.maintenance.support.results import DRIVER, INSTALL, planned, unit


def decide_change(probe, plan, chosen, moment=Moment.PREVIEW):
    facts = parse_facts(probe)
    return decide(facts, chosen, find_change(facts, chosen, plan), moment, now=0)


def decide_reboot(probe, chosen, moment=Moment.PREVIEW):
    facts = parse_facts(probe)
    return decide(facts, chosen, find_reboot(facts, chosen), moment, now=0)


def member_of(host, probe, chosen, decision, **host_vars):
    return to_member(Identity.from_vars(host, host_vars), parse_facts(probe), chosen, decision)


def blocker_after_drain(probe, chosen, moment=Moment.DRAINED, start=None, plan=None):
    """Return the blocker of a drained host. By default it was idle at the `start`, and gets a new driver."""
    before = parse_facts(start or probe_result())
    work = find_change(before, chosen, plan or planned(unit(DRIVER, INSTALL))).with_drain()
    facts = parse_facts(probe)
    return find_blocker(Situation(facts, chosen, work.pause.with_clients(facts.users.clients), work, before, moment))

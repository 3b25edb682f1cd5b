# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find out which programs work. That takes a few seconds, so a host is asked only if nothing else stops its reboot."""

from __future__ import annotations

from ..decide.checks.running_work import will_reboot
from ..decide.decision import find_blocker
from ..decide.situation import Moment, Situation
from ..model.facts import Facts
from ..model.parse_facts import with_sampled_work
from ..remote.host import RemoteHost

MOMENTS = Moment.BEFORE_EVICTION | Moment.AFTER_DRAIN | Moment.REBOOT  # at which a job is a blocker


def is_sample_due(situation: Situation) -> bool:
    """Return whether the jobs that only a sample shows would change the rules' answer."""
    if not (situation.facts.users.needs_sample and situation.options.workloads.protects_declared_jobs):
        return False
    is_rebooting = situation.moment in MOMENTS and situation.work.is_due and will_reboot(situation)
    return is_rebooting and find_blocker(situation) is None


def with_sample(host: RemoteHost, situation: Situation) -> Facts:
    """Return the situation's facts, with a sample if one is due."""
    if not is_sample_due(situation):
        return situation.facts
    return with_sampled_work(situation.facts, host.sample_work(situation.options.declarations))

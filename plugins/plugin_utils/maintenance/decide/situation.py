# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The question that is put to the rules: may this work go on now, on a host with these facts?"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Flag, auto
from functools import cached_property

from ....module_utils.tenants.model import Tenant
from ..model.facts import Facts
from ..model.options import Options
from ..model.work import Work
from .availability import Availability, read_availability
from .occupancy import Occupancy, local_jobs


class Moment(Flag):
    """When the rules are asked."""

    PREVIEW = auto()  # for the plan of the run
    START = auto()  # of the host's maintenance, which may be hours later
    DISRUPTION = auto()  # right before a host in service is first disturbed
    RECHECK = auto()  # under the cordon: before pods are evicted, and before the reboot playbook changes the host
    DRAINED = auto()  # repeatedly, until the last tenants have left
    MID_CHANGE = auto()  # the same, between a change and the reboot that it needs
    REPEAT = auto()  # before a pass is repeated on the drained host
    PATCHED = auto()  # after the updates and the site's patch tasks
    ESCALATION = auto()  # a reset has not helped, and a reboot is to follow
    REBOOT = auto()  # right before any reboot

    BEFORE_DRAIN = PREVIEW | START
    BEFORE_EVICTION = BEFORE_DRAIN | RECHECK
    AFTER_DRAIN = DRAINED | MID_CHANGE
    CORDONED = RECHECK | AFTER_DRAIN | REPEAT


@dataclass(frozen=True)
class Situation(Occupancy):
    """All that a check may read. `facts` are the latest, and `start` those from which the work was decided."""

    work: Work
    start: Facts
    moment: Moment
    now: float = 0  # Unix time, before the drain
    only_local_jobs: bool = False  # leaves out the pods, which are not evicted yet

    @classmethod
    def before_drain(cls, facts: Facts, options: Options, work: Work, moment: Moment, now: float) -> Situation:
        # pylint: disable-next=redundant-keyword-arg  # it misses the inherited fields
        return cls(facts, options, work.pause, work, start=facts, moment=moment, now=now)

    @property
    def tenants(self) -> tuple[Tenant, ...]:
        return local_jobs(self.facts.users.tenants) if self.only_local_jobs else self.facts.users.tenants

    @cached_property
    def availability(self) -> Availability:
        return read_availability(self.facts, self.options.drain, self.work.kinds)

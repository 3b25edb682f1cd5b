# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide whether a host has gone too long without a patch, or without a timer's other work."""

from __future__ import annotations

import time
from typing import NamedTuple

from ....module_utils.system.maintenance.patch_watch import DAY, PatchWatch
from ....module_utils.system.maintenance.state import PATCH
from ..model.facts import Facts
from ..model.options import Options
from ..model.schedule import ALWAYS


class PatchAge(NamedTuple):
    """A host's own dates, as Unix times."""

    patched_at: int  # 0 if it has no date, or does not answer
    watched_since: int
    overdue_days: int

    def unpatched_since(self, noted: int) -> int:
        """Return the time from which the days count. `noted` is that time according to its pool, or 0."""
        return self.patched_at or min(self.watched_since, noted or self.watched_since)

    def describe_overdue(self, noted: int, now: float) -> str:
        """Return why the host is overdue, or "" if it is not."""
        return _describe_if_overdue("had no complete patch", self.unpatched_since(noted), self.overdue_days, now)


def describe_long_skip(since: int, overdue_days: int, now: float) -> str:
    """Return why a host is overdue if its timer skips it again, or "". `since` is the first skip, or 0."""
    return _describe_if_overdue("been skipped", since, overdue_days, now) if since else ""


def _describe_if_overdue(state: str, since: int, overdue_days: int, now: float) -> str:
    if not overdue_days or now < since + overdue_days * DAY:
        return ""
    date = time.strftime("%Y-%m-%d", time.gmtime(since))
    return f"It has {state} since {date}, and the limit is {overdue_days} days."


def expected_watch(facts: Facts, options: Options, now: float) -> PatchWatch | None:
    """Return the host's watch with this run's settings, or None if the run does not check for overdue hosts."""
    patch = options.patch
    has_patch = bool(patch.patch_tasks or patch.update_system or patch.update_driver)
    if patch.overdue_days is None or options.gives_up_patch or not (patch.request or has_patch):
        return None
    watch = facts.stored.patch_watch or PatchWatch(int(now), patch.overdue_days)
    if options.playbook != PATCH:
        watch = watch._replace(cutoff=0)
    elif options.cutoff != ALWAYS:  # the date of an urgent run outlasts the timer's next one
        watch = watch._replace(cutoff=max(options.cutoff, watch.cutoff))
    return watch._replace(overdue_days=patch.overdue_days, expects_patch=has_patch)


def read_patch_age(facts: Facts, options: Options, now: float) -> PatchAge | None:
    """Return the host's dates, or None if the run does not check for overdue hosts."""
    watch = expected_watch(facts, options, now)
    if watch is None:
        return None
    return PatchAge(watch.patched_at(facts.stored.patch), watch.since, watch.overdue_days)

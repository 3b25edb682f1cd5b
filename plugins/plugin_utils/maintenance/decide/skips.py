# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide when the skip of a host fails its run."""

from __future__ import annotations

from typing import NamedTuple

from ..model.facts import Facts
from ..model.options import Options


class SkipPolicy(NamedTuple):
    """What a skip of one host means for the run. By default, it passes."""

    why_any_fails: str = ""  # even under an administrator's drain
    override: str = ""  # in a run by hand, which fails: the advice that lets it pass
    overdue_days: int = 0  # for which a timer may skip the host; 0 for ever


def read_skip_policy(facts: Facts, options: Options) -> SkipPolicy:
    """Return the host's policy."""
    variable = options.variable("fail_on_skipped")
    if facts.nvidia.driver.has_mismatch:
        return SkipPolicy(why_any_fails="Its driver does not match its library, so new GPU programs fail.")
    if facts.stored.rollout.has_partial_disruptive_change:
        return SkipPolicy(why_any_fails="It has part of a rollout's change, and is not verified.")
    if options.pool.fail_on_skipped:
        return SkipPolicy(why_any_fails=f"{variable} is set.")
    if options.pool.fail_on_skipped is False:
        return SkipPolicy()
    if options.pool.unattended:
        return SkipPolicy(overdue_days=options.patch.overdue_days or 0)
    return SkipPolicy(override=f"To let such a run pass, set {variable}: false.")

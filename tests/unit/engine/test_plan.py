# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Follow-up names can be parsed back by their verb."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import follow_up, follow_ups

VERBS = ("hold", "load", "load again", "restart", "start")
NAMES = st.text("abcdefghijklmnopqrstuvwxyz0123456789_.-@+:", min_size=1)


@pytest.mark.slow
@given(st.sets(st.tuples(st.sampled_from(VERBS), NAMES)))
def test_every_name_is_found_under_its_own_verb(given: set[tuple[str, str]]) -> None:
    pending = frozenset(follow_up(verb, name) for verb, name in given)
    for verb in VERBS:
        assert follow_ups(pending, verb) == tuple(sorted(name for own, name in given if own == verb))


@pytest.mark.parametrize("other", ["daemon-reload", "initramfs", "packages", "update-grub", "unload 580.95.05 open"])
def test_follow_ups_with_another_verb_are_ignored(other: str) -> None:
    assert follow_ups([other, "start nvidia-dcgm"], "start") == ("nvidia-dcgm",)
    assert follow_ups([other], "load") == ()

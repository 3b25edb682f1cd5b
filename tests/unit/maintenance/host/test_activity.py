# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The load of a process tree, from the counters that proc(5) describes. tests/real/docker has real programs."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.cached_host import CachedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients.activity import sample, total
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.tenants import end_process


def put(host, pid, parent=1, own=0, children=0, state="S", **io):
    host.put(f"/proc/{pid}/stat", f"{pid} (a) b) {state} {parent} 1 1 0 0 0 0 0 0 0 {own} 0 {children} 0 20 0 1 0 500")
    host.put(f"/proc/{pid}/io", "".join(f"{name}: {count}\n" for name, count in io.items()))


def load_of(host, watched, change, known=()):
    """Sample through the wrappers of check mode, whose own waits take no time and change no answer."""
    host.sleep = lambda _seconds: change()
    return total(list(sample(PredictedHost(CachedHost(host)), watched, [1, *watched, *known]).values()))


def test_children_that_end_and_begin_count_once():
    host = FakeHost()
    put(host, 10, children=1000)
    put(host, 11, parent=10, own=500)

    def compile_on():
        end_process(host, 11)
        put(host, 10, children=1000 + 600 + 110)  # and one that has come and gone
        put(host, 13, parent=10)
        put(host, 14, parent=13, own=90)

    assert load_of(host, [10, 11], compile_on).cores == pytest.approx(1)


def test_a_known_child_that_is_not_watched_does_not_count():
    host = FakeHost()
    put(host, 10)
    put(host, 11, parent=10)
    assert load_of(host, [10], lambda: put(host, 11, parent=10, own=300), known=[11]).effort == 0


def test_a_program_that_has_ended_does_not_work():
    host = FakeHost()
    put(host, 10, own=5000, state="R", wchar=10**9)
    assert load_of(host, [10], lambda: end_process(host, 10)).effort < 1


def test_a_copy_in_one_long_call_shows_in_the_counters_of_the_disk():
    host = FakeHost()
    put(host, 10, rchar=4 * 10**9, write_bytes=0)
    load = load_of(host, [10], lambda: put(host, 10, rchar=4 * 10**9, write_bytes=90 * 10**6))
    assert load.describe() == "moves 30 MB/s"


def test_a_starved_program_works():
    host = FakeHost()
    put(host, 10, state="R")
    load = load_of(host, [10], lambda: put(host, 10, own=6, state="R"))
    assert load.effort >= 1
    assert load.describe() == "uses 2% of a core and waits for more"

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What follows a rollback, a failed reset and a patch day that was finished for one host."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from tests.unit.life import advice
from tests.unit.life.life import Life
from tests.unit.life.operations import Operations
from tests.unit.life.terminal import PREFIX
from tests.unit.life.walk import Walk

pytestmark = pytest.mark.slow


@pytest.fixture
def after():
    """Return a function that plays the operations of a walk, without its recovery."""
    with ExitStack() as stack:

        def play(text):
            walk = Walk.parse(text)
            life = Life(walk.kind, walk.traits, stack, print)
            operations = Operations(life)
            for verb, *words in map(str.split, walk.operations):
                getattr(operations, verb.replace("-", "_"))(*words)
            return life

        yield play


@pytest.mark.parametrize("kind", ["slurm", "rocky"])
def test_fabric_manager_follows_an_update_after_a_rollback(after, kind):
    life = after(f"{kind} rolls-back: bad-driver; set 595; rollout; update; power-cut")
    assert life.hosts["gpu-01"].faults() == []


def test_patch_day_advises_the_retry_of_a_rolled_back_host(after):
    life = after("slurm pair rolls-back: bad-driver; set 595; rollout; patch")
    assert advice.commands(life.last)[0].endswith("rollout -e bcd_rollout_retry=true --limit gpu-01")


def test_a_limited_patch_day_names_the_rest_of_the_pool(after):
    life = after("slurm pair:")
    life.follow(life.run(f"{PREFIX}reboot -e bcd_reboot_request=december --limit gpu-01"))
    assert life.last.passed == ["gpu-02"]
    assert "nothing is left to do" in life.last.summary


def test_the_reboot_that_a_failed_reset_advises_passes_on_a_host_with_a_hold(after):
    life = after("docker spares-servers: hold; converge; xid 119; reset; next xid119@gpu_reset")
    [command] = advice.commands(life.last)
    assert life.run(command).passed == ["gpu-01"]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The other writers of a walk do reach the host, and the property `stays` notices a loss."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from tests.unit.life.life import Life
from tests.unit.life.observe import snapshot
from tests.unit.life.operations import Operations
from tests.unit.life.properties import Violation
from tests.unit.life.terminal import PREFIX

pytestmark = pytest.mark.slow
THEIRS = {"sysctl vm.dirty_ratio", "sysctl vm.overcommit_memory", "kernel-modules", "hold job_2"}


@pytest.fixture
def life():
    with ExitStack() as stack:
        life = Life("docker", (), stack, print)
        for writer in ("task", "play", "job"):
            life.writers.write(writer, "present")
        yield life


def test_their_settings_outlast_the_inventorys_runs_until_they_remove_them(life):
    host, operations = life.hosts["gpu-01"], Operations(life)
    operations.hold()
    operations.set("swap-1")
    operations.rollout()
    operations.converge()
    operations.power_cut()
    operations.agent()
    assert snapshot(host).managed >= THEIRS

    for writer in ("task", "play", "job"):
        life.writers.write(writer, "absent")

    assert not snapshot(host).managed & THEIRS
    assert snapshot(host).managed >= {"sysctl vm.swappiness", "hold job_1"}


def test_a_run_that_replaces_their_settings_is_a_violation(life):
    with pytest.raises(Violation, match="stays: after converge, kernel-modules is gone"):
        life.run(f"{PREFIX}converge -e bcd_converge_keep_units=false")

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The other writers of a walk do reach the host, and the properties for writers notice a violation."""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import replace

import pytest

from tests.unit.life import writers
from tests.unit.life.life import Life
from tests.unit.life.observe import snapshot
from tests.unit.life.operations import Operations
from tests.unit.life.properties import Violation
from tests.unit.life.terminal import PREFIX

pytestmark = pytest.mark.slow
THEIRS = {"sysctl vm.dirty_ratio", "sysctl vm.overcommit_memory", "kernel-modules", "hold job_2"}
ROLES, TEAMS, SHARED = "sysctl fs.aio-max-nr", "sysctl fs.file-max", "sysctl vm.max_map_count"


@pytest.fixture
def life():
    with ExitStack() as stack:
        yield Life("docker", (), stack, print)


def write(life, state, *names):
    for writer in names:
        life.writers.write(writer, state)


def on_host(life):
    return snapshot(life.hosts["gpu-01"]).values.keys()


def test_their_settings_outlast_the_inventorys_runs_until_they_remove_them(life):
    operations = Operations(life)
    write(life, "present", "task", "play", "job")
    operations.hold()
    operations.set("swap-1")
    operations.rollout()
    operations.converge()
    operations.power_cut()
    operations.agent()
    assert on_host(life) >= THEIRS

    write(life, "absent", "task", "play", "job")

    assert not on_host(life) & THEIRS
    assert on_host(life) >= {"sysctl vm.swappiness", "hold job_1"}


def test_named_writers_remove_their_own_settings_and_a_null_anyones(life):
    operations = Operations(life)
    write(life, "present", "team", "role", "booking")
    write(life, "shorter", "team")
    write(life, "dropped", "role")
    assert on_host(life) >= {ROLES, TEAMS, SHARED, "hold job_3"}

    write(life, "shorter", "role")
    write(life, "absent", "booking")
    operations.null("role")
    operations.converge()

    assert not on_host(life) & {ROLES, SHARED, "hold job_3"}
    assert on_host(life) >= {TEAMS, "sysctl vm.swappiness"}


def test_a_run_that_replaces_their_settings_is_a_violation(life):
    write(life, "present", "play")

    with pytest.raises(Violation, match="stays: after converge, kernel-modules is gone"):
        life.run(f"{PREFIX}converge -e bcd_converge_keep_units=false")


def test_a_run_that_passes_and_ignores_a_null_is_a_violation(life, monkeypatch):
    write(life, "present", "task")
    variables = life.inventory.variables("gpu-01")
    monkeypatch.setattr(life.inventory, "variables", lambda _name: variables)
    Operations(life).null("task")

    with pytest.raises(Violation, match=r"delivers: after converge, sysctl vm\.dirty_ratio is 5 instead of gone"):
        life.run(f"{PREFIX}converge")


def test_a_run_that_is_outranked_in_silence_is_a_violation(life):
    write(life, "present", "entry")
    output = life.run(f"{PREFIX}converge")
    assert output.passed == ["gpu-01"]

    with pytest.raises(Violation, match="delivers: after converge, the run does not name the entry"):
        life.act("gpu-01", lambda: replace(output, summary=""))


def test_two_writers_that_undo_each_other_are_a_violation(life, monkeypatch):
    write(life, "present", "role")
    write(life, "shorter", "team")
    monkeypatch.setitem(writers.NAMES, "team", writers.NAMES["role"])  # as if the host could not tell them apart
    monkeypatch.setattr(life.writers, "may_remove", lambda _writer, _name: {ROLES, TEAMS, SHARED})  # for `stays`

    with pytest.raises(Violation, match="agrees: the second run of the role has changed"):
        Operations(life).alternate()

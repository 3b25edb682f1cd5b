# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What one host of a pair is told must also be right for the other."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from tests.unit.fakes import sick_host
from tests.unit.life import advice
from tests.unit.life.life import Life
from tests.unit.life.terminal import PREFIX

pytestmark = pytest.mark.slow


@pytest.fixture
def life():
    """A pair on which a rollout waits for the first host's job."""
    with ExitStack() as stack:
        life = Life("slurm", ("pair",), stack, print)
        for host in life.hosts.values():
            host.set_load("long")
        life.inventory.units = {**life.inventory.units, "nvidia-driver": {"branch": "595"}}
        life.run(f"{PREFIX}rollout -e bcd_rollout_keep_draining=true")
        yield life


def test_the_status_of_a_queued_host_keeps_the_other_draining(life):
    [command] = advice.commands(life.terminal.enter(f"{PREFIX}status --limit gpu-02"))
    life.run(command)
    assert life.hosts["gpu-01"].node["drain"]


def test_a_limited_run_names_the_host_that_is_still_held_back(life):
    for host in life.hosts.values():
        host.set_load("idle")
    life.follow(life.run(f"{PREFIX}rollout --limit gpu-01"))
    assert [host.machine.branch for host in life.hosts.values()] == [595, 595]


def test_a_limited_run_includes_the_changed_host_that_has_since_failed(life):
    for host in life.hosts.values():
        host.set_load("idle")
    first = life.run(f"{PREFIX}rollout --limit gpu-01")
    sick_host.xid(life.hosts["gpu-01"], 0, 95)
    [command] = advice.commands(life.run(advice.commands(first)[0]))
    assert command.endswith("--limit gpu-02,gpu-01")


def test_the_command_that_converge_prints_cancels_a_reverted_change():
    with ExitStack() as stack:
        life = Life("docker", ("pair", "spares-servers"), stack, print)
        earlier = life.inventory.units
        life.inventory.set("nvidia-driver", {"branch": "595"})
        assert life.run(f"{PREFIX}rollout").reasons == {"gpu-01": "GpuInUse", "gpu-02": "GpuInUse"}
        held_back = life.run(f"{PREFIX}converge --limit gpu-01")
        assert "To cancel the change, revert it in the section first." in held_back.summary

        life.inventory.units = earlier
        life.run(advice.commands(held_back)[0])

        assert life.terminal.enter(f"{PREFIX}status --limit gpu-01").summary == "gpu-01: \n"
        assert life.run(f"{PREFIX}converge --limit gpu-01").passed == ["gpu-01"]

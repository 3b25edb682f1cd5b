# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Pools in which bcd keeps more hosts out of service than the budget allows."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from tests.unit.life.life import Life
from tests.unit.life.operations import Operations

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("uses_gpu", [True, False])
def test_a_cordoned_node_passes_the_budget_only_without_pods(uses_gpu):
    with ExitStack() as stack:
        life = Life("operator", ("pair", "cordons"), stack, print)
        operations, host = Operations(life), life.hosts["gpu-01"]
        operations.xid(95)
        operations.xid(79, 2)
        operations.agent()
        if not uses_gpu:
            host.drain_pods()
            host._add_pod("web", "ReplicaSet")
        operations.reset()
        assert "end the workloads of the skipped host" in life.last.summary
        assert "Draining" not in life.last.progress

        host.drain_pods()
        if not uses_gpu:
            host._remove_pod("web")
        operations.reset()
        assert life.last.passed == ["gpu-01"]


def test_a_run_names_converge_for_a_node_that_awaits_its_gres():
    with ExitStack() as stack:
        life = Life("gres", ("unmonitored",), stack, print)
        operations = Operations(life)
        operations.load("idle")
        operations.set("mig-3g")
        operations.converge()
        assert life.hosts["gpu-01"].is_out
        life.follow(operations.rollout())
        assert not life.hosts["gpu-01"].is_out

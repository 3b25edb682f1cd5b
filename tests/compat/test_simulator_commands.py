# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The simulator's commands work as tests/sim/README.md documents them."""

from __future__ import annotations

import json

import pytest

from tests.compat.hosts import cluster_for


@pytest.mark.matrix
def test_a_fleet_is_built_and_its_worker_joins_the_cluster(current, tmp_path):
    assert "namespaces of their own" in current.python("-m", "tests.sim.mode")
    trees, cluster = current.build_fleet(tmp_path, worker="worker-bare"), tmp_path / "cluster"

    def ask(*question):
        return json.loads(current.python("-m", "tests.cluster", "ask", cluster, *question))

    with cluster_for(current, cluster, trees / "worker-01") as worker:
        join = {"units": worker["bcd_converge_units"], "secrets": {"token": worker["bcd_converge_join_token"]}}
        current.play([{"bettercompute.bcd.host_section": join}], tmp_path / "inventory.yml")
        assert list(ask("nodes")) == ["worker-01"]
        ask("admin", "kubectl delete node worker-01")
        assert list(ask("nodes")) == []

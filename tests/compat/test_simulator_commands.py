# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The simulator's commands work as tests/sim/README.md documents them."""

from __future__ import annotations

import json

from tests.compat.hosts import cluster_for


def test_a_fleet_is_built_and_its_worker_joins_the_cluster(current, tmp_path):
    assert "namespaces of their own" in current.python("-m", "tests.sim.mode")
    current.python("-m", "tests.sim.fleet", tmp_path, "--hosts", "sandbox=debian:2", "--hosts", "worker=worker-bare")
    cluster, inventory = tmp_path / "cluster", tmp_path / "inventory.yml"

    def ask(*question):
        return json.loads(current.python("-m", "tests.cluster", "ask", cluster, *question))

    with cluster_for(current, cluster, tmp_path / "trees/worker-01") as worker:
        (tmp_path / "group_vars").mkdir()
        (tmp_path / "group_vars/worker.json").write_text(json.dumps(worker))
        (tmp_path / "group_vars/sandbox.yml").write_text("bcd_converge_units: {sysctl: {vm.swappiness: 10}}")
        current.play("converge", inventory)
        assert list(ask("nodes")) == ["worker-01"]
        ask("admin", "kubectl delete node worker-01")
        assert list(ask("nodes")) == []
    for host in ("sandbox-01", "sandbox-02"):
        assert (tmp_path / "trees" / host / "proc/sys/vm/swappiness").read_text() == "10\n"

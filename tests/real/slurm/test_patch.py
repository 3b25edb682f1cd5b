# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Slurm's controller in the inventory, and nodes that are off for longer than SlurmdTimeout."""

from __future__ import annotations

import pytest

from tests.real.container import wait_until
from tests.real.patching import is_patched, patch, probe, publish_update
from tests.real.slurm.cluster import VERSIONS, Cluster

FACTS = "control_node.control_facts"
SHORT_TIMEOUT = "SlurmdTimeout=10"


def test_only_the_controller_is_a_control_node(cluster):
    assert probe(cluster.controller, FACTS) == {"scheduler": "Slurm", "stopped": []}
    assert probe(cluster.controller, "control_node.working_programs") == ["slurmctld"]
    assert probe(cluster.nodes[0], FACTS) == {}
    named = [probe(host, "control_node.is_named_controller") for host in (cluster.controller, cluster.nodes[0])]
    assert named == [True, False]


@pytest.mark.matrix
@pytest.mark.parametrize("cluster", ["24.11"], indirect=True)
def test_a_controller_fails_until_its_slurmctld_is_back(cluster, monkeypatch):
    controller = cluster.controller
    publish_update(controller)
    with monkeypatch.context() as broken:
        broken.setattr(controller, "serve", lambda _daemon: None)
        failed = patch(controller, bcd_maintenance_ready_timeout=2)
    assert failed.rc != 0
    assert "slurmctld ran on this control node before, and is down now" in failed.output
    assert probe(controller, FACTS) == {"scheduler": "Slurm", "stopped": ["slurmctld"]}

    controller.serve("slurmctld")
    repeated = patch(controller)
    assert (repeated.rc, repeated.outages) == (0, [])


@pytest.mark.matrix
@pytest.mark.parametrize("version", VERSIONS)
def test_a_node_that_slurm_sets_down_during_its_reboot_is_resumed(version):
    with Cluster("node1", version=version, settings=SHORT_TIMEOUT) as cluster:
        [node] = cluster.nodes
        publish_update(node)

        run = patch(node, may_boot=lambda _node, _seconds: "DOWN" in node.state(), bcd_reboot_timeout=120)

        assert run.rc == 0
        assert is_patched(node)
        assert node.state() == {"IDLE"}
        node.finish(node.submit())


@pytest.mark.matrix
@pytest.mark.parametrize("version", VERSIONS)
def test_of_the_nodes_that_are_off_only_the_administrators_counts_as_drained(version):
    with Cluster("witness", "swap", "dead", "own", version=version, settings=SHORT_TIMEOUT) as cluster:
        witness, swap, dead, own = cluster.nodes
        swap.update("state=drain", "reason=GPU swap")
        own.update("state=drain", "reason=bcd: maintenance")
        for node in (swap, dead, own):
            node.stop()
        wait_until(lambda: all("DOWN" in node.state() for node in (swap, dead, own)), "slurmctld to miss the nodes")

        assert probe(witness, "other_nodes.drained_by_others") == ["swap"]

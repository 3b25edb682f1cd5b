# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Requested reboots of a pool in which an administrator has drained the first node."""

from __future__ import annotations

import re

import pytest

from tests.real.container import run_playbook
from tests.real.slurm.cluster import Cluster

pytestmark = pytest.mark.matrix

REASON = "firmware update running, do not reboot"


@pytest.fixture(scope="module")
def cluster():
    with Cluster("node1", "node2") as running:
        running.nodes[0].update("state=drain", f"reason={REASON}")
        yield running


def boot_id(node):
    return node.read("/proc/sys/kernel/random/boot_id")


def reboot(cluster, request, **variables):
    """Return the unwrapped output of a run that passes, and the names of the nodes that it rebooted."""
    given = {"bcd_converge_units": {}, "bcd_reboot_request": request, "bcd_maintenance_max_unavailable": 2, **variables}
    before = {node.name: boot_id(node) for node in cluster.nodes}
    done = cluster.run_with_reboots(lambda: run_playbook("bettercompute.bcd.reboot", *cluster.nodes, variables=given))
    print(done.stdout)  # pytest shows it when a test fails
    return " ".join(done.stdout.split()), [node.name for node in cluster.nodes if boot_id(node) != before[node.name]]


@pytest.mark.parametrize(("name", "variables"), [("by-hand", {}), ("timer", {"bcd_maintenance_unattended": True})])
def test_a_run_leaves_the_node_alone_and_passes(cluster, name, variables):
    drained, idle = cluster.nodes
    output, rebooted = reboot(cluster, name, **variables)
    assert rebooted == ["node2"]
    assert REASON in output
    assert drained.state() == {"IDLE", "DRAIN"}
    assert drained.reason() == REASON
    assert idle.state() == {"IDLE"}


def test_without_skip_drained_a_run_takes_the_node_after_the_canary_and_keeps_its_drain(cluster):
    drained, idle = cluster.nodes
    output, rebooted = reboot(cluster, "2027-02", bcd_reboot_skip_drained=False)
    assert rebooted == ["node1", "node2"]
    assert re.findall(r"(node\d)\W+(Rebooting|Back in service|Done, and still drained)", output) == [
        ("node2", "Rebooting"),
        ("node2", "Back in service"),
        ("node1", "Rebooting"),
        ("node1", "Done, and still drained"),
    ]
    assert re.search(rf"Still drained \(1\):\W+node1 .*{REASON}", output)
    assert "DRAIN" in drained.state()
    assert drained.reason() == REASON
    assert idle.state() == {"IDLE"}

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Three sick nodes of one partition check their health at the same moment."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.real.container import wait_until
from tests.real.slurm.cluster import Cluster
from tests.real.slurm.test_slurm_node import CHECK, CLEAR, RECORD, play
from tests.real.systemd.host_state import STATE

pytestmark = pytest.mark.matrix

# Holds each node's drain back until all three have found the partition free.
BARRIER = """\
#!/bin/sh
case "$*" in *state=drain*) touch /run/arrived; until [ -e /run/go ]; do sleep 0.05; done;; esac
exec /usr/bin/scontrol.real "$@"
"""


def test_one_of_three_sick_nodes_is_drained():
    with Cluster("node1", "node2", "node3") as cluster, ThreadPoolExecutor(3) as pool:
        nodes = cluster.nodes
        for node in nodes:
            node.write("/etc/bcd/config.toml", "[health]\ncordon = true\n")
            node.write(f"{STATE}/health.json", json.dumps(RECORD), 0o600)
            node.run("mv /usr/bin/scontrol /usr/bin/scontrol.real")
            node.write("/usr/bin/scontrol", BARRIER, 0o755)
        checks = [pool.submit(play, node, CHECK) for node in nodes]
        wait_until(lambda: all(node.exists("/run/arrived") for node in nodes), "each node to decide on its drain")
        for node in nodes:
            node.write("/run/go", "")
        states = [check.result()[0]["cordon_state"] for check in checks]
        assert sorted(states) == ["capped", "capped", "cordoned"]
        assert ["DRAIN" in node.state() for node in nodes] == [state == "cordoned" for state in states]

        drained, waiting = (nodes[states.index(state)] for state in ("cordoned", "capped"))
        assert f"1 of 3 in Slurm partition main ({drained.name})" in play(waiting, CHECK)[0]["capped"]
        play(drained, CLEAR)
        assert play(waiting, CHECK)[0]["cordon_state"] == "cordoned"
        assert waiting.reason() == "bcd: health (GpuUnhealthy)"

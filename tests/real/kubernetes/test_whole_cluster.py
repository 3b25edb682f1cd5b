# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`patch` on an inventory that includes the control nodes of Kubernetes and Slurm's controller."""

from __future__ import annotations

import re
from contextlib import ExitStack

import pytest

from tests.real.kubernetes.members import joined_member
from tests.real.patching import is_patched, patch, publish_update
from tests.real.slurm.cluster import Cluster

CONTROL_PLANE = ("cp1", "cp2", "cp3")


@pytest.mark.matrix
def test_each_control_node_goes_alone_and_no_worker_fails(control_plane):
    with ExitStack() as stack:
        members = [stack.enter_context(joined_member(it, control_plane)) for it in (*CONTROL_PLANE, "kube1", "kube2")]
        for member in members[:3]:
            member.label("control-plane=")
            member.start_static_etcd()
        members[1].serves_api = True
        slurm = stack.enter_context(Cluster("node1", "node2", "node3"))
        hosts = [slurm.controller, *members, *slurm.nodes]
        for host in hosts:
            publish_update(host)

        run = patch(
            *hosts,
            may_boot=lambda _host, seconds: seconds > 8,
            bcd_pool="{{ 'head' if inventory_hostname == 'controller' else 'cluster' }}",
            bcd_maintenance_max_unavailable="25%",
        )

        control_nodes = {*CONTROL_PLANE, "controller"}
        assert [off for off in run.outages if len(off) > 1 and off & control_nodes] == []
        assert max(map(len, run.outages)) == 2
        assert run.rc == 0
        events = re.findall(r"(\w+)\W+(?:Cordoning|Draining|Rebooting|Back in service)", run.output)
        for name in control_nodes:
            assert set(events[events.index(name) :][: events.count(name)]) == {name}
        assert all(map(is_patched, hosts))
        assert all(member.runs_etcd() for member in members[:3])
        assert not any(member.node()["spec"].get("unschedulable") for member in members)
        assert [node.state() for node in slurm.nodes] == [{"IDLE"}] * 3

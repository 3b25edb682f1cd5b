# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The batches of the play that give each control node its turn, and the probe of its peers."""

from __future__ import annotations

import pytest

from tests.sim import interrupt, timeline
from tests.sim.few_hosts import build, put_down
from tests.sim.marks import in_namespace
from tests.sim.test_patch import reboots
from tests.sim.tree import PROFILES

pytestmark = in_namespace


def cluster(folder, pools, down_seconds=0):
    """Return hosts in these `pools` that need a reboot. Those that are named head... run slurmctld."""
    machine = PROFILES["worker-bare"]._replace(down_seconds=down_seconds)
    variables = {name: {"bcd_pool": pool} for name, pool in pools.items()}
    hosts = build(folder, dict.fromkeys(pools), dict.fromkeys(pools, machine), variables)
    for name in pools:
        hosts.host(name).write("/run/reboot-required", "")
        if name.startswith("head"):
            hosts.host(name).write("/proc/700/comm", "slurmctld\n")
    return hosts


def statistics(played):
    assert "_run" in played.events()["custom"], played.out + played.err
    return next(iter(played.events()["custom"]["_run"].values()))


@pytest.mark.matrix
def test_no_host_is_down_together_with_a_control_node(tmp_path):
    heads = {"head1": "main", "head2": "main", "head3": "main", "head4": "other"}
    pools = {**heads, **{f"node{number}": "main" for number in range(5)}}
    hosts = cluster(tmp_path, pools, down_seconds=1)

    played = hosts.play("patch", "-e", "bcd_maintenance_max_unavailable=25%")

    assert played.rc == 0, played.out + played.err
    assert "Patched and verified (9)" in played.out
    spans = {name: timeline.spans(hosts.host(name).tree) for name in pools}
    assert set(sorted(spans, key=spans.get)[-4:]) == set(heads)
    assert timeline.most_down((name, spans[name]) for name in heads).number == 1


@pytest.mark.matrix
@pytest.mark.parametrize("limit", ["all", "all:!head2-01"])
def test_a_peer_that_goes_down_during_the_run_keeps_a_control_node_up(tmp_path, limit):
    hosts = cluster(tmp_path, dict.fromkeys(("head1", "head2", "node"), "main"))
    arguments = ("--limit", limit, "-e", "bcd_maintenance_max_unavailable=2")

    with interrupt.before("Rebooting", lambda: put_down(hosts.host("head2"))) as environment:
        played = hosts.play("patch", *arguments, as_json=True, variables=environment)

    assert statistics(played)["reasons"]["head1-01"] == "ControlNodeUnavailable"
    assert reboots(hosts.host("head1")) == 0
    assert reboots(hosts.host("node")) == 1


@pytest.mark.matrix
def test_a_lost_control_node_stops_only_its_pool(tmp_path):
    """Ansible ends a playbook if all hosts of a batch fail."""
    hosts = cluster(tmp_path, {"head1": "main", "head2": "main", "head3": "other"})
    hosts.host("head1").change(misboot="never-back")

    played = hosts.play("patch", "-e", "bcd_maintenance_max_unavailable=2 bcd_reboot_timeout=10", as_json=True)

    assert list(statistics(played)["failed"]) == ["head1-01"]
    assert reboots(hosts.host("head2")) == 0
    assert reboots(hosts.host("head3")) == 1

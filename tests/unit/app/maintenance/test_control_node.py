# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which hosts are control nodes, and which of their programs count as lost."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.app.maintenance.abilities import read_abilities
from ansible_collections.bettercompute.bcd.plugins.module_utils.app.maintenance.control_node import (
    control_facts,
    working_programs,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import unverified
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.abilities import find_losses
from tests.unit.fakes.fake_host import FakeHost

pytestmark = pytest.mark.quick
HOST_NETWORK, POD_NETWORK = "net:[4026531840]", "net:[4026532999]"
SERVICE, POD = "/system.slice/some.service", "/kubepods.slice/cri-containerd-1.scope"


def host_with(program, cgroup=SERVICE, network=HOST_NETWORK):
    files = {"/proc/70/comm": f"{program}\n", "/proc/70/cgroup": f"0::{cgroup}\n"}
    return FakeHost(files, links={"/proc/1/ns/net": HOST_NETWORK, "/proc/70/ns/net": network})


@pytest.mark.parametrize("program", ["slurmctld", "slurmctld-wlm"])
def test_a_running_slurmctld_makes_a_control_node(program):
    assert control_facts(host_with(program)) == {"scheduler": "Slurm", "stopped": []}


@pytest.mark.parametrize(
    ("program", "cgroup"),
    [("slurmd", SERVICE), ("etcd", POD), ("slurmctld", POD), ("slurmctld", "/user.slice/user-1000.slice")],
)
def test_a_workers_programs_do_not(program, cgroup):
    assert control_facts(host_with(program, cgroup)) == {}
    assert working_programs(host_with(program, cgroup)) == []


@pytest.mark.parametrize(("network", "stopped"), [(HOST_NETWORK, []), (POD_NETWORK, ["etcd"])])
def test_an_applications_etcd_is_not_the_control_planes(network, stopped):
    host = host_with("etcd", POD, network)
    host.put("/etc/kubernetes/manifests/etcd.yaml", "")
    assert control_facts(host) == {"scheduler": "Kubernetes", "stopped": stopped}


def test_a_slurmctld_that_does_not_answer_is_lost():
    host = host_with("slurmctld")
    before = read_abilities(host)
    host.programs["scontrol"] = lambda *_: Answer(1, "Slurmctld(primary) at controller is DOWN\n")
    [loss] = find_losses(before, read_abilities(host))
    assert "slurmctld" in loss.message


@pytest.mark.parametrize(("name", "facts"), [("one.lan", {"scheduler": "Slurm", "stopped": ["slurmctld"]}), ("w1", {})])
def test_an_enabled_slurmctld_that_has_crashed_counts_only_on_a_controller(name, facts):
    unit = "/usr/lib/systemd/system/slurmctld.service"
    link = "/etc/systemd/system/multi-user.target.wants/slurmctld.service"
    host = FakeHost({unit: "[Service]\n", "/proc/sys/kernel/hostname": f"{name}\n"}, links={link: unit})
    ping = "Slurmctld(primary) at one is DOWN\nSlurmctld(backup) at two is UP\n"
    host.programs["scontrol"] = lambda *_: Answer(0, ping)
    assert control_facts(host) == facts


def test_a_controller_that_has_rebooted_without_slurmctld_keeps_its_role():
    baseline = {"abilities": read_abilities(host_with("slurmctld"))._asdict(), "failed": []}
    host = FakeHost()
    unverified.FILE.save(host, {"playbook": "reboot", "boot_id": "", "subjects": [], "known": [], "baseline": baseline})
    assert control_facts(host) == {"scheduler": "Slurm", "stopped": ["slurmctld"]}

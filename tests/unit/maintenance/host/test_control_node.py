# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which hosts are control nodes, and which of their programs count as lost."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.abilities import read_abilities
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.control_node import (
    control_facts,
    working_programs,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import unverified
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.abilities import find_losses
from tests.cluster.control_plane import Cluster
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.lived_in.kube_worker import KubeWorker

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


@pytest.mark.parametrize(
    ("label", "facts"),
    [
        ("node.kubernetes.io/microk8s-controlplane", {"scheduler": "Kubernetes", "stopped": []}),
        ("node.k0sproject.io/role", {"scheduler": "Kubernetes", "stopped": []}),
        ("node.kubernetes.io/microk8s-worker", {}),
    ],
)
def test_a_distributions_own_label_makes_a_control_node(label, facts):
    with Cluster() as cluster:
        host = KubeWorker(cluster)
        host.labels[label] = "x"
        host.boot()
        assert control_facts(host) == facts


def enable(host, service):
    unit = f"/etc/systemd/system/{service}.service"
    host.put(unit, "[Service]\n")
    host.links[f"/etc/systemd/system/multi-user.target.wants/{service}.service"] = unit


MICROK8S = "/var/snap/microk8s/current"
MICROK8S_SERVICES = ["snap.microk8s.daemon-kubelite", "snap.microk8s.daemon-k8s-dqlite"]
MICROK8S_FILES = [f"{MICROK8S}/args/kubelite", f"{MICROK8S}/args/k8s-dqlite"]


@pytest.mark.parametrize(
    ("services", "files", "programs"),
    [
        pytest.param(["etcd"], ["/etc/etcd.env"], ["etcd"], id="kubespray's etcd"),
        pytest.param([], ["/var/lib/rancher/rke2/agent/pod-manifests/etcd.yaml"], ["etcd"], id="RKE2"),
        pytest.param(["k3s"], ["/var/lib/rancher/k3s/server/tls/server-ca.crt"], ["k3s-server"], id="k3s"),
        pytest.param(
            ["k0scontroller"],
            ["/var/lib/k0s/pki/ca.crt", "/var/lib/k0s/etcd/member/snap/db"],
            ["etcd", "kube-apiserver"],
            id="k0s",
        ),
        pytest.param(["k0scontroller"], ["/var/lib/k0s/pki/ca.crt"], ["kube-apiserver"], id="k0s with kine"),
        pytest.param(MICROK8S_SERVICES, MICROK8S_FILES, ["k8s-dqlite", "kubelite"], id="MicroK8s"),
    ],
)
def test_each_distributions_control_node_is_known_without_its_api_server(services, files, programs):
    host = host_with("sshd")
    for service in services:
        enable(host, service)
    for path in files:
        host.put(path, "")
    assert control_facts(host) == {"scheduler": "Kubernetes", "stopped": programs}

    for pid, program in enumerate(programs, 80):
        host.put(f"/proc/{pid}/comm", f"{program}\n")
        host.links[f"/proc/{pid}/ns/net"] = HOST_NETWORK
    assert control_facts(host) == {"scheduler": "Kubernetes", "stopped": []}
    assert working_programs(host) == programs


@pytest.mark.parametrize(
    ("services", "files", "program"),
    [
        pytest.param(["etcd"], [], "etcd", id="an application's etcd"),
        pytest.param(["k3s"], ["/var/lib/rancher/k3s/server/manifests/a.yaml"], "k3s-agent", id="k3s"),
        pytest.param(["k0sworker"], ["/var/lib/k0s/pki/ca.crt"], "kubelet", id="k0s"),
        pytest.param(
            MICROK8S_SERVICES,
            [*MICROK8S_FILES, f"{MICROK8S}/var/lock/clustered.lock", f"{MICROK8S}/var/lock/no-k8s-dqlite"],
            "kubelite",
            id="MicroK8s",
        ),
        pytest.param([], MICROK8S_FILES, "sshd", id="after microk8s stop"),
    ],
)
def test_each_distributions_worker_is_no_control_node(services, files, program):
    host = host_with(program)
    for service in services:
        enable(host, service)
    for path in files:
        host.put(path, "")
    assert control_facts(host) == {}
    assert working_programs(host) == []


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

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The kubelet is found on every distribution. Command lines and files are shaped like those of real workers."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.cordon import node_facts
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.kubelet import find_kubelet
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.account import read_tenants
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.table import Action
from tests.unit.fakes.fake_host import FakeHost

CONFIG = "/etc/bcd/config.toml"
KUBEADM = "/etc/kubernetes/kubelet.conf"
RKE2 = "/var/lib/rancher/rke2/agent/kubelet.kubeconfig"
K3S = "/var/lib/rancher/k3s/agent/kubelet.kubeconfig"
EKS = "/var/lib/kubelet/kubeconfig"
SNAP = "/var/snap/microk8s"
ROOT = "/var/lib/kubelet"
CONTAINERD, RANCHER = "/run/containerd/containerd.sock", "/run/k3s/containerd/containerd.sock"
TRACE = {f"{ROOT}/device-plugins/kubelet.sock": ""}


def process(line: str, pid: int = 700, uid: int = 0, cgroup: str = "/system.slice/x.service", nested: str = "") -> dict:
    words = line.split()
    return {
        f"/proc/{pid}/comm": words[0].rpartition("/")[2] + "\n",
        f"/proc/{pid}/cmdline": "\0".join(words) + "\0",
        f"/proc/{pid}/status": f"State:\tS (sleeping)\nUid:\t{uid}\t0\t0\t0\nNSpid:\t{pid}{nested}\n",
        f"/proc/{pid}/cgroup": f"0::{cgroup}\n",
        **TRACE,
    }


K3S_UNIT = "ExecStart=/usr/local/bin/k3s \\\n    agent \\\n\t'--data-dir' \\\n\t'/srv/k3s' \\\n"
WORKERS = {
    "kubeadm": (
        {
            KUBEADM: "",
            f"{ROOT}/config.yaml": "kind: KubeletConfiguration\ncontainerRuntimeEndpoint: unix:///run/crio/crio.sock\n",
            **process(
                "/usr/bin/kubelet --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf "
                f"--kubeconfig={KUBEADM} --config={ROOT}/config.yaml --root-dir /data/kubelet/"
            ),
        },
        (KUBEADM, "", "/data/kubelet", "/run/crio/crio.sock", 700),
    ),
    "kubeadm, stopped": (
        {
            KUBEADM: "",
            "/etc/default/kubelet": "KUBELET_EXTRA_ARGS=--root-dir=/k\n# --root-dir=/old\n",
        },
        (KUBEADM, "", "/k", CONTAINERD, 0),
    ),
    "kubespray, stopped": (
        {KUBEADM: "", "/etc/kubernetes/kubelet.env": 'KUBELET_HOSTNAME="--hostname-override=Node1"\n'},
        (KUBEADM, "node1", ROOT, CONTAINERD, 0),
    ),
    "rke2, after kubeadm": (
        {
            KUBEADM: "",
            RKE2: "",
            "/etc/k.d/00-rke2-defaults.conf": f"containerRuntimeEndpoint: unix://{RANCHER}\n",
            **process(f"kubelet --config-dir=/etc/k.d --hostname-override=gpu-1 --kubeconfig={RKE2} --node-labels="),
        },
        (RKE2, "gpu-1", ROOT, RANCHER, 700),
    ),
    "rke2, stopped, with options for other components": (
        {
            RKE2: "",
            "/etc/rancher/rke2/config.yaml": "token: a  # data-dir: /old\netcd-arg: [data-dir=/nvme]\n"
            "kube-proxy-arg:\n  # a\n  - hostname-override=other\nkubelet-arg:\n  - root-dir=/srv/k\n",
            "/etc/systemd/system/rke2-agent.service": "ExecStart=rke2 '--kube-scheduler-arg' \\\n 'kubeconfig=/s'\n",
        },
        (RKE2, "", "/srv/k", RANCHER, 0),
    ),
    "rke2, stopped and moved": (
        {
            "/etc/rancher/rke2/config.yaml.d/50-site.yaml": 'data-dir: /srv/r\nkubelet-arg:\n  - "root-dir=/srv/k"\n',
            "/srv/r/agent/kubelet.kubeconfig": "",
            **TRACE,
        },
        ("/srv/r/agent/kubelet.kubeconfig", "", "/srv/k", RANCHER, 0),
    ),
    "k3s": ({K3S: "", **process("k3s-agent agent")}, (K3S, "", ROOT, RANCHER, 700)),
    "k3s, moved": (
        {"/etc/systemd/system/k3s-agent.service": K3S_UNIT, **process("k3s-agent agent")},
        ("/srv/k3s/agent/kubelet.kubeconfig", "", ROOT, RANCHER, 700),
    ),
    "k0s, stopped": (
        {"/var/lib/k0s/pki/ca.crt": "", "/var/lib/k0s/kubelet.conf": ""},
        ("/var/lib/k0s/kubelet.conf", "", "/var/lib/k0s/kubelet", "/run/k0s/containerd.sock", 0),
    ),
    "microk8s": (
        {
            f"{SNAP}/current/credentials/kubelet.config": "",
            f"{SNAP}/current/args/kubelet": "--kubeconfig=${SNAP_DATA}/credentials/kubelet.config\n"
            "--root-dir=${SNAP_COMMON}/var/lib/kubelet\n--container-runtime-endpoint=${SNAP_COMMON}/run/c.sock\n",
            **process(f"/snap/microk8s/8612/kubelite --kubeconfig-file={SNAP}/8612/credentials/client.config"),
        },
        (
            f"{SNAP}/current/credentials/kubelet.config",
            "",
            f"{SNAP}/common/var/lib/kubelet",
            f"{SNAP}/common/run/c.sock",
            700,
        ),
    ),
    "eks": (
        {EKS: "", **process(f"/usr/bin/kubelet --kubeconfig {EKS} --hostname-override=ip-10-0-0-7.ec2.internal")},
        (EKS, "ip-10-0-0-7.ec2.internal", ROOT, CONTAINERD, 700),
    ),
    "unknown": (process("kubelet --kubeconfig=/opt/k.conf"), ("/opt/k.conf", "", ROOT, CONTAINERD, 700)),
    "unknown, standalone": ({KUBEADM: "", **process("kubelet")}, ("", "", ROOT, CONTAINERD, 700)),
}


@pytest.mark.parametrize("name", WORKERS)
def test_each_distribution_is_found(name: str) -> None:
    files, expected = WORKERS[name]
    assert find_kubelet(FakeHost(files))[:6] == (name.partition(",")[0], *expected)


def test_the_files_of_an_uninstalled_distribution_are_no_cluster():
    host = FakeHost({RKE2: "unreadable", "/sys/fs/cgroup/cgroup.procs": ""})
    assert node_facts(host) == {}
    host.put("/usr/local/lib/systemd/system/rke2-agent.service", "")
    with pytest.raises(Refused):
        node_facts(host)


def test_roots_configuration_overrides_each_value() -> None:
    text = '[kubelet]\nkubeconfig = "/a"\nnode_name = "b"\nroot_dir = "/c"\nruntime_socket = "unix:///d"\n'
    for files in ({}, WORKERS["eks"][0]):
        assert find_kubelet(FakeHost({**files, CONFIG: text}))[1:5] == ("/a", "b", "/c", "/d")


@pytest.mark.parametrize("line", ['root_dir = "data"', "kubeconfig = 1", 'node_name = "a/b"'])
def test_an_invalid_override_leaves_the_pods_unknown(line: str) -> None:
    host = FakeHost({**TRACE, CONFIG: f"[kubelet]\n{line}\n"})
    with pytest.raises(Refused, match=line.split(maxsplit=1)[0]):
        find_kubelet(host)
    assert any(tenant.unreadable for tenant in read_tenants(host, Action.FINISH_RELEASE))


@pytest.mark.parametrize("where", [{"uid": 1000}, {"nested": "\t7"}, {"cgroup": "/kubepods.slice/pod1"}])
def test_a_kubelet_of_a_user_or_in_a_container_is_ignored(where: dict) -> None:
    files = {**process("kubelet --kubeconfig=/home/a/k.conf", pid=5, **where), **WORKERS["eks"][0]}
    assert find_kubelet(FakeHost(files)).kubeconfig == EKS


def test_processes_are_not_listed_without_a_kubelet_or_with_one_in_its_service() -> None:
    service = {"/sys/fs/cgroup/system.slice/kubelet.service/cgroup.procs": "700\n", **WORKERS["kubeadm"][0]}
    for files in ({}, service):
        host = FakeHost(files)
        host.unreadable.add("/proc")
        assert (find_kubelet(host) is None) == (not files)


def test_pods_are_read_below_the_root_directory() -> None:
    host = FakeHost(WORKERS["kubeadm"][0])
    host.servers["/data/kubelet/pod-resources/kubelet.sock"] = lambda _method, _message: b""
    assert not read_tenants(host, Action.FINISH_RELEASE)

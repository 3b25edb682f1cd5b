# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Joins that are not the plain one."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.real.container import wait_until
from tests.real.kubernetes.control_plane import IPV4, IPV6
from tests.real.kubernetes.worker import KUBELET_CONF

pytestmark = pytest.mark.matrix

JOIN_FILE = "/var/lib/bcd-hostconfig/k8s-join.yaml"


def test_join_over_ipv6_alone(worker):
    cluster = worker.cluster
    worker.run(f"ip -4 address flush dev eth0; ip -6 route add default via {IPV6}")
    worker.url = cluster.ipv6_url
    with cluster.edited("kube-public", "cluster-info", "kubeconfig", cluster.url, cluster.ipv6_url):
        result = worker.join()
    assert result["state"] == "converged"
    assert [one["address"][:6] for one in worker.node()["status"]["addresses"] if "IP" in one["type"]] == ["fd77::"]
    assert worker.join()["changed"] is False
    worker.run("sysctl net.ipv6.conf.default.forwarding=0; systemctl restart systemd-sysctl")  # as at a boot
    assert worker.read("/proc/sys/net/ipv6/conf/default/forwarding") == "1\n"


def test_a_pass_that_is_killed_during_the_join_leaves_no_token(worker):
    def kubeadm():
        return worker.run("pgrep", "--full", "^kubeadm join", check=False).stdout.strip()

    def parent(pid):
        return worker.run("ps", "-o", "ppid=", pid).stdout.strip()

    worker.run(f"iptables --append OUTPUT --destination {IPV4} --jump DROP")  # so that kubeadm waits
    with ThreadPoolExecutor() as pool:
        running = pool.submit(worker.join)
        pid = wait_until(kubeadm, "kubeadm to start", 300)
        assert worker.token_traces() == [JOIN_FILE]
        while "kubeadm" in worker.read(f"/proc/{pid}/cmdline"):
            pid = parent(pid)
        worker.run("kill", "-KILL", pid)  # the module
        assert "state" not in running.result()
    worker.run("iptables --flush OUTPUT")
    wait_until(lambda: not worker.exists(JOIN_FILE), "kubeadm to end", 300)
    assert worker.token_traces() == []
    result = worker.join()
    assert result["state"] == "converged"
    assert worker.exists("/var/lib/bcd-hostconfig/k8s-join.json")
    assert worker.token_traces() == []


def test_pods_get_a_network_although_containerd_names_an_empty_folder(worker):
    config = "/etc/containerd/config.toml"
    worker.write(config, worker.read(config).replace("/usr/lib/cni", "/usr/libexec/cni/"))
    worker.run("mkdir -p /opt/cni /usr/libexec/cni; cp -a /usr/lib/cni /opt/cni/bin; systemctl restart containerd")
    assert worker.join()["state"] == "converged"
    worker.deploy("Deployment", "web", worker.pod_spec())
    assert worker.wait_for_pod("web")["status"]["podIP"].startswith("10.88.0.")


def test_a_task_fails_without_a_token_and_for_a_new_address_until_the_kubelet_has_it(worker):
    assert "Set token" in worker.join(token=None)["msg"]
    assert worker.join()["state"] == "converged"
    old, new = worker.url, worker.cluster.ipv6_url

    assert f"Set server: {new} in {KUBELET_CONF}" in worker.task("k8s_join", api_server=new)["msg"]

    worker.write(KUBELET_CONF, worker.read(KUBELET_CONF).replace(old, new), 0o600)
    worker.run("systemctl restart kubelet")
    assert worker.task("k8s_join", api_server=new, labels={"example.com/rack": "r1"})["state"] == "converged"
    assert worker.node()["metadata"]["labels"]["example.com/rack"] == "r1"

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Joins that are not the plain one."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.real.container import wait_until
from tests.real.kubernetes.control_plane import IPV4, IPV6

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

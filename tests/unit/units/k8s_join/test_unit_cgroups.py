# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""k8s-join on members of an older cluster whose kubelets use the cgroupfs driver."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import KUBELET_CONFIG
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.containerd import uses_cgroupfs
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.unit import UNIT
from tests.cluster.control_plane import Cluster
from tests.unit.fakes.container_host import CONFIG
from tests.unit.fakes.containerd_sites import RUNC
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.kube_passes import NODE, message, passed
from tests.unit.fakes.promises import second_pass_is_quiet


@pytest.fixture
def older(cluster: Cluster) -> Cluster:
    cluster.kubelet_config["cgroupDriver"] = "cgroupfs"
    return cluster


def systemd_of_runc(host: KubeHost) -> Any:
    return host.cri()["containerd"]["runtimes"]["runc"]["options"]["SystemdCgroup"]


def containerds(host: KubeHost) -> dict[str, str]:
    return {path: file.text for path, file in host.files.items() if path.startswith("/etc/containerd")}


def test_containerd_is_not_changed_under_its_pods_and_the_rest_is_kept(older: Cluster) -> None:
    host = KubeHost(older)
    host.put(CONFIG, "version = 2\n")
    host.join_by_hand()
    assert "cgroupDriver: cgroupfs" in (host.text(KUBELET_CONFIG) or "")
    files = containerds(host)
    done = passed(host, labels={"tier": "gpu"})
    said = message(done)
    assert f"the cgroupfs driver ({KUBELET_CONFIG})" in said
    assert "Drain the node, set cgroupDriver to systemd in that file" in said
    assert done.failure is not None
    assert not done.failure.retryable
    assert containerds(host) == files
    assert host.restarts == []
    assert systemd_of_runc(host) is False
    assert older.labels(NODE)["tier"] == "gpu"
    assert passed(host, labels={"tier": "gpu"}).changed is False
    text = host.text(KUBELET_CONFIG) or ""
    host.put(KUBELET_CONFIG, text.replace("cgroupDriver: cgroupfs", "cgroupDriver: systemd"))
    assert passed(host, labels={"tier": "gpu"}).state == "converged"
    assert systemd_of_runc(host) is True


def test_cgroupfs_is_reported_right_after_a_join(older: Cluster) -> None:
    assert "The kubelet uses the cgroupfs driver" in message(passed(KubeHost(older)))


@pytest.mark.slow
def test_a_containerd_that_reports_its_driver_to_the_kubelet_is_configured(older: Cluster) -> None:
    host = KubeHost(older, containerd="2.1.9")
    assert passed(host).state == "converged"
    assert systemd_of_runc(host) is True
    second_pass_is_quiet(UNIT, host, host.settings())


@pytest.mark.parametrize(
    ("config", "takes"),
    [
        ("cgroupDriver: cgroupfs\n", True),
        ("apiVersion: kubelet.config.k8s.io/v1beta1\ncgroupDriver: 'cgroupfs'\nkind: KubeletConfiguration\n", True),
        ("cgroupDriver: systemd\n", False),
        ("# cgroupDriver: cgroupfs\n", False),
        ("", False),
    ],
)
def test_the_cgroup_driver_is_read_from_the_kubelet_configuration(config: str, takes: bool) -> None:
    assert uses_cgroupfs(config) is takes


def test_containerd_2_keeps_the_driver_that_it_told_a_running_kubelet(cluster):
    host = KubeHost(cluster, containerd="2.1.9")
    host.put(CONFIG, "version = 2\n")
    host.join_by_hand()
    host.put("/sys/fs/cgroup/kubepods/cgroup.procs", "")
    assert "The running kubelet uses the cgroupfs driver" in message(passed(host))
    assert systemd_of_runc(host) is False

    host.put(CONFIG, f"version = 2\n{RUNC}")
    del host.files["/sys/fs/cgroup/kubepods/cgroup.procs"]
    assert passed(host).state == "converged"

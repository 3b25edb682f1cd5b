# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probes for the obstacles to a reset: data mounts and pods that use GPUs."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.account import read_tenants
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import describe
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.table import Action, blockers
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.probe import (
    find_data_mounts,
)
from tests.kubelet.kubelet import Kubelet
from tests.kubelet.pods import Container, Pod
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.kubelet_host import KubeletHost

# As proc_pid_mountinfo(5) has it.
MOUNTINFO = """\
21 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw
22 21 8:2 / /var/lib/kubelet rw,relatime shared:2 - xfs /dev/sda2 rw
40 22 0:50 / /var/lib/kubelet/pods/1f/volumes/kubernetes.io~projected/token rw,relatime shared:3 - tmpfs tmpfs rw
41 22 0:51 / /var/lib/kubelet/pods/1f/volumes/kubernetes.io~nfs/my\\040data rw,relatime shared:4 - nfs4 10.0.0.2:/x rw
42 22 8:1 /srv/x /var/lib/kubelet/pods/1f/volume-subpaths/x/main/0 rw,relatime - ext4 /dev/sda1 rw
43 22 0:52 / /var/lib/kubelet/plugins/kubernetes.io/csi/pv/a/globalmount rw shared:5 master:2 - fuse.s3fs s3fs rw
44 21 0:53 / /var/lib/kubelet-old/data rw,relatime - nfs4 10.0.0.2:/y rw
45 21 0:54 / /data/kubelet/pods/2f/volumes/data rw,relatime - ext4 /dev/sdb1 rw
46 21 0:55 / /run/containerd/x/rootfs rw,relatime - overlay overlay rw
"""
A = "GPU-5f1c2a90-0000-4000-8000-000000000001"
POD = Pod("1b4e28ba-2fa1-11d2-883f-0016d3cca427", "train", (Container("main", (A,)),))


def test_data_mounts_below_the_kubelet_directory_are_found() -> None:
    host = FakeHost({"/proc/self/mountinfo": MOUNTINFO})
    assert find_data_mounts(host) == (
        "/var/lib/kubelet/pods/1f/volumes/kubernetes.io~nfs/my data (nfs4)",
        "/var/lib/kubelet/pods/1f/volume-subpaths/x/main/0 (ext4)",  # a folder of the host's, that a pod has
        "/var/lib/kubelet/plugins/kubernetes.io/csi/pv/a/globalmount (fuse.s3fs)",
    )
    assert find_data_mounts(FakeHost()) == ()


@pytest.mark.parametrize(
    ("source", "has_data"),
    [
        ("/var/lib/kubelet/pods/1f/volumes/kubernetes.io~configmap/conf/..2026_12_26/agent.conf", False),
        ("/var/lib/kubelet/pods/1f/volumes/kubernetes.io~configmap/conf/..2026_12_26/agent.conf//deleted", False),
        ("/pods/1f/volumes/kubernetes.io~empty-dir/scratch/logs", False),  # the kubelet's folder is a file system
        ("/var/lib/kubelet/pods/2f/volumes/kubernetes.io~empty-dir/scratch/logs", True),  # another pod's
        ("/var/lib/kubelet/pods/1f/volumes/kubernetes.io~csi/disk/mount/logs", True),
        ("/srv/logs", True),
    ],
)
def test_a_subpath_has_data_unless_it_is_of_an_ephemeral_volume_of_its_pod(source, has_data):
    line = f"42 22 8:1 {source} /var/lib/kubelet/pods/1f/volume-subpaths/conf/main/0 rw - ext4 /dev/sda1 rw\n"
    assert bool(find_data_mounts(FakeHost({"/proc/self/mountinfo": line}))) is has_data


def test_a_symlinked_kubelet_directory_is_followed() -> None:
    host = FakeHost({"/proc/self/mountinfo": MOUNTINFO}, links={"/var/lib/kubelet": "/data/kubelet"})
    assert "/data/kubelet/pods/2f/volumes/data (ext4)" in find_data_mounts(host)


# -- devices


@pytest.fixture
def kubelet(tmp_path: Path) -> Iterator[Kubelet]:
    with Kubelet(tmp_path) as made:
        yield made


def describe_gpu_users(host: KubeletHost, runs: bool) -> str:
    """This host has no systemd, so a kubelet with a unit file is a stopped one."""
    unit = "/usr/lib/systemd/system/kubelet.service"
    host.put(unit, "")
    if runs:
        del host.files[unit]
    return describe(blockers(read_tenants(host, Action.LEAVE), Action.LEAVE))


def with_gpu(kubelet: Kubelet) -> KubeletHost:
    host = KubeletHost(kubelet)
    host.gpu(0, A)
    return host


def test_a_pod_with_a_gpu_is_reported(kubelet: Kubelet) -> None:
    host = with_gpu(kubelet)
    assert describe_gpu_users(host, runs=True) == ""
    kubelet.run(POD)
    assert describe_gpu_users(host, runs=True) == f"pod team-a/train uses {A}"


def test_checkpoints_are_used_if_the_kubelet_is_dead(kubelet: Kubelet) -> None:
    host = with_gpu(kubelet)
    kubelet.run(POD)
    kubelet.stop()
    assert A in describe_gpu_users(host, runs=False)
    kubelet.end(POD.uid)
    assert describe_gpu_users(host, runs=False) == ""
    assert "pod-resources/kubelet.sock" in describe_gpu_users(host, runs=True)  # one that should answer, and does not


def test_open_device_nodes_are_used_if_the_kubelet_is_dead(kubelet: Kubelet) -> None:
    host = with_gpu(kubelet)
    kubelet.stop()
    host.process(77, "python3", "/kubepods/burstable/pod1b4e28ba-2fa1-11d2-883f-0016d3cca427/4f2c", "/dev/nvidia0")
    assert "process 77 (python3)" in describe_gpu_users(host, runs=False)


def test_an_unreadable_checkpoint_blocks_the_removal(kubelet: Kubelet) -> None:
    host = with_gpu(kubelet)
    kubelet.stop()
    (kubelet.folder / "device-plugins/kubelet_internal_checkpoint").write_text("{", encoding="utf-8")
    assert "Cannot parse /var/lib/kubelet/device-plugins/kubelet_internal_checkpoint" in describe_gpu_users(
        host, runs=False
    )

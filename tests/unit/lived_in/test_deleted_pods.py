# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A deleted pod uses no GPU, although the kubelet still has its checkpoint entry and its directory."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.account import read_tenants
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind
from tests.unit.fakes.hold_host import KUBELET
from tests.unit.fakes.tenants import CHECKPOINT
from tests.unit.lived_in.kube_worker import TRAINING
from tests.unit.lived_in.maintenance import assert_done, driver_change

pytestmark = pytest.mark.parametrize("host", ["kubernetes"], indirect=True)


def keep_directory(host):
    """Return the training pod's UID. Its directory outlasts it, as it does until the kubelet has unmounted it."""
    uid = host.uid_of(TRAINING)
    remove = host.worker.remove
    host.worker.remove = lambda path: None if path == f"{KUBELET}/pods/{uid}" else remove(path)
    return uid


def pods_with_gpus(host):
    return [tenant.pod for tenant in read_tenants(host, kinds=(Kind.POD,))]


@pytest.fixture
def deleted(host):
    uid = keep_directory(host)
    host.drain()
    assert uid in host.text(CHECKPOINT)
    assert host.names(f"{KUBELET}/pods/{uid}")
    return uid


@pytest.mark.slow
def test_an_evicted_pod_does_not_block_a_rollout(host, site):
    keep_directory(host)
    assert_done(driver_change(site)())


@pytest.mark.usefixtures("deleted")
def test_a_pod_that_no_api_lists_and_that_has_no_cgroup_is_gone(host):
    assert pods_with_gpus(host) == []


@pytest.mark.parametrize(
    "cgroup",
    [
        "kubepods.slice/kubepods-pod{unit}.slice",
        "kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod{unit}.slice",
        "kubelet.slice/kubelet-kubepods.slice/kubelet-kubepods-besteffort.slice/kubelet-kubepods-besteffort-pod{unit}.slice",
        "memory/kubepods/burstable/pod{uid}",
    ],
)
def test_a_pod_that_was_deleted_by_force_counts_while_it_has_a_cgroup(host, deleted, cgroup):
    folder = cgroup.format(uid=deleted, unit=deleted.replace("-", "_"))
    host.put(f"/sys/fs/cgroup/{folder}/cgroup.procs", "")
    assert pods_with_gpus(host) == [deleted]


def test_a_static_pod_counts_before_it_has_a_cgroup(host, deleted):
    host.run_pod("static", owner="Node")
    host.cluster.pods["default", "static"]["metadata"]["annotations"] = {"kubernetes.io/config.mirror": deleted}
    assert pods_with_gpus(host) == [deleted]


def test_the_pod_counts_while_the_api_server_does_not_answer(host, deleted):
    host.cluster.stop()
    assert pods_with_gpus(host) == [deleted]

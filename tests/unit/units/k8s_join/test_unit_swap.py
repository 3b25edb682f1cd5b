# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The whole unit turns swap off unless the cluster's kubelets tolerate it."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import KUBELET_CONFIG
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.swap.sources import RECORD
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.unit import UNIT
from tests.cluster.control_plane import Cluster
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.kube_passes import actions, joins, passed
from tests.unit.fakes.promises import converge_unit, second_pass_is_quiet

SWAP = "/swap.img"


@pytest.fixture
def lenient(cluster: Cluster) -> Cluster:
    """A cluster whose kubelets run beside swap."""
    cluster.kubelet_config["failSwapOn"] = False
    return cluster


def swapping(cluster: Cluster) -> KubeHost:
    host = KubeHost(cluster)
    host.swap_on()
    return host


def state(host: KubeHost) -> tuple[bool, bool, bool]:
    """Whether swap is on, a boot turns it on, and something is recorded."""
    fstab = (host.text("/etc/fstab") or "").splitlines()
    return SWAP in (host.text("/proc/swaps") or ""), f"{SWAP} none swap sw 0 0" in fstab, host.text(RECORD) is not None


@pytest.mark.slow
def test_swap_is_off_for_a_strict_cluster_and_restored_on_removal(cluster: Cluster) -> None:
    host = swapping(cluster)
    done = passed(host)
    assert done.failure is None
    assert done.state == "converged"
    assert joins(host) == 1
    assert state(host) == (False, False, True)
    assert converge_unit(UNIT, host, None).failure is None
    assert state(host) == (True, True, False)


@pytest.mark.slow
def test_the_joining_pass_restores_swap_if_the_cluster_allows_it(lenient: Cluster) -> None:
    host = swapping(lenient)
    done = passed(host)
    assert done.failure is None
    assert done.state == "converged"
    assert joins(host) == 1
    assert state(host) == (True, True, False)
    assert host.kubelet == "active"
    second_pass_is_quiet(UNIT, host, host.settings())
    assert converge_unit(UNIT, host, None).failure is None
    assert state(host) == (True, True, False)


def test_a_member_of_a_cluster_that_allows_it_is_left_alone(lenient: Cluster) -> None:
    host = swapping(lenient)
    host.join_by_hand()
    done = passed(host)
    assert done.failure is None
    assert state(host) == (True, True, False)
    assert [line for line in actions(done) if "swap" in line] == []


@pytest.mark.slow
def test_leftovers_of_a_join_do_not_decide_about_swap(lenient: Cluster) -> None:
    """A kubelet's configuration of a join that lost power goes with it, and swap stays off until there is a member."""
    host = swapping(lenient)
    host.dies_at = "kubelet-wait-bootstrap"
    lenient.faults.no_approval = True
    with pytest.raises(Killed):
        passed(host)
    assert "failSwapOn: false" in (host.text(KUBELET_CONFIG) or "")
    lenient.faults.no_approval = False
    lenient.kubelet_config["failSwapOn"] = True
    host.typed.clear()
    done = passed(host)
    assert done.failure is None
    assert done.state == "converged"
    assert joins(host) == 1
    assert state(host) == (False, False, True)
    assert [line for line in actions(done) if "swap" in line] == []

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Joins on simulated hosts, for the cases that tests/real/kubernetes does not cover.

The test serves the cluster over HTTPS; kubeadm, kubelet and kubectl are the stand-ins of tests/cluster.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.cluster.control_plane import Cluster
from tests.manual import FILES
from tests.sim import controller
from tests.sim.kube_profiles import KUBERNETES
from tests.sim.kube_site import HOST, Pass, Site
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES

pytestmark = in_namespace
newest_core = pytest.mark.newest_core  # what the unit does is not Ansible's doing
FAILED = (2, 8)  # the latter of core 2.16, where a play is ended after a host has failed
TAINT = "nvidia.com/gpu=present:NoSchedule"
Opener = Callable[..., Site]


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with Cluster(version="1.32.3") as served:
        yield served


@pytest.fixture
def site(tmp_path: Path, cluster: Cluster) -> Opener:
    return lambda profile, **machine: Site(tmp_path, cluster, profile, **machine)


def is_quiet(site: Site, units: dict[str, Any], **variables: Any) -> Pass:
    """A pass that costs one task, looks nothing up and changes nothing."""
    looked = site.lookups()
    site.host.forget_calls()
    again = site.converge(units, **variables)
    assert again.rc == 0, again.text
    assert again.recap == {"ok": 1}, again.text
    assert site.host.changes() == [], again.text
    assert site.lookups() == looked, again.text
    return again


@newest_core  # test_role_secrets.py checks what the oldest prints
def test_a_pass_that_is_killed_after_kubeadm_leaves_no_token(site: Opener, cluster: Cluster) -> None:
    one = site("worker", packages=("containerd", *(f"{name}=1.32.3-1.1" for name in KUBERNETES)))
    one.host.fault({"path": "sh -c *kubeadm*", "do": "kill", "when": "after"})
    killed = one.converge({"k8s-join": one.settings()}, "-vvvv", "--diff")
    assert killed.rc in FAILED, killed.text
    assert list(cluster.nodes) == [HOST], killed.text
    assert one.token.rpartition(".")[2] not in killed.text
    assert one.traces() == []


@newest_core
def test_the_readmes_play_finishes_a_new_worker_that_needs_a_reboot(site: Opener, cluster: Cluster) -> None:
    others = [name for name in PROFILES["worker-h100"].packages if name not in KUBERNETES]
    one = site("worker-h100", packages=(*others, *(f"{name}=1.32.3-1.1" for name in KUBERNETES)))
    cluster.pod("network", HOST, owner="DaemonSet")
    cluster.pod("web", HOST)
    units = {"kernel-arguments": {"arguments": ["nosmt"]}, "container-toolkit": {}, "k8s-join": one.settings()}
    variables = {"bcd_converge_units": units, "bcd_converge_join_token": one.token}
    (one.scratch / "site.yml").write_text(FILES["site.yml"], encoding="utf-8")

    played = controller.playbook(str(one.scratch), one.inventory, "site.yml", "-e", json.dumps(variables))

    assert played.rc == 0, played.out + played.err
    assert "nosmt" in (one.host.read("/proc/cmdline") or "").split()
    assert list(cluster.nodes) == [HOST]
    is_quiet(one, units)


@pytest.mark.matrix
@newest_core
def test_a_bare_host_of_the_red_hat_family_becomes_a_worker(site: Opener, cluster: Cluster) -> None:
    one = site("worker-el9")
    units = {"k8s-join": one.settings(kubernetesVersion="1.32.2", taints=[TAINT])}
    first = one.converge(units)
    assert first.rc == 0, first.text
    assert first.unit["state"] == "converged", first.text
    assert cluster.taints(HOST) == [TAINT], first.text
    assert one.host.run("kubelet", "--version").stdout == "Kubernetes v1.32.2\n"
    is_quiet(one, units)

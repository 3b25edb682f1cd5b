# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host for all twelve units: the server of whole_host, able to join a cluster like the host of kube_host."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.cluster.control_plane import Cluster
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.kube_host import BARE, KUBE, KubeHost, modprobe
from tests.unit.fakes.whole_host import FRESH, NVSWITCH, WholeHost, load, without_driver


class WholeWorker(WholeHost, KubeHost):
    """See the module; Kubernetes' packages are installed."""

    def __init__(self, cluster: Cluster) -> None:
        self.switched = True
        KubeHost.__init__(self, cluster, machine=without_driver(2), files={**FRESH, **NVSWITCH, **BARE})
        installed = self.shelf.installed
        self._furnish(fresh=False)
        for package in (*KUBE, "containerd"):
            self.come(package, installed[package])
        self.programs["modprobe"] = _modprobe

    def bring(self, package: str) -> None:
        WholeHost.bring(self, package)
        KubeHost.bring(self, package)


def _modprobe(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    return modprobe(host, argv) if "br_netfilter" in argv and "--resolve-alias" not in argv else load(host, argv)

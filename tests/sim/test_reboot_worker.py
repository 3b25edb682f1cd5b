# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The reboot playbook cordons, drains and uncordons a worker's Node, and resumes a run that was killed."""

from __future__ import annotations

import json
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.cluster.control_plane import Cluster
from tests.sim import controller, interrupt
from tests.sim.controller import Played
from tests.sim.few_hosts import RECORDS
from tests.sim.kube_site import HOST, Site
from tests.sim.marks import in_namespace

pytestmark = [pytest.mark.newest_core, in_namespace]
RECORD = f"{RECORDS}/kube-node.json"


class Worker:
    """A worker that waits for a reboot, as often as it is asked for: all of it is kept once, and put back."""

    def __init__(self, scratch: Path, cluster: Cluster) -> None:
        self.site = Site(scratch, cluster, "worker")
        self.cluster = cluster
        self.units = {"cpu": {"isolate": "2-3"}, "k8s-join": self.site.settings()}
        done = self.site.converge(self.units)
        assert done.rc == 0, done.text
        self.kept = scratch / "kept"
        shutil.copytree(self.site.host.tree, self.kept, symlinks=True)

    def again(self) -> None:
        """As it was after the pass."""
        shutil.rmtree(self.site.host.tree)
        shutil.copytree(self.kept, self.site.host.tree, symlinks=True)
        with self.cluster.lock:
            self.cluster.pods.clear()
        self.cluster.admin(f"kubectl uncordon {HOST}")
        self.cluster.requests.clear()

    def reboot(self, environment: dict[str, str] | None = None, **variables: Any) -> Played:
        """Run the playbook."""
        words = ("bettercompute.bcd.reboot", "-e", json.dumps({"bcd_converge_units": self.units, **variables}))
        return controller.playbook(
            str(self.site.scratch), self.site.inventory, *words, as_json=True, variables=environment
        )

    def cordon(self) -> None:
        """Cordon the Node as an administrator."""
        self.cluster.admin(f"kubectl cordon {HOST}")

    @property
    def boots(self) -> int:
        """How often it has booted."""
        return int(self.site.host.read("/var/lib/sim/boots") or "0")

    @property
    def is_cordoned(self) -> bool:
        """Whether pods are kept from its Node."""
        return bool(self.cluster.nodes[HOST]["spec"].get("unschedulable"))


@pytest.fixture(scope="module")
def worker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Worker]:
    with Cluster() as cluster:
        yield Worker(tmp_path_factory.mktemp("worker") / "site", cluster)


def end(played: Played) -> dict[str, Any]:
    """What the run hands on."""
    assert "bcd_reboot" in played.out, played.out + played.err
    found: dict[str, Any] = played.events()["custom"]["_run"]["bcd_reboot"]
    return found


# A kill at any other place is played by tests/unit/maintenance/sequences/test_fault_sweep.py, and by
# tests/unit/system/kubernetes/test_kube_node.py, before every change on the host and in the cluster.
@pytest.mark.matrix
def test_a_worker_is_drained_rebooted_and_uncordoned_although_the_run_is_killed(worker: Worker) -> None:
    worker.again()
    worker.cluster.pod("web", HOST)
    worker.cluster.pod("agent", HOST, owner="DaemonSet")
    before = worker.boots
    killed = worker.reboot(interrupt.kill_at("Applying cpu"), bcd_reboot_drain=True)
    assert killed.rc == -signal.SIGKILL, killed
    assert worker.is_cordoned is True, killed
    played = worker.reboot(bcd_reboot_drain=True)
    assert played.rc == 0, played.out
    assert end(played)["proved"] == [HOST]
    assert worker.boots == before + 1
    assert list(worker.cluster.pods) == [("default", "agent")]
    assert not worker.is_cordoned
    assert worker.site.host.read(RECORD) is None
    patches = [line for line in worker.cluster.requests if line == f"PATCH /api/v1/nodes/{HOST}"]
    assert len(patches) == 2  # the cordon and the uncordon


@pytest.mark.matrix
def test_a_foreign_cordon_set_after_the_probe_stays_and_excludes_the_host(worker: Worker) -> None:
    worker.again()
    before = worker.boots
    with interrupt.before("Cordoning Node", worker.cordon) as environment:
        played = worker.reboot(environment)
    assert played.rc == 0, played.out
    assert end(played)["left_out"][HOST].startswith(f"Node {HOST} was cordoned by someone else, so bcd leaves it")
    assert worker.boots == before
    assert worker.is_cordoned is True
    assert worker.site.host.read(RECORD) is None


@pytest.mark.matrix
def test_a_foreign_cordon_set_during_a_reboot_without_cordoning_stays(worker: Worker) -> None:
    worker.again()
    before = worker.boots
    with interrupt.before("Rebooting", worker.cordon) as environment:
        played = worker.reboot(environment, bcd_reboot_cordon=False)
    assert played.rc == 0, played.out
    assert end(played)["rebooted"] == [HOST]
    assert worker.boots == before + 1
    assert worker.is_cordoned is True
    assert worker.site.host.read(RECORD) is None
    assert f"PATCH /api/v1/nodes/{HOST}" not in worker.cluster.requests


@pytest.mark.matrix
def test_a_stale_cordon_record_is_removed(worker: Worker) -> None:
    """Otherwise a later foreign cordon would count as bcd's."""
    worker.again()
    before, uid = worker.boots, worker.cluster.nodes[HOST]["metadata"]["uid"]
    Path(f"{worker.site.host.tree}{RECORDS}/reboot.json").unlink()
    worker.site.host.write(RECORD, json.dumps({"version": 1, "node": HOST, "uid": uid}), 0o600)
    played = worker.reboot()
    assert played.rc == 0, played.out
    assert worker.boots == before, played.out
    assert worker.site.host.read(RECORD) is None, played.out


@pytest.mark.matrix
def test_a_denied_cordon_keeps_the_worker_up_and_fails_it(worker: Worker, monkeypatch: pytest.MonkeyPatch) -> None:
    worker.again()
    monkeypatch.setattr(worker.cluster.faults, "webhook", True)
    before = worker.boots
    played = worker.reboot()
    assert played.rc == 2, played.out
    assert worker.boots == before, played.out
    assert worker.site.host.read(RECORD) is None, played.out
    assert "admission webhook" in end(played)["failed"][HOST]

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The reboot playbook cordons, drains and uncordons a worker's Node, and resumes wherever a run was killed."""

from __future__ import annotations

import json
import shutil
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from tests.cluster.control_plane import Cluster
from tests.sim import controller
from tests.sim.controller import Played
from tests.sim.kube_site import HOST, Site
from tests.sim.marks import in_namespace

pytestmark = [pytest.mark.newest_core, in_namespace]
RECORD = "/var/lib/bcd-hostconfig/kube-node.json"
KILLER = '''
DOCUMENTATION = """
name: killer
type: aggregate
short_description: kills the run where a task begins, or lets it wait until a file is gone
description: [For a test.]
"""

import os
import signal
import time

from ansible.plugins.callback import CallbackBase


class CallbackModule(CallbackBase):
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "killer"

    def v2_playbook_on_task_start(self, task, is_conditional):
        if task.get_name() == os.environ.get("KILL_AT"):
            os.kill(os.getpid(), signal.SIGKILL)
        if task.get_name() == os.environ.get("WAIT_AT"):
            open(os.environ["WAIT_FILE"], "w").close()
            while os.path.exists(os.environ["WAIT_FILE"]):
                time.sleep(0.05)
'''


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
        (scratch / "callbacks").mkdir()
        (scratch / "callbacks" / "killer.py").write_text(KILLER, encoding="utf-8")

    def again(self) -> None:
        """As it was after the pass."""
        shutil.rmtree(self.site.host.tree)
        shutil.copytree(self.kept, self.site.host.tree, symlinks=True)
        with self.cluster.lock:
            self.cluster.pods.clear()
        self.cluster.admin(f"kubectl uncordon {HOST}")
        self.cluster.requests.clear()

    def reboot(
        self, *arguments: str, kill_at: str = "", wait_at: str = "", meanwhile: Any = None, **variables: Any
    ) -> Played:
        """Run the playbook. Where it waits, `meanwhile` is called, or else others cordon the Node."""
        file = self.site.scratch / "waiting"
        extra = {"bcd_converge_units": self.units, **variables}
        environment = {
            "ANSIBLE_CALLBACK_PLUGINS": str(self.site.scratch / "callbacks"),
            "ANSIBLE_CALLBACKS_ENABLED": "killer",
            "KILL_AT": kill_at,
            "WAIT_AT": wait_at,
            "WAIT_FILE": str(file),
        }
        words = ("bettercompute.bcd.reboot", "--extra-vars", json.dumps(extra), *arguments)
        if kill_at:
            return controller.playbook(str(self.site.scratch), self.site.inventory, *words, variables=environment)
        environment["ANSIBLE_CALLBACK_PLUGINS"] += f":{Path(controller.HERE) / 'callback_plugins'}"
        environment["ANSIBLE_STDOUT_CALLBACK"] = "sim_json"
        with ThreadPoolExecutor() as pool:
            others = pool.submit(self._interfere, file, meanwhile) if wait_at else None
            played = controller.playbook(str(self.site.scratch), self.site.inventory, *words, variables=environment)
            if others:
                others.result()
        return played

    def _interfere(self, file: Path, meanwhile: Any) -> None:
        end = time.monotonic() + 300
        while not file.exists():
            assert time.monotonic() < end
            time.sleep(0.05)
        if meanwhile:
            meanwhile()
        else:
            self.cluster.admin(f"kubectl cordon {HOST}")
        file.unlink()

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


def test_a_worker_is_drained_rebooted_and_uncordoned(worker: Worker) -> None:
    worker.again()
    worker.cluster.pod("web", HOST)
    worker.cluster.pod("agent", HOST, owner="DaemonSet")
    before = worker.boots
    played = worker.reboot(bcd_reboot_drain=True)
    assert played.rc == 0, played.out
    assert end(played)["rebooted"] == [HOST]
    assert worker.boots == before + 1
    assert list(worker.cluster.pods) == [("default", "agent")]
    assert not worker.is_cordoned
    assert worker.site.host.read(RECORD) is None
    patches = [line for line in worker.cluster.requests if line == f"PATCH /api/v1/nodes/{HOST}"]
    assert len(patches) == 2  # cordoned, and let go


def test_pods_that_the_kubelet_rejects_after_the_reboot_fail_the_host(worker: Worker) -> None:
    def reject(name: str) -> None:
        worker.cluster.pods["default", name]["status"] = {"phase": "Failed", "reason": "UnexpectedAdmissionError"}

    worker.again()
    for name in ("earlier", "train"):
        worker.cluster.pod(name, HOST)
    reject("earlier")
    played = worker.reboot(wait_at="Uncordon the Node and wait until it is ready", meanwhile=lambda: reject("train"))
    assert played.rc != 0
    assert "failed default/train with UnexpectedAdmissionError" in end(played)["failed"][HOST]
    assert "bcd_reboot_drain=true" in played.out
    assert not worker.is_cordoned


def test_a_foreign_cordon_stays_and_its_host_is_excluded(worker: Worker) -> None:
    worker.again()
    worker.cluster.admin(f"kubectl cordon {HOST}")
    before = worker.boots
    played = worker.reboot()
    assert played.rc == 0, played.out
    assert end(played)["left_out"][HOST].startswith(f"Node {HOST} was cordoned outside bcd, so the host is left alone")
    assert (worker.boots, worker.is_cordoned) == (before, True)


def test_a_foreign_cordon_set_after_the_probe_stays_and_excludes_the_host(worker: Worker) -> None:
    worker.again()
    before = worker.boots
    played = worker.reboot(wait_at="Cordon or drain the Node")
    assert played.rc == 0, played.out
    assert end(played)["left_out"][HOST].startswith(f"Node {HOST} was cordoned by someone else, so bcd leaves it")
    assert (worker.boots, worker.is_cordoned, worker.site.host.read(RECORD)) == (before, True, None)


def test_a_foreign_cordon_set_during_a_reboot_without_cordoning_stays(worker: Worker) -> None:
    worker.again()
    before = worker.boots
    played = worker.reboot(wait_at="Reboot", bcd_reboot_cordon=False)
    assert played.rc == 0, played.out
    assert end(played)["rebooted"] == [HOST]
    assert (worker.boots, worker.is_cordoned, worker.site.host.read(RECORD)) == (before + 1, True, None)
    assert f"PATCH /api/v1/nodes/{HOST}" not in worker.cluster.requests


def test_a_stale_cordon_record_is_removed_so_that_a_later_foreign_cordon_stays(worker: Worker) -> None:
    worker.again()
    assert worker.reboot(kill_at="Probe the host after the reboot").rc == -9
    assert worker.site.converge(worker.units).rc == 0  # so that there is nothing to prove either
    worker.cluster.admin(f"kubectl uncordon {HOST}")
    assert worker.site.host.read(RECORD) is not None
    assert worker.reboot().rc == 0
    assert worker.site.host.read(RECORD) is None
    worker.cluster.admin(f"kubectl cordon {HOST}")
    assert worker.reboot().rc == 0
    assert worker.is_cordoned


def test_an_unavailable_api_server_keeps_the_worker_up_unless_overridden(worker: Worker) -> None:
    worker.again()
    worker.cluster.stop()
    try:
        before = worker.boots
        played = worker.reboot()
        assert played.rc == 2, played.out
        assert "Cannot determine whether the Node is cordoned" in end(played)["failed"][HOST]
        assert worker.boots == before
    finally:
        worker.cluster.start()


def test_a_denied_cordon_fails_both_playbooks(worker: Worker, monkeypatch: pytest.MonkeyPatch) -> None:
    worker.again()
    monkeypatch.setattr(worker.cluster.faults, "webhook", True)
    before, extra = worker.boots, json.dumps({"bcd_converge_units": worker.units})
    for name in ("reboot", "rollout"):
        played = controller.playbook(
            str(worker.site.scratch), worker.site.inventory, f"bettercompute.bcd.{name}", "--extra-vars", extra
        )
        assert (played.rc, "admission webhook" in played.out, worker.boots) == (2, True, before), played.out
        assert worker.site.host.read(RECORD) is None


# Cordoned, rebooted, proved. A kill at any other place is played by test_reboot_waves.py, over whole fleets, and by
# tests/unit/system/kubernetes/test_kube_node.py, before every change on the host and in the cluster.
@pytest.mark.parametrize(
    "task", ["Reboot", "Probe the host after the reboot", "Uncordon the Node and wait until it is ready"]
)
def test_a_killed_run_resumes(worker: Worker, task: str) -> None:
    worker.again()
    before = worker.boots
    killed = worker.reboot(kill_at=task)
    assert killed.rc == -9, killed.out
    assert worker.is_cordoned
    played = worker.reboot()
    assert played.rc == 0, played.out
    assert end(played)["proved"] == [HOST]
    assert worker.boots == before + 1
    assert (worker.is_cordoned, worker.site.host.read(RECORD)) == (False, None)


def test_a_reboot_that_was_not_enough_keeps_the_cordon_and_reports_it(worker: Worker) -> None:
    worker.again()
    worker.site.host.change(misboot="other-loader")
    played = worker.reboot()
    assert played.rc != 0
    why = end(played)["failed"][HOST]
    assert why.startswith("The host rebooted, but still needs a reboot: cpu: ")
    assert why.endswith(f". Node {HOST} stays cordoned until a run verifies the host.")
    assert worker.is_cordoned

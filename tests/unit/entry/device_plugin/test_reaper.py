# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which pods the reaper evicts, and when it completes a release."""

from __future__ import annotations

import json
from contextlib import nullcontext

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import session
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import (
    HoldsOptions,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent.service import reapply_devices
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.reaper import (
    EVICTION_DELAY,
    RECHECK,
    Reaper,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import holds
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import probe as kubernetes
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import Joined
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.node import pods_address
from tests.kubelet.pods import Container, Pod
from tests.pki import ControlPlane
from tests.unit.fakes.hold_host import KUBELET, KUBERNETES, add_kubelet, assign, events, hold_host, uuids

STATE = "/var/lib/bcd-hostconfig"
JOINED = Joined("https://api.example.com", (), node="worker")


class Worker:
    """A host with two slots of one GPU in the holds "old" and "kept", and a pod on each."""

    def __init__(self, monkeypatch, signed=False):
        self.host = host = hold_host()
        self.plane = ControlPlane() if signed else None
        self.generation = 0
        if self.plane:
            host.put(CONFIG, self.plane.config())
        monkeypatch.setattr(machine, "open_machine", lambda: host)
        monkeypatch.setattr(session, "host_lock", lambda _host, _what: nullcontext())
        monkeypatch.setattr(kubernetes, "read_joined", lambda _host, *_path: JOINED)
        monkeypatch.setattr(kubernetes.api, "get", lambda _host, url, _path: host.get(url))
        monkeypatch.setattr(kubernetes.api, "read_access", lambda _host, _path: {})
        self.slots = {name: f"{uuids(host)[0]}/s{at}" for at, name in enumerate(("old", "kept"))}
        self.evictions, self.log, self.refusal = [], [], ""
        host.send = self._send
        self.hold("old", "kept")
        self.run("old", "kept")
        self.reaper = Reaper(host, lambda: reapply_devices("test", self.log.append))

    def _send(self, _method, url, _timeout, body, **_options):
        self.evictions.append((url.removeprefix(JOINED.server), json.loads(body)))
        return Answer(429, json.dumps({"message": self.refusal})) if self.refusal else Answer(201, "{}")

    def hold(self, *names, wait=EVICTION_DELAY):
        self.generation += 1
        given = {"assignments": [assign(name, self.slots[name], binding=KUBERNETES) for name in names]}
        if self.plane:
            given = {"signed_spec": self.plane.desired_state("node-1", self.generation, devices=given["assignments"])}
        params = holds.with_signed_options(HoldsOptions(**{"slot_count": 2, "writer": "inventory", **given}), self.host)
        result = holds.report(holds.converge_holds(params, self.host, StateFiles(self.host)))
        self.host.unix += wait
        return result

    def run(self, *names, phase="Running", **metadata):
        """Run the pods of these holds. `phase` and `metadata` apply to the API server's view of "old"."""
        add_kubelet(self.host, *(Pod(f"uid-{name}", name, (Container(devices=(self.slots[name],)),)) for name in names))
        items = [{"metadata": {"namespace": "team-a", "name": name, "uid": f"uid-{name}"}} for name in names]
        if "old" in names:
            items[0] = {"metadata": {**items[0]["metadata"], **metadata}, "status": {"phase": phase}}
        self.host.sites[pods_address(JOINED.server, JOINED.node)] = Answer(200, json.dumps({"items": items}), "OK")

    def is_released(self):
        return any(name.startswith("released-old") for name in events(self.host))


@pytest.fixture
def worker(monkeypatch):
    return Worker(monkeypatch)


@pytest.mark.parametrize("signed", [False, True])
def test_release_eviction_and_event_follow_in_order(monkeypatch, signed):
    worker = Worker(monkeypatch, signed)
    assert worker.reaper.reap() == []
    assert worker.evictions == []
    assert worker.hold("kept")["releasing"] == ["old"]
    worker.reaper.reap()
    [(path, body)] = worker.evictions
    assert path == "/api/v1/namespaces/team-a/pods/old/eviction"
    assert body["kind"] == "Eviction"
    assert body["deleteOptions"] == {"preconditions": {"uid": "uid-old"}}
    worker.run("old", "kept", deletionTimestamp="2026-01-01T00:00:00Z")
    worker.reaper.reap()
    assert len(worker.evictions) == 1
    assert worker.is_released() is False
    worker.run("kept")
    worker.reaper.reap()
    assert len(worker.evictions) == 1
    assert worker.is_released() is True
    assert worker.log[-1] == "devices CONVERGED"
    assert worker.host.exists("/etc/cdi/bcd-kept.json")
    assert not worker.host.exists(f"{STATE}/agent.json")


def test_a_refused_eviction_is_retried_until_the_release_is_cancelled(worker):
    worker.hold("kept")
    worker.refusal = "Cannot evict pod as it would violate the pod's disruption budget."
    for _round in range(2):
        [message] = worker.reaper.reap()
        assert worker.refusal in message
    worker.hold("old", "kept")
    assert worker.reaper.reap() == []
    assert len(worker.evictions) == 2
    assert worker.is_released() is False


@pytest.mark.parametrize(("wait", "evictions"), [(0, 0), (EVICTION_DELAY - 1, 0), (-3600, 1)])
def test_the_first_eviction_waits_for_the_scheduler_to_notice(worker, wait, evictions):
    worker.hold("kept", wait=wait)
    worker.reaper.reap()
    assert len(worker.evictions) == evictions
    assert worker.is_released() is False


def test_a_new_pod_with_the_old_name_is_not_evicted(worker):
    worker.hold("kept")
    worker.run("old", "kept", uid="uid-new")
    [message] = worker.reaper.reap()
    assert "waits" in message
    assert worker.evictions == []
    assert worker.is_released() is False


def test_a_finished_pod_is_not_evicted(worker):
    worker.hold("kept")
    worker.run("old", "kept", phase="Succeeded")
    worker.reaper.reap()
    assert worker.evictions == []
    assert worker.is_released() is True


@pytest.mark.parametrize("text", ["{", None])
def test_damaged_or_missing_files_of_a_hold_are_not_a_release(worker, text):
    for path in ("/etc/cdi/bcd-old.json", f"{STATE}/holds/old.json", f"{STATE}/releasing.json"):
        if text is None:
            worker.host.remove(path)
        else:
            worker.host.put(path, text)
    assert worker.reaper.reap() == []
    assert worker.evictions == []
    assert worker.log == []


def test_a_damaged_checkpoint_evicts_and_releases_nothing(worker):
    worker.hold("kept")
    worker.host.put(f"{KUBELET}/device-plugins/kubelet_internal_checkpoint", "{")
    with pytest.raises(StepFailed, match="Cannot parse"):
        worker.reaper.reap()
    assert worker.evictions == []
    assert worker.log == []


def test_unsigned_assignments_are_not_reapplied_once_a_signer_is_pinned(worker):
    worker.hold("kept")
    worker.run("kept")
    worker.host.put(CONFIG, ControlPlane().config())
    for _attempt in range(2):
        with pytest.raises(StepFailed, match="no accepted assignments"):
            worker.reaper.reap()
        assert worker.reaper.reap() == []
        worker.host.now += RECHECK
    assert not worker.is_released()


def test_a_host_without_units_completes_a_release(worker):
    worker.host.put(CONFIG, "[host]\nunits = false\n")
    worker.hold("kept")
    worker.reaper.reap()
    assert len(worker.evictions) == 1

    worker.run("kept")
    worker.reaper.reap()
    assert "devices CONVERGED" in worker.log

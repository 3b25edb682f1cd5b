# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The DRA driver's decisions. tests/real/kubernetes/test_dra_driver.py has it with the real kubelet."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin import (
    dra_check,
    dra_driver,
    service,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.resources import Resources
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.protobuf import field
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.record import LOG, Finding, Record, save_record
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.usable import unusable
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.pods import device_key
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import probe as kubernetes
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import Joined
from tests.kubelet import pods as written
from tests.unit.entry.device_plugin.test_offer import CDI_ON, SPEC, TOOLKIT, Node
from tests.unit.fakes.hold_host import KUBELET

DRIVER = "gpu.bcd.dev"
FOLDER = f"{KUBELET}/plugins/{DRIVER}"
JOINED = Joined("https://api.example.com", (), node="worker", uses_certificate=False)
REQUEST = field(1, field(1, "team-a") + field(2, "claim-uid") + field(3, "claim"))


class Worker(Node):
    """The service on a node whose API server has one pod, and the claim that `allocate` made for it."""

    def __init__(self, monkeypatch, is_dra=True):
        super().__init__()
        self.slices, self.evicted, self.calls = {}, [], {}
        self.claim, self.phase, self.version, self.status = None, "Pending", "v1.34.3", 200
        self.container = "waiting"
        monkeypatch.setattr(kubernetes, "read_joined", lambda _host, *_path: JOINED)
        monkeypatch.setattr(kubernetes.api, "get", lambda _host, url, _path: self._get(url))
        monkeypatch.setattr(kubernetes.api, "read_access", lambda _host, _path: {})
        monkeypatch.setattr(dra_driver, "serve_calls", self._serve)
        monkeypatch.setattr(service, "Server", lambda *_args: None)
        self.host.send = self._send
        self.host.programs["mkdir"] = lambda host, argv: host.put(f"{argv[-1]}/made", "") or Answer(0, "")
        self.run_pods()
        self.host.put(f"{KUBELET}/plugins_registry/other.sock", "")
        self.plugin = service.Plugin(self.host, Resources(), is_dra)

    def _serve(self, path, _service, calls):
        self.host.put(path, "")
        self.host.servers[path] = lambda _method, _message: b""
        self.calls.update(calls)
        return lambda: self.host.servers.pop(path) and self.host.remove(path)

    def _get(self, url):
        if "/resourceslices" in url:
            return Answer(self.status, json.dumps({"items": list(self.slices.values())}))
        if "/resourceclaims/" in url:
            return Answer(self.status if self.claim else 404, json.dumps(self.claim if self.status == 200 else {}))
        metadata = {"namespace": "team-a", "name": "train", "uid": "pod-uid"}
        pod = {"metadata": metadata, "spec": {"resourceClaims": [{"resourceClaimName": "claim"}]}}
        status = {"phase": self.phase, "containerStatuses": [{"state": {self.container: {}}}]}
        node = {"metadata": {"name": "worker", "uid": "1"}, "status": {"nodeInfo": {"kubeletVersion": self.version}}}
        return Answer(200, json.dumps({"items": [{**pod, "status": status}]} if "/pods" in url else node))

    def _send(self, method, url, _timeout, body, **_options):
        if url.endswith("/eviction"):
            self.evicted.append(json.loads(body)["deleteOptions"]["preconditions"]["uid"])
        elif method == "DELETE":
            del self.slices[url.rpartition("/")[2]]
        else:
            stored = json.loads(body)
            self.slices[stored["metadata"]["name"]] = {
                **stored,
                "metadata": {**stored["metadata"], "resourceVersion": "1"},
            }
        return Answer(200, "{}")

    def settle(self, status=b"\x08\x01"):
        """Run the service's rounds around the kubelet's answer to a registration, and return its problems."""
        self.plugin.update()
        self.plugin.driver.update()
        self.calls["NotifyRegistrationStatus"](status)
        self.plugin.driver.update()
        return " ".join(self.plugin.update())

    def published(self):
        return [it["attributes"]["id"]["string"] for one in self.slices.values() for it in one["spec"]["devices"]]

    def allocate(self, atom, prepared=()):
        result = {"request": "gpu/large", "driver": DRIVER, "pool": "worker", "device": device_key(atom)}
        results = [result, {**result, "driver": "nic.example.com", "device": "nic-0"}]
        status = {"allocation": {"devices": {"results": results}}, "reservedFor": [{"uid": "pod-uid"}]}
        self.claim = {"metadata": {"uid": "claim-uid"}, "status": status}
        if prepared:
            claim = written.Claim(DRIVER, "worker", device_key(atom), prepared)
            pod = written.Pod("pod-uid", "train", (written.Container(claims=(claim,)),))
            self.host.put(f"{KUBELET}/dra_manager_state", written.claims([pod]))
            self.host.put(f"{KUBELET}/pods/pod-uid/etc-hosts", "")
            self.phase = "Running"

    def prepare(self):
        self.settle()
        answer = self.calls["NodePrepareResources"](REQUEST)
        self.plugin.driver.update()
        return answer

    def sicken(self):
        finding = Finding("xid-79", self.host.machine.cards[0].pci, self.whole, "Lost.", LOG, self.host.boot_id())
        save_record(self.host, Record(self.host.boot_id(), findings=(finding,), monitored=True))

    def release(self):
        del self.assignments[0]
        self.converge()


@pytest.fixture
def worker(monkeypatch):
    return Worker(monkeypatch)


def prepared(atom, *names):
    device = field(1, "gpu") + field(2, "worker") + field(3, atom.lower()) + b"".join(field(4, it) for it in names)
    return field(1, field(1, "claim-uid") + field(2, field(1, device)))


def test_a_sick_device_is_withdrawn_and_none_is_left_to_the_device_plugin(worker):
    assert worker.settle() == ""
    assert worker.published() == [worker.mig, *worker.slots, worker.whole]
    worker.sicken()
    assert "xid-79" in worker.settle()
    assert worker.published() == [worker.mig, *worker.slots]
    assert worker.plugin.registrar.listing[:2] == ((), ())


def test_the_condition_says_that_a_claim_keeps_a_sick_device(worker):
    worker.sicken()
    assert "cordon the Node" not in worker.settle()
    worker.allocate(worker.whole, [f"bcd.dev/gpu={worker.whole}"])
    assert "cordon the Node" in worker.settle()


def test_a_claim_gets_only_its_devices_of_this_driver(worker):
    worker.allocate(worker.whole)
    assert worker.prepare() == prepared(worker.whole, f"nvidia.com/gpu={worker.whole}", f"bcd.dev/gpu={worker.whole}")


@pytest.mark.parametrize("trouble", ["sicken", "release"])
def test_a_pod_that_was_allocated_a_withdrawn_device_is_refused_and_evicted(worker, trouble):
    getattr(worker, trouble)()
    worker.allocate(worker.whole)
    assert b"bcd.dev/gpu=" not in worker.prepare()
    assert worker.evicted == ["pod-uid"]


def test_a_pod_that_has_run_is_not_evicted_although_the_kubelet_has_forgotten_it(worker):
    worker.release()
    worker.allocate(worker.whole)
    worker.phase = "Running"
    assert b"is not offered" in worker.prepare()
    assert worker.evicted == []


@pytest.mark.parametrize(("container", "evicted"), [("terminated", ["pod-uid"]), ("running", [])])
def test_a_pod_whose_gpu_is_sick_after_a_boot_is_evicted_unless_it_runs(worker, container, evicted):
    worker.allocate(worker.whole, prepared=("a=b",))
    worker.sicken()
    worker.container = container
    assert b"xid-79" in worker.prepare()
    assert worker.evicted == evicted


def test_a_cluster_that_was_joined_later_and_lacks_dra_is_named(worker):
    worker.status, worker.host.send = 404, lambda *_args, **_options: Answer(404, "", "Not Found")
    assert "DRA needs Kubernetes 1.34" in worker.settle()


def test_the_gpu_of_a_plain_hold_is_never_prepared(worker):
    worker.allocate(worker.plain)
    assert b"is not offered" in worker.prepare()


def test_a_pod_keeps_its_device_over_a_boot_during_its_release(worker):
    worker.allocate(worker.whole, prepared=("a=b",))
    worker.release()
    assert worker.prepare() == prepared(worker.whole, "a=b")
    assert worker.evicted == []


@pytest.mark.parametrize(
    "trouble", ["damaged hold", "exposed", "no driver", "no CDI", "another claim", "no claim", "no answer"]
)
def test_a_pod_waits_while_its_device_cannot_be_prepared(worker, trouble):
    worker.allocate(worker.whole)
    {
        "damaged hold": lambda: worker.host.put(SPEC, "{"),
        "exposed": lambda: worker.host.put(TOOLKIT, ""),
        "no driver": lambda: worker.host.programs.pop("nvidia-smi"),
        "no CDI": lambda: worker.set_runtime("containerd", "1.7.24", CDI_ON.replace("true", "false")),
        "another claim": lambda: worker.claim["metadata"].update(uid="newer"),
        "no claim": lambda: vars(worker).update(claim=None),
        "no answer": lambda: vars(worker).update(status=500),
    }[trouble]()
    assert b"/gpu=" not in worker.prepare()
    assert worker.evicted == []


@pytest.mark.parametrize("status", [200, 500])
def test_a_release_waits_for_a_pod_that_is_only_allocated(worker, status):
    worker.settle()
    worker.allocate(worker.whole)
    worker.status = status
    del worker.assignments[0]
    assert worker.converge().extra_results["releasing"] == ["whole"]


def test_nothing_is_published_for_a_kubelet_that_refuses_the_driver(worker):
    worker.settle()
    assert "refused the driver: no handler" in worker.settle(field(2, "no handler"))
    assert worker.published() == []


def test_nothing_is_published_beside_nvidias_driver(worker):
    socket = f"{KUBELET}/plugins_registry/gpu.nvidia.com-reg.sock"
    worker.host.put(socket, "")
    # a socket that was left behind
    assert worker.settle() == ""
    assert len(worker.published()) == 4
    worker.host.servers[socket] = lambda _method, _message: b""
    assert "gpu.nvidia.com" in worker.settle()
    assert worker.published() == []


def test_maintenance_counts_a_device_only_while_it_is_published_by_a_running_driver(worker):
    worker.sicken()
    worker.settle()
    assert worker.mig not in unusable(worker.host)
    assert worker.whole in unusable(worker.host)
    worker.plugin.driver.close()
    assert worker.mig in unusable(worker.host)


def test_the_device_plugin_waits_until_the_slices_are_gone(monkeypatch):
    worker = Worker(monkeypatch, is_dra=False)
    worker.allocate(worker.whole, prepared=("a=b",))
    worker.host.put(f"{FOLDER}/dra.sock", "")
    worker.slices["old"], worker.status = {"metadata": {"name": "old"}, "spec": {"pool": {}}}, 500
    assert "until its slices are deleted" in worker.settle()
    assert worker.plugin.registrar.listing.offers == ()
    worker.status = 200
    worker.settle()
    offered = [it.id for it in worker.plugin.registrar.listing.offers if not it.problem]
    assert worker.slices == {}
    assert offered == [worker.mig, *worker.slots]


@pytest.mark.parametrize(
    ("fields", "error", "text"),
    [
        ({"status": 404}, Refused, "does not serve ResourceSlices"),
        ({"status": 403}, StepFailed, "403"),
        ({"version": "v1.33.5+rke2r1"}, Refused, "has version v1.33.5"),
    ],
)
def test_dra_is_not_turned_on_where_it_cannot_work(worker, fields, error, text):
    dra_check.require_dra(worker.host)
    vars(worker).update(fields)
    with pytest.raises(error, match=text):
        dra_check.require_dra(worker.host)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A device is free only if the kubelet's API, both checkpoints and the open device nodes agree."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotKnownYet, Unreadable
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.kubernetes_releases import (
    pod_users,
    unknown_users,
)
from tests.kubelet import pods as written
from tests.kubelet.grpc_server import Faults
from tests.kubelet.kubelet import CHECKPOINT, CLAIMS, Kubelet
from tests.kubelet.pods import Claim, Container, Pod
from tests.unit.fakes.kubelet_host import KUBELET, KubeletHost

A, B = (f"GPU-5f1c2a90-0000-4000-8000-00000000000{at}" for at in (1, 2))
MIG = "MIG-0f1b7064-c96d-5f72-b79f-b5d83f478054"
UID = "1b4e28ba-2fa1-11d2-883f-0016d3cca427"
UNIT = f"pod{UID.replace('-', '_')}.slice"
SYSTEMD = f"/kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-{UNIT}/cri-containerd-4f2c.scope"
NESTED = f"/kubelet.slice/kubelet-kubepods.slice/kubelet-kubepods-{UNIT}/4f2c"
CGROUPFS = f"/kubepods/burstable/pod{UID}/4f2c"
SOCKET = f"{KUBELET}/pod-resources/kubelet.sock"


@pytest.fixture
def kubelet(tmp_path: Path) -> Iterator[Kubelet]:
    with Kubelet(tmp_path) as made:
        yield made


def host_of(kubelet: Kubelet | None, patience: float = 20.0) -> KubeletHost:
    host = KubeletHost(kubelet, patience=patience)
    host.gpu(0, B)
    host.gpu(1, A)  # a node's number is no index
    return host


def pod(*devices: str, uid: str = UID, kind: str = "app", name: str = "train", claims: tuple[Claim, ...] = ()) -> Pod:
    return Pod(uid, name, (Container("main", devices, kind, claims),))


def users_of(host: Host, device: str = A) -> str:
    return pod_users(host, (device,))[device]


# -- the four sources


def test_a_device_without_pods_is_free(kubelet: Kubelet) -> None:
    kubelet.run(pod(B))
    assert pod_users(host_of(kubelet), (A, f"{A}/s1", f"{A}/gi1/ci0")) == {
        A: "",
        f"{A}/s1": "",
        f"{A}/gi1/ci0": "",
    }


def test_nothing_is_queried_without_a_pending_release(kubelet: Kubelet) -> None:
    assert pod_users(host_of(kubelet), ()) == {}
    assert kubelet.server.calls == []


@pytest.mark.parametrize("kind", ["app", "sidecar"])
def test_a_listed_pod_holds_its_device(kubelet: Kubelet, kind: str) -> None:
    kubelet.run(pod(A, kind=kind))
    (kubelet.folder / CHECKPOINT).unlink()
    assert users_of(host_of(kubelet)).startswith("pod team-a/train uses GPU-")


@pytest.mark.parametrize(
    ("listed", "device"),
    [(f"{A}_s3", f"{A}/s3"), (A, f"{A}/s3"), (f"{A}_gi1_ci0", f"{A}/gi1/ci0"), (f"{A}_s3", A)],
)
def test_a_part_is_recognized_by_its_plugin_name(kubelet: Kubelet, listed: str, device: str) -> None:
    kubelet.run(pod(listed))
    assert users_of(host_of(kubelet), device).startswith("pod team-a/train uses GPU-")
    assert users_of(host_of(kubelet), f"{B}/s3") == ""


def test_an_init_container_is_found_only_in_the_checkpoint(kubelet: Kubelet) -> None:
    kubelet.run(pod(A, kind="init"))
    assert users_of(host_of(kubelet)) == f"pod {UID} uses {A}"


def test_deleted_pods_in_the_checkpoint_hold_nothing(kubelet: Kubelet) -> None:
    kubelet.run(pod(A))
    kubelet.end(UID)
    assert A in (kubelet.folder / CHECKPOINT).read_text()
    assert users_of(host_of(kubelet)) == ""


def test_the_checkpoint_is_used_while_a_restarted_kubelet_lists_no_pods(kubelet: Kubelet) -> None:
    kubelet.run(pod(A))
    kubelet.restart(api_server=False)
    assert users_of(host_of(kubelet)) == f"pod {UID} uses {A}"
    assert users_of(host_of(kubelet), B) == ""


@pytest.mark.parametrize("claim", [Claim("gpu.bcd.dev", "n", A.lower()), Claim("d", "n", "x", (f"bcd.dev/gpu={A}",))])
def test_a_claim_is_found_in_the_list_and_in_its_checkpoint(kubelet: Kubelet, claim: Claim) -> None:
    kubelet.run(pod(claims=(claim,)))
    assert users_of(host_of(kubelet)).startswith("pod team-a/train uses GPU-")
    kubelet.restart(api_server=False)
    assert users_of(host_of(kubelet)) == f"pod {UID} uses {A}"
    assert users_of(host_of(kubelet), B) == ""
    kubelet.end(UID)
    assert users_of(host_of(kubelet)) == ""


def test_a_claim_of_a_deleted_pod_has_expired(kubelet: Kubelet) -> None:
    kubelet.run(pod(claims=(Claim("gpu.bcd.dev", "n", A.lower()),)))
    state = (kubelet.folder / CLAIMS).read_text()
    kubelet.end(UID)
    (kubelet.folder / CLAIMS).write_text(state)
    assert users_of(host_of(kubelet)) == ""


@pytest.mark.parametrize("cgroup", [SYSTEMD, CGROUPFS, NESTED])
def test_a_pod_process_with_an_open_node_holds_the_device(kubelet: Kubelet, cgroup: str) -> None:
    host = host_of(kubelet)
    host.process(41, "python3", cgroup, "/dev/null", "/dev/nvidiactl", "/dev/nvidia1", "/dev/nvidia-uvm")
    assert users_of(host) == f"process 41 (python3) of pod {UID} has a GPU open"
    assert users_of(host, f"{A}/s1") == f"process 41 (python3) of pod {UID} has a GPU open"
    assert users_of(host, B) == ""


def test_processes_outside_pods_and_monitors_hold_nothing(kubelet: Kubelet) -> None:
    host = host_of(kubelet)
    host.process(41, "python3", "/system.slice/docker-1.scope", "/dev/nvidia1")
    host.process(42, "dcgm-exporter", SYSTEMD, "/dev/nvidia0", "/dev/nvidia1")
    host.process(43, "bash", SYSTEMD, "/dev/nvidiactl")
    assert users_of(host) == ""


def test_unified_memory_alone_and_unattributed_nodes_count_for_any_gpu(kubelet: Kubelet) -> None:
    host = host_of(kubelet)
    host.process(41, "mps-client", SYSTEMD, "/dev/nvidia-uvm")
    assert users_of(host) == f"process 41 (mps-client) of pod {UID} has a GPU open"
    kubelet.run(pod(B))
    assert users_of(host) == ""
    lost = host_of(kubelet)
    lost.process(41, "python3", SYSTEMD, "/dev/nvidia7")
    assert users_of(lost) == "process 41 (python3) of pod team-a/train has a GPU open"


def test_an_open_node_of_a_neighbouring_slot_does_not_count(kubelet: Kubelet) -> None:
    kubelet.run(pod(f"{A}_s4"))
    host = host_of(kubelet)
    host.process(41, "python3", SYSTEMD, "/dev/nvidia1", "/dev/nvidia-uvm")
    assert users_of(host, f"{A}/s3") == ""
    assert users_of(host, f"{A}/s4").startswith("pod team-a/train uses GPU-")
    assert users_of(host, A).startswith("pod team-a/train uses GPU-")


# -- what cannot be read counts as held


@pytest.mark.parametrize(
    ("faults", "said"),
    [
        (Faults(hang=True), "did not respond to /v1.PodResourcesLister/List within 0.3 seconds"),
        (Faults(reset=2), "the server reset the call with error code 2"),
        (Faults(greeting=b"nonsense!"), "the response is not HTTP/2"),
        (Faults(cut=1), "the response message is truncated"),
        (Faults(drop=True), "the server closed the connection"),
    ],
)
def test_an_unresponsive_kubelet_keeps_the_device_held(kubelet: Kubelet, faults: Faults, said: str) -> None:
    kubelet.run(pod(B))
    kubelet.misbehave(faults)
    answer = users_of(host_of(kubelet, patience=0.3))
    assert answer.startswith("the pods that use GPUs cannot be determined (")
    assert said in answer


def test_a_stopped_kubelet_keeps_the_device_held(kubelet: Kubelet) -> None:
    kubelet.stop()
    assert "Connection refused" in users_of(host_of(kubelet))
    kubelet.start()
    assert users_of(host_of(kubelet)) == ""


def test_a_kubelet_error_status_keeps_the_device_held(kubelet: Kubelet) -> None:
    kubelet.server.handler = lambda _method, _request: (14, "the connection is draining")
    assert "gRPC status 14 (the connection is draining)" in users_of(host_of(kubelet))


def test_an_invalid_kubelet_response_keeps_the_device_held(kubelet: Kubelet) -> None:
    kubelet.server.handler = lambda _method, _request: b"\x0a\x7f"
    assert "a truncated protocol buffer" in users_of(host_of(kubelet))


@pytest.mark.parametrize("name", [CHECKPOINT, CLAIMS])
@pytest.mark.parametrize("text", ["", "{", '{"Data": 1}'])
def test_a_damaged_checkpoint_keeps_the_device_held(kubelet: Kubelet, name: str, text: str) -> None:
    (kubelet.folder / name).write_text(text)
    assert f"Cannot parse {KUBELET}/{name}" in users_of(host_of(kubelet))


@pytest.mark.parametrize("name", [CHECKPOINT, CLAIMS])
def test_an_absent_checkpoint_lists_no_pods(kubelet: Kubelet, name: str) -> None:
    (kubelet.folder / name).unlink()
    assert users_of(host_of(kubelet)) == ""


@pytest.mark.parametrize("name", [CHECKPOINT, CLAIMS, "pods", "pod-resources/kubelet.sock"])
def test_a_file_that_root_cannot_read_counts_as_held_and_others_get_an_error(kubelet: Kubelet, name: str) -> None:
    host = host_of(kubelet)
    host.unreadable.add(f"{KUBELET}/{name}")
    assert f"{KUBELET}/{name}: Permission denied" in users_of(host)
    host.user = 1000
    with pytest.raises(Unreadable):
        users_of(host)
    with pytest.raises(NotKnownYet):
        users_of(PredictedHost(host))


def test_a_process_with_unreadable_files_keeps_the_device_held(kubelet: Kubelet) -> None:
    host = host_of(kubelet)
    host.process(41, "python3", SYSTEMD, "/dev/nvidia1")
    host.unreadable.add("/proc/41/fd")
    assert "run as root on the host, not in a container" in users_of(host)


def test_known_holders_are_named_even_if_a_source_fails(kubelet: Kubelet) -> None:
    kubelet.run(pod(A))
    kubelet.stop()
    assert users_of(host_of(kubelet)).startswith(f"pod {UID} uses {A}")
    assert "Connection refused" in users_of(host_of(kubelet), B)


def test_without_a_gpu_listing_a_mig_device_matches_any_gpu(kubelet: Kubelet) -> None:
    kubelet.run(pod(MIG))
    assert users_of(host_of(kubelet), B) == f"pod team-a/train uses {MIG}"


@pytest.mark.slow
def test_20000_pods_are_handled(kubelet: Kubelet) -> None:
    many = [Pod(f"uid-{at}", f"p{at}", (Container("main", (f"other-{at}",)),)) for at in range(20_000)]
    kubelet.server.handler = lambda _method, _request: written.listed([*many, pod(f"{A}_s7")])
    found = pod_users(host_of(kubelet), tuple(f"{A}/s{at}" for at in range(48)))
    assert [device for device, by in found.items() if by] == [f"{A}/s7"]


# -- a host without pods


def test_a_host_that_never_had_a_kubelet_has_no_pods() -> None:
    assert users_of(host_of(None)) == ""
    assert unknown_users(host_of(None), ()) == ""


@pytest.mark.parametrize(
    "path",
    ["/usr/lib/systemd/system/kubelet.service", "/etc/systemd/system/kubelet.service", f"{KUBELET}/config.yaml"],
)
def test_an_installed_but_unresponsive_kubelet_holds_every_device(path: str) -> None:
    host = host_of(None)
    host.put(path, "")
    assert f"Cannot call /v1.PodResourcesLister/List on {SOCKET}" in users_of(host)


def test_the_kubelet_binary_counts_as_an_installed_kubelet() -> None:
    host = host_of(None)
    host.programs["kubelet"] = lambda _host, _argv: pytest.fail("it is not asked")
    assert f"Cannot call /v1.PodResourcesLister/List on {SOCKET}" in users_of(host)


@pytest.mark.parametrize(
    "cgroup", ["kubepods.slice", "kubepods", "memory/kubepods", "kubelet.slice/kubelet-kubepods.slice"]
)
def test_a_populated_pod_cgroup_holds_every_device(cgroup: str) -> None:
    host = host_of(None)
    host.put(f"/sys/fs/cgroup/{cgroup}/cgroup.events", "populated 1\nfrozen 0\n")
    assert f"Cannot call /v1.PodResourcesLister/List on {SOCKET}" in users_of(host)
    host.put(f"/sys/fs/cgroup/{cgroup}/cgroup.events", "populated 0\nfrozen 0\n")
    assert users_of(host) == ""
    del host.files[f"/sys/fs/cgroup/{cgroup}/cgroup.events"]
    host.put(f"/sys/fs/cgroup/{cgroup}/cgroup.procs", "")  # version 1
    host.put(f"/sys/fs/cgroup/{cgroup}/besteffort/pod1.slice/4f2c.scope/cgroup.procs", "")
    assert users_of(host) == ""
    host.put(f"/sys/fs/cgroup/{cgroup}/besteffort/pod1.slice/4f2c.scope/cgroup.procs", "77\n")
    assert f"Cannot call /v1.PodResourcesLister/List on {SOCKET}" in users_of(host)


def test_a_kubelet_reset_by_kubeadm_has_no_pods() -> None:
    host = host_of(None)
    host.put("/usr/lib/systemd/system/kubelet.service", "")
    host.put("/usr/lib/systemd/system/kubelet.service.d/10-kubeadm.conf", "")
    host.programs["kubelet"] = lambda _host, _argv: pytest.fail("it is not asked")
    assert users_of(host) == ""
    for sign in (
        "/etc/kubernetes/kubelet.conf",
        "/etc/kubernetes/bootstrap-kubelet.conf",
        SOCKET,
        f"{KUBELET}/pods/x/y",
    ):
        host.put(sign, "")
        assert f"Cannot call /v1.PodResourcesLister/List on {SOCKET}" in users_of(host)
        del host.files[sign]


# -- strangers


def test_unknown_users_are_reported(kubelet: Kubelet) -> None:
    host = host_of(kubelet)
    assert unknown_users(host, ()) == ""
    kubelet.run(pod(A, kind="init"))
    assert unknown_users(host, ()) == f"pod {UID} uses {A}"
    assert unknown_users(host, (A,)) == ""
    kubelet.end(UID)
    assert unknown_users(host, ()) == ""
    kubelet.stop()
    assert "Connection refused" in unknown_users(host, ())


def test_the_stand_in_files_are_json(kubelet: Kubelet) -> None:
    kubelet.run(pod(A, claims=(Claim("d", "p", "x"),)))
    for name in (CHECKPOINT, CLAIMS):
        json.loads((kubelet.folder / name).read_text())

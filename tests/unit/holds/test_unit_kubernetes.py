# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Kubernetes holds from bind to release report, with the real engine and a kubelet on a real socket."""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.claims import read_pending_releases
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.account import read_tenants
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import HOLDS
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout.unit import UNIT as MIG_LAYOUT
from tests.gpu.fake import GpuHost
from tests.kubelet.grpc_server import Faults
from tests.kubelet.kubelet import Kubelet
from tests.kubelet.pods import Container, Pod
from tests.unit.fakes import promises
from tests.unit.fakes.fake_host import FakeHost, Killed
from tests.unit.fakes.hold_host import (
    KUBELET,
    KUBERNETES,
    SOCKET,
    assign,
    converge_holds,
    events,
    files,
    hold_host,
    reasons,
    uuids,
)

STATE = "/var/lib/bcd-hostconfig"
RELEASING, MARKER = f"{STATE}/releasing.json", f"{STATE}/releasing.unreadable"
UID = "1b4e28ba-2fa1-11d2-883f-0016d3cca427"
START = 1_800_000_000  # of a FakeHost's clock
ONE = uuids(hold_host())[0]  # they are the same on every such host


@pytest.fixture
def kubelet(tmp_path: Path) -> Iterator[Kubelet]:
    with Kubelet(tmp_path) as made:
        yield made


def join(host: FakeHost, kubelet: Kubelet) -> None:
    """Show the kubelet's files as they are now, and its socket."""
    for shown in [shown for shown in host.files if shown.startswith(KUBELET + "/")]:
        del host.files[shown]
    for path in kubelet.folder.rglob("*"):
        there = f"{KUBELET}/{path.relative_to(kubelet.folder)}"
        host.put(
            there if path.is_file() or path.is_socket() else f"{there}/.", path.read_text() if path.is_file() else ""
        )
    host.servers[SOCKET] = lambda method, message: Host().unary(str(kubelet.socket), method, message, 0.5)


def holding(kubelet: Kubelet, *pods: Pod) -> tuple[GpuHost, str, str]:
    """A host of two GPUs with these pods, and its GPUs; the first is held for Kubernetes."""
    host = hold_host()
    one, two = uuids(host)
    kubelet.run(*pods)
    join(host, kubelet)
    converge_holds(host, assign("alloc_1", one, binding=KUBERNETES))
    return host, one, two


def pod(*devices: str, kind: str = "app") -> Pod:
    return Pod(UID, "train", (Container("main", devices, kind),))


def pending_releases(host: FakeHost) -> dict[str, Any]:
    text = host.text(RELEASING)
    return {} if text is None else json.loads(text)["releases"]


def conditions(outcome: Outcome) -> list[tuple[str, str]]:
    return [(condition.type, condition.reason) for condition in outcome.conditions]


def release_events(host: GpuHost) -> list[str]:
    return [name for name in events(host) if name.startswith("released-")]


# -- the story


def test_a_release_is_recorded_withdrawn_and_reported_once_the_pod_is_gone(kubelet: Kubelet) -> None:
    host, one, _two = holding(kubelet, pod(ONE))
    waiting = converge_holds(host, generation=2)
    assert pending_releases(host) == {
        "alloc_1": {
            "devices": [{"id": one, "device_class": "gpu"}],
            "generation": 1,
            "since": START,
            "asked": START,
        }
    }
    assert host.files[RELEASING].mode == 0o600
    assert not [path for path in files(host) if path.startswith(("/etc/cdi/bcd-", "/run/bcd/"))]
    assert f"{STATE}/holds/alloc_1.json" not in host.files
    assert waiting.extra_results["held"] == []
    assert waiting.extra_results["releasing"] == ["alloc_1"]
    assert release_events(host) == []
    assert read_pending_releases(host)[0].devices == (one,)
    assert not converge_holds(host, generation=2).changed
    kubelet.end(UID)
    join(host, kubelet)
    done = converge_holds(host, generation=2)
    assert done.changed
    assert done.extra_results["releasing"] == []
    assert pending_releases(host) == {}
    assert release_events(host) == ["released-alloc_1-1"]
    assert not converge_holds(host, generation=2).changed


def specs_of(host: FakeHost, gpu: str) -> list[dict[str, Any]]:
    """The specs in which a runtime finds bcd.dev/gpu=<gpu>. It needs exactly one."""
    specs = (json.loads(file.text) for path, file in host.files.items() if path.startswith("/etc/cdi/"))
    return [it for it in specs if it["kind"] == "bcd.dev/gpu" and gpu in (device["name"] for device in it["devices"])]


@pytest.mark.parametrize("ending", ["reported", "cancelled", "lost"])
def test_a_pods_cdi_device_resolves_until_its_release_ends(kubelet: Kubelet, ending: str) -> None:
    host, one, _two = holding(kubelet, pod(ONE))
    [granted] = specs_of(host, one)
    converge_holds(host)
    if ending == "lost":
        host.put(RELEASING, "{")
    converge_holds(host)
    assert specs_of(host, one) == [granted]
    if ending != "cancelled":
        kubelet.end(UID)
        join(host, kubelet)
    name, binding = ("alloc_1", KUBERNETES) if ending == "cancelled" else ("next", "BINDING_HOLD")
    assert converge_holds(host, assign(name, one, binding=binding)).extra_results["held"] == [name]
    assert [it["annotations"]["bcd.dev/allocation-id"] for it in specs_of(host, one)] == [name]


def test_a_release_without_pods_is_reported_in_the_same_pass(kubelet: Kubelet) -> None:
    host, _one, _two = holding(kubelet)
    converge_holds(host, generation=2)
    assert pending_releases(host) == {}
    assert release_events(host) == ["released-alloc_1-1"]


def test_a_release_is_recorded_before_anything_is_removed(kubelet: Kubelet) -> None:
    host, _one, _two = holding(kubelet, pod(ONE))
    before = len(host.calls)
    converge_holds(host, generation=2)
    calls = host.calls[before:]
    removals = [at for at, call in enumerate(calls) if call.startswith("remove ")]
    assert calls.index(f"write {RELEASING}") < min(removals)


def test_many_releases_are_recorded_in_one_write(kubelet: Kubelet) -> None:
    host = hold_host()
    one = ONE
    kubelet.run(pod(*(f"{one}_s{at}" for at in range(8))))
    join(host, kubelet)
    converge_holds(host, *(assign(f"alloc_{at}", f"{one}/s{at}", binding=KUBERNETES) for at in range(8)))
    before = len(host.calls)
    converge_holds(host, generation=2)
    assert host.calls[before:].count(f"write {RELEASING}") == 1
    assert len(pending_releases(host)) == 8


@pytest.mark.parametrize("kind", ["app", "init", "sidecar"])
def test_devices_stay_claimed_while_the_release_is_pending(kubelet: Kubelet, kind: str) -> None:
    host, one, two = holding(kubelet, pod(ONE, kind=kind))
    outcome = converge_holds(
        host, assign("alloc_2", one), assign("alloc_3", f"{one}/s1"), assign("alloc_4", two), generation=2
    )
    assert reasons(outcome) == {
        "alloc_2": ("overlap", f"{one} is assigned to alloc_1"),
        "alloc_3": ("overlap", f"{one} is assigned to alloc_1"),
    }
    assert outcome.extra_results["held"] == ["alloc_4"]
    kubelet.end(UID)
    join(host, kubelet)
    outcome = converge_holds(host, assign("alloc_2", one), assign("alloc_4", two), generation=3)
    assert outcome.extra_results["held"] == ["alloc_2", "alloc_4"]
    assert release_events(host) == ["released-alloc_1-1"]


def test_a_reassigned_hold_cancels_its_release_without_a_report(kubelet: Kubelet) -> None:
    host, one, _two = holding(kubelet, pod(ONE))
    converge_holds(host, generation=2)
    assert list(pending_releases(host)) == ["alloc_1"]
    outcome = converge_holds(host, assign("alloc_1", one, binding=KUBERNETES), generation=3)
    assert outcome.extra_results["held"] == ["alloc_1"]
    assert outcome.extra_results["releasing"] == []
    assert pending_releases(host) == {}
    assert release_events(host) == []
    assert not converge_holds(host, assign("alloc_1", one, binding=KUBERNETES), generation=3).changed


def test_a_cancelled_release_gives_no_earlier_assignment_the_gpu_of_its_pods(kubelet: Kubelet) -> None:
    host, one, _two = holding(kubelet, pod(ONE))
    converge_holds(host, assign("alloc_2", one), generation=2)
    outcome = converge_holds(host, assign("alloc_2", one), assign("alloc_1", one, binding=KUBERNETES), generation=3)
    assert outcome.extra_results["held"] == ["alloc_1"]
    assert pending_releases(host) == {}
    assert reasons(outcome) == {"alloc_2": ("overlap", f"{one} is assigned to alloc_1")}


@pytest.mark.parametrize("is_slurms", [False, True])
def test_a_release_stays_for_its_pods_if_the_hold_cannot_be_bound_again(kubelet: Kubelet, is_slurms: bool) -> None:
    host, one, two = holding(kubelet, pod(ONE))
    converge_holds(host, assign("alloc_2", two), generation=2)
    if is_slurms:
        host.put(f"{STATE}/slurm-gres.json", json.dumps({"version": 1, "devices": [one]}))
    again = assign("alloc_1", one, *(() if is_slurms else (two,)), binding=KUBERNETES)
    outcome = converge_holds(host, assign("alloc_2", two), again, generation=3)
    assert reasons(outcome)["alloc_1"][0] == "overlap"
    assert list(pending_releases(host)) == ["alloc_1"]
    kubelet.end(UID)
    join(host, kubelet)
    converge_holds(host, assign("alloc_2", two), again, generation=3)
    assert pending_releases(host) == {}


@pytest.mark.parametrize("after", range(1, 7))
def test_a_killed_cancellation_keeps_the_gpu_claimed(kubelet: Kubelet, after: int) -> None:
    host, one, _two = holding(kubelet, pod(ONE))
    converge_holds(host, generation=2)
    again = assign("alloc_1", one, binding=KUBERNETES)
    host.kill_at = len(host.calls) + after
    with pytest.raises(Killed):
        converge_holds(host, again, generation=3)
    assert pending_releases(host) or host.exists(f"{STATE}/holds/alloc_1.json")
    assert converge_holds(host, again, generation=3).extra_results["held"] == ["alloc_1"]
    assert pending_releases(host) == {}
    assert release_events(host) == []


def test_a_hold_reassigned_with_other_devices_is_bound_once_its_pods_are_gone(kubelet: Kubelet) -> None:
    host, _one, two = holding(kubelet, pod(ONE))
    converge_holds(host, generation=2)
    other = assign("alloc_1", two, binding=KUBERNETES)
    outcome = converge_holds(host, other, generation=3)
    assert outcome.extra_results["held"] == []
    assert outcome.extra_results["releasing"] == ["alloc_1"]
    assert reasons(outcome) == {}, "what may pass is no failure"
    assert outcome.pending, "it says what it waits for"
    assert outcome.state == "progressing"
    assert not converge_holds(host, other, generation=3).changed
    kubelet.end(UID)
    join(host, kubelet)
    outcome = converge_holds(host, other, generation=3)
    assert outcome.extra_results["held"] == ["alloc_1"]
    assert outcome.extra_results["releasing"] == []
    assert release_events(host) == ["released-alloc_1-1"]


def test_a_release_is_stuck_after_five_minutes(kubelet: Kubelet) -> None:
    host, one, _two = holding(kubelet, pod(ONE))
    assert conditions(converge_holds(host, generation=2)) == []
    host.unix = START + 300
    assert conditions(converge_holds(host, generation=2)) == []
    host.unix = START + 301
    stuck = converge_holds(host, generation=2)
    assert conditions(stuck) == [("KubernetesReleaseStuck", "PodsHoldDevices")]
    assert "alloc_1" in stuck.conditions[0].message
    assert f"{one} (pod team-a/train uses {one})" in stuck.conditions[0].message
    assert not stuck.changed
    kubelet.end(UID)
    join(host, kubelet)
    assert conditions(converge_holds(host, generation=2)) == []


@pytest.mark.parametrize("fault", ["restart", "stop", "hang", "status", "checkpoint", "claims"])
def test_an_unresponsive_kubelet_keeps_the_claim(kubelet: Kubelet, fault: str) -> None:
    host, _one, _two = holding(kubelet, pod(ONE))
    if fault != "restart":  # whose checkpoint shows the pod that the list lacks
        kubelet.end(UID)
        join(host, kubelet)
    if fault == "restart":
        kubelet.restart(api_server=False)
    elif fault == "stop":
        kubelet.stop()
    elif fault == "hang":
        kubelet.misbehave(Faults(hang=True))
    elif fault == "status":
        kubelet.server.handler = lambda _method, _request: (14, "draining")
    else:
        name = {"checkpoint": "device-plugins/kubelet_internal_checkpoint", "claims": "dra_manager_state"}[fault]
        host.put(f"{KUBELET}/{name}", "{")
    outcome = converge_holds(host, generation=2)
    assert outcome.extra_results["releasing"] == ["alloc_1"]
    assert release_events(host) == []
    if fault == "stop":
        kubelet.start()
        assert converge_holds(host, generation=2).extra_results["releasing"] == []


def test_a_host_without_a_kubelet_reports_at_once() -> None:
    host = hold_host()
    one = ONE
    converge_holds(host, assign("alloc_1", one, binding=KUBERNETES))
    converge_holds(host, generation=2)
    assert pending_releases(host) == {}
    assert release_events(host) == ["released-alloc_1-1"]


# -- a releases file that cannot be read


def test_a_damaged_file_is_kept_and_every_gpu_claimed(kubelet: Kubelet) -> None:
    host = hold_host()
    one, two = uuids(host)
    kubelet.run(pod(one))
    join(host, kubelet)
    host.files[RELEASING] = File("{ \udcff", 0o600)
    outcome = converge_holds(host, assign("alloc_1", two))
    kept = f"{RELEASING}.unreadable-{START}"
    assert host.files[kept] == File("{ \udcff", 0o600)
    assert RELEASING not in host.files
    assert host.files[MARKER].mode == 0o600
    holder = "(pending Kubernetes releases that could not be read)"
    assert reasons(outcome) == {"alloc_1": ("overlap", f"{two} is assigned to {holder}")}
    assert conditions(outcome) == [("KubernetesReleasesUnreadable", "ReleasesFileUnreadable")]
    assert f"pod team-a/train uses {one}" in outcome.conditions[0].message
    assert read_pending_releases(host)[0].error.startswith(MARKER)
    again = converge_holds(host, assign("alloc_1", two))
    assert not again.changed
    assert conditions(again) == [("KubernetesReleasesUnreadable", "ReleasesFileUnreadable")]
    kubelet.end(UID)
    join(host, kubelet)
    outcome = converge_holds(host, assign("alloc_1", two), generation=2)
    assert MARKER not in host.files
    assert host.files[kept] == File("{ \udcff", 0o600)
    assert conditions(outcome) == []
    assert outcome.extra_results["held"] == ["alloc_1"]


def test_pods_of_known_allocations_do_not_keep_the_marker(kubelet: Kubelet) -> None:
    host, one, _two = holding(kubelet, Pod("other", "web", (Container("main", ("eth0",)),)))
    kubelet.run(pod(one))
    join(host, kubelet)
    host.files[RELEASING] = File("", 0o600)
    outcome = converge_holds(host, assign("alloc_1", one, binding=KUBERNETES))
    assert MARKER not in host.files
    assert conditions(outcome) == []
    assert outcome.extra_results["held"] == ["alloc_1"]


def test_an_operator_may_remove_the_marker(kubelet: Kubelet) -> None:
    host = hold_host()
    one, two = uuids(host)
    kubelet.run(pod(one))
    join(host, kubelet)
    host.files[RELEASING] = File("[]", 0o600)
    converge_holds(host)
    assert MARKER in host.files
    del host.files[MARKER]
    outcome = converge_holds(host, assign("alloc_1", two))
    assert conditions(outcome) == []
    assert outcome.extra_results["held"] == ["alloc_1"]


def test_a_completely_unreadable_file_is_moved(kubelet: Kubelet) -> None:
    def move(host: FakeHost, argv: tuple[str, ...]) -> Answer:
        host.unreadable.discard(argv[1])
        host.files[argv[2]] = host.files.pop(argv[1])
        return Answer(0, "")

    host = hold_host()
    kubelet.run(pod(ONE))
    join(host, kubelet)
    host.put(RELEASING, "of which nothing is read")
    host.unreadable.add(RELEASING)
    host.programs["mv"] = move
    outcome = converge_holds(host)
    assert MARKER in host.files
    assert host.text(f"{RELEASING}.unreadable-{START}") == "of which nothing is read"
    assert conditions(outcome) == [("KubernetesReleasesUnreadable", "ReleasesFileUnreadable")]
    assert not converge_holds(host).changed


def test_new_releases_are_recorded_beside_lost_ones(kubelet: Kubelet) -> None:
    host = hold_host()
    one, two = uuids(host)
    kubelet.run(pod(one), Pod("other", "web", (Container("main", (two,)),)))
    join(host, kubelet)
    converge_holds(host, assign("alloc_1", one, binding=KUBERNETES))
    host.put(RELEASING, "{")
    outcome = converge_holds(host, generation=2)
    assert list(pending_releases(host)) == ["alloc_1"]
    assert MARKER in host.files, "the other pod's GPU is of an allocation that nobody knows"
    assert outcome.extra_results["releasing"] == ["alloc_1"]


# -- a pass that dies


def claims_of(host: FakeHost, gpu: str) -> bool:
    """Whether anything claims the GPU, as every other unit sees it."""
    return any(hold.has_any([gpu]) for hold in read_tenants(host, kinds=HOLDS))


def test_an_interrupted_withdrawal_finishes_before_the_report(kubelet: Kubelet) -> None:
    """No pod has a device: the plugins must not advertise what is reported free."""
    host, _one, _two = holding(kubelet)
    host.kill_at = len(host.calls) + 2  # the release is recorded, and no more
    with pytest.raises(Killed):
        converge_holds(host, generation=2)
    host.kill_at = 0
    assert list(pending_releases(host)) == ["alloc_1"]
    assert "/etc/cdi/bcd-alloc_1.json" in host.files
    before = len(host.calls)
    converge_holds(host, generation=2)
    order = ["/run/bcd/allocations/", "/etc/cdi/bcd-", f"{STATE}/holds/", f"{STATE}/events/released-", RELEASING]
    done = host.calls[before:]
    at = [next(at for at, call in enumerate(done) if path in call) for path in order]
    assert at == sorted(at), done


@pytest.mark.parametrize("text", [None, "{"])
def test_a_kill_never_loses_the_claim_and_the_next_pass_recovers(kubelet: Kubelet, text: str | None) -> None:
    def machine() -> GpuHost:
        host = hold_host()
        join(host, kubelet)
        if text is None:
            converge_holds(host, assign("alloc_1", ONE, binding=KUBERNETES))
        else:
            host.files[RELEASING] = File(text, 0o600)
        host.calls.clear()
        return host

    kubelet.run(pod(ONE))
    whole = machine()
    converge_holds(whole, generation=2)
    steps = len(whole.calls)
    assert steps > 2
    for at in range(1, steps + 1):
        host = machine()
        host.kill_at = at
        with pytest.raises(Killed):
            converge_holds(host, generation=2)
        host.kill_at = 0
        assert claims_of(host, ONE), f"killed at {at}: {host.calls}"
        converge_holds(host, generation=2)
        assert files(host) == files(whole), f"killed at {at}"
        assert not converge_holds(host, generation=2).changed


@pytest.mark.slow
def test_a_release_is_reported_once_despite_a_kill(kubelet: Kubelet) -> None:
    def machine() -> GpuHost:
        host = hold_host()
        join(host, kubelet)
        converge_holds(host, assign("alloc_1", ONE, binding=KUBERNETES))
        host.calls.clear()
        return host

    whole = machine()
    converge_holds(whole, generation=2)
    for at in range(1, len(whole.calls) + 1):
        host = machine()
        host.kill_at = at
        with pytest.raises(Killed):
            converge_holds(host, generation=2)
        host.kill_at = 0
        converge_holds(host, generation=2)
        assert release_events(host) == ["released-alloc_1-1"]
        assert files(host) == files(whole), f"killed at {at}"


def test_check_mode_predicts_the_real_pass(kubelet: Kubelet) -> None:
    host, _one, _two = holding(kubelet)
    planned = converge_holds(host, generation=2, check=True)
    real = converge_holds(host, generation=2)
    assert [line.action for line in planned.steps] == [line.action for line in real.steps]


# -- what else touches a GPU


def test_the_layout_of_a_gpu_waits_for_its_pending_release_and_for_lost_ones(kubelet: Kubelet) -> None:
    host, one, two = holding(kubelet, pod(ONE))
    converge_holds(host, generation=2)
    layout = {"gpus": [{"select": {"uuid": gpu}, "layout": "all-1g.10gb"} for gpu in (one, two)]}
    waiting = promises.converge_unit(MIG_LAYOUT, host, layout)
    assert [wait.reason for wait in waiting.pending] == ["Busy"]
    assert f"allocation alloc_1 holds {one}" in waiting.pending[0].message
    assert host.machine.cards[0].mig is False
    assert host.machine.cards[1].mig is True
    host.put(MARKER, "")
    del host.files[RELEASING]
    lost = promises.converge_unit(MIG_LAYOUT, host, layout)
    assert [wait.reason for wait in lost.pending] == ["Busy"]
    assert MARKER in lost.pending[0].message
    kubelet.end(UID)
    join(host, kubelet)
    converge_holds(host, generation=2)
    assert promises.converge_unit(MIG_LAYOUT, host, layout).pending == ()
    assert host.machine.cards[0].mig is True

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reading holds from their files, and probing only the state that a section needs."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotReady
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.assignment import (
    HOLD,
    KUBERNETES,
    Assignment,
    Device,
    Limits,
    Section,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.probe import probe, read_cards, read_held
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.record import HOLD_FILES
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.state import BOUND, Held
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.gpu import Card
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.hold_host import H100, assign, converge_holds, hold_host, part, uuids

A = "GPU-5f1c2a90-0000-4000-8000-000000000001"
RECORD, SPEC, ENV = "/var/lib/bcd-hostconfig/holds/a1.json", "/etc/cdi/bcd-a1.json", "/run/bcd/allocations/a1.env"
HELD = Held("a1", (Device(A),), HOLD, "r1", 7, Limits(cpus="0-3"), ("X=1",), 1_800_000_000, BOUND)
CDI: dict[str, Any] = {
    "cdiVersion": "0.6.0",
    "kind": "bcd.dev/gpu",
    "annotations": {
        "bcd.dev/allocation-id": "a1",
        "bcd.dev/reservation-id": "r1",
        "bcd.dev/generation": "7",
        "bcd.dev/cgroup-parent": "bcd-alloc-a1.slice",
    },
    "devices": [
        {"name": A, "annotations": {"bcd.dev/device-id": A}, "containerEdits": {"env": [f"BCD_DEVICE_ID={A}"]}}
    ],
    "containerEdits": {"env": ["BCD_ALLOCATION_ID=a1", f"NVIDIA_VISIBLE_DEVICES={A}"]},
}
LINES = f"BCD_ALLOCATION_ID=a1\nNVIDIA_VISIBLE_DEVICES={A}\nX=1\n"


def host_with(**files: str | None) -> FakeHost:
    """A host with one hold's files as they should be, apart from those that are given; None: not there."""
    texts = {"record": HOLD_FILES.render(HELD), "spec": json.dumps(CDI), "env": LINES, **files}
    host = FakeHost()
    for path, name, mode in ((RECORD, "record", 0o600), (SPEC, "spec", 0o644), (ENV, "env", 0o640)):
        text = texts[name]
        if text is not None:
            host.files[path] = File(text, mode)
    return host


def test_a_hold_is_read_from_its_record() -> None:
    expected = HELD._replace(record_text=HOLD_FILES.render(HELD), spec_text=json.dumps(CDI), env_text=LINES)
    assert read_held(host_with()) == {"a1": expected}
    assert read_held(host_with(spec="{", env=None)) == {"a1": expected._replace(spec_text="{", env_text=None)}


@pytest.mark.parametrize("record", [None, "{", "[]", HOLD_FILES.render(HELD._replace(allocation="a2"))])
def test_without_a_record_a_hold_is_recovered_from_its_spec_and_env_file(record: str | None) -> None:
    found = read_held(host_with(record=record))["a1"]
    assert found == HELD._replace(
        damaged_text=record,
        limits=Limits(),  # there are some
        since=0,
        spec_text=json.dumps(CDI),
        env_text=LINES,
        damaged_files=() if record is None else (RECORD,),
    )


@pytest.mark.parametrize("record", [None, "{"])
@pytest.mark.parametrize("spec", [None, "{", json.dumps({**CDI, "kind": "nvidia.com/gpu"})])
def test_a_hold_with_two_unusable_files_has_an_error_that_names_both(record: str | None, spec: str | None) -> None:
    found = read_held(host_with(record=record, spec=spec))
    if record is None and spec is None:
        assert found == {}
        return
    assert found["a1"].devices == ()
    assert [path in found["a1"].error for path in (RECORD, SPEC)] == [record is not None, spec is not None]


@pytest.mark.parametrize("name", ["a-1", "a.b", "\u0661", "a" * 81])
def test_an_invalid_allocation_name_is_an_error(name: str) -> None:
    assert (
        "has the invalid allocation id"
        in read_held(FakeHost({f"/etc/cdi/bcd-{name}.json": json.dumps(CDI)}))[name].error
    )


@pytest.mark.parametrize(("mode", "uid"), [(0o644, 0), (0o600, 1000), (0o640, 0)])
def test_a_record_with_the_wrong_owner_or_mode_is_flagged(mode: int, uid: int) -> None:
    host = host_with()
    host.files[RECORD] = File(HOLD_FILES.render(HELD), mode, uid)
    assert read_held(host)["a1"].damaged_files == (RECORD,)


def test_a_link_is_not_a_hold_file() -> None:
    host = host_with(spec=None)
    host.put("/elsewhere", json.dumps(CDI))
    host.links[SPEC] = "/elsewhere"
    found = read_held(host)["a1"]
    assert found.error == ""
    assert found.spec_text is None
    assert found.damaged_files == (SPEC,)
    del host.files[RECORD]
    assert f"{SPEC} is not a regular file." in read_held(host)["a1"].error


def test_temporary_and_unrelated_files_are_not_holds() -> None:
    others = ("/etc/cdi/.bcd-a1.json.bcd-new", "/etc/cdi/nvidia.json", "/etc/cdi/bcd-a1.yaml", "/etc/cdi/bcd-.json")
    assert read_held(FakeHost(dict.fromkeys((*others, "/var/lib/bcd-hostconfig/holds/.a1.json.bcd-new"), "{}"))) == {}


def test_another_account_sees_holds_through_their_specs() -> None:
    host = host_with()
    host.user = 1000
    host.unreadable.update((RECORD, "/var/lib/bcd-hostconfig/releasing.json"))
    now = probe(host, Section(), History())
    assert now.root is False
    assert now.held["a1"].devices == (Device(A),)
    assert now.held["a1"].record_text is None


# -- how much is looked at


def test_a_host_without_assignments_runs_no_program() -> None:
    host = hold_host()
    now = probe(host, Section(), History("boot-1"))
    assert now.boot_id == "boot-1"
    assert now.time == host.unix
    assert now.held == {}
    assert now.cards == ()
    assert host.asked == []


def test_memory_is_read_only_for_a_new_hold_with_limits() -> None:
    host = hold_host()
    gpu = uuids(host)[0]
    plain = Assignment("a1", HOLD, (Device(gpu),))
    limited = plain._replace(limits=Limits(memory_bytes=1 << 30))
    assert probe(host, Section((plain,)), History()).memory is None
    memory = probe(host, Section((limited,)), History()).memory
    assert memory is not None
    assert memory.total == 64 << 30
    converge_holds(host, assign("a1", gpu, limits={"memory_bytes": 1 << 30}))
    assert probe(host, Section((limited,)), History()).memory is None


@pytest.mark.parametrize("wanted", [HOLD, KUBERNETES])
def test_vendor_specs_are_probed_for_a_plain_hold_despite_a_changed_assignment(wanted: str) -> None:
    host = hold_host()
    gpu = uuids(host)[0]
    converge_holds(host, assign("a1", gpu))
    now = probe(host, Section((Assignment("a1", wanted, (Device(gpu),)),)), History())
    assert [vendor.path for vendor in now.vendors] == ["/etc/cdi/nvidia.json"]


# -- GPUs


def test_gpus_are_probed_with_their_mig_devices() -> None:
    host = hold_host(H100, H100)
    first, second = uuids(host)
    part(host, 0, "3g.40gb", "1g.10gb", "1g.10gb")
    card = host.machine.cards[0]
    mig = {(gi.id, ci.id): card.device_uuid(gi, ci, host.machine.branch) for gi, ci in card.devices()}
    assert len(mig) == 3
    assert read_cards(host) == (Card(first, card.pci, mig), Card(second, host.machine.cards[1].pci))


def test_gpus_without_mig_are_not_queried_for_instances() -> None:
    host = hold_host()
    read_cards(host)
    assert len(host.asked) == 1


def test_a_lost_gpu_carries_its_error() -> None:
    host = hold_host()
    host.machine.cards[1].dead = "fields"
    first, second = read_cards(host)
    assert first.error == ""
    assert "GPU is lost" in second.error
    assert second.uuid == uuids(host)[1]


def test_an_unloaded_driver_is_waited_for() -> None:
    host = hold_host()
    text = (
        "NVIDIA-SMI has failed because it couldn't communicate with the NVIDIA driver. "
        "Make sure that the latest NVIDIA driver is installed and running.\n"
    )
    host.programs["nvidia-smi"] = lambda _host, _argv: Answer(9, text)
    with pytest.raises(NotReady):
        read_cards(host)

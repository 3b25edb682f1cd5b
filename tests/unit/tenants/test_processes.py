# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""GPU users: holds, compute processes and processes with open device nodes."""

from __future__ import annotations

import json
from collections.abc import Mapping

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import (
    NotKnownYet,
    Unreadable,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.gpu import Gpu
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.gpu_users import (
    Holder,
    device_holders,
    gpu_nodes,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.account import read_tenants
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import describe, ids_of
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.table import Action, blockers
from tests.gpu.model import Machine
from tests.unit.fakes.fake_host import FakeHost

A, B = (f"GPU-5f1c2a90-0000-4000-8000-00000000000{at}" for at in (1, 2))
GPUS = (Gpu(0, A, "00000000:17:00.0", "NVIDIA A30"), Gpu(1, B, "00000000:65:00.0", "NVIDIA A30"))
MIG = "MIG-0f1b7064-c96d-5f72-b79f-b5d83f478054"
LISTING = f"GPU 0: NVIDIA A30 (UUID: {A})\nGPU 1: NVIDIA A30 (UUID: {B})\n  MIG 1g.6gb      Device  0: (UUID: {MIG})\n"
IDLE, LISTED = Answer(0, ""), Answer(0, LISTING)
DRIVER = "/proc/driver/nvidia"
# The node's number is not the index: the first GPU has the second node.
INFORMATION = "Model: \t\t NVIDIA A30\nGPU UUID: \t {}\nDevice Minor: \t {}\nGPU Excluded:\t No\n"
NODES = {
    f"{DRIVER}/gpus/0000:17:00.0/information": INFORMATION.format(A, 1),
    f"{DRIVER}/gpus/0000:65:00.0/information": INFORMATION.format(B, 0),
    f"{DRIVER}/capabilities/gpu0/mig/gi3/access": "DeviceFileMinor: 30\nDeviceFileMode: 256\nDeviceFileModify: 1\n",
    f"{DRIVER}/capabilities/gpu0/mig/gi3/ci0/access": "DeviceFileMinor: 31\nDeviceFileMode: 256\n",
    f"{DRIVER}/capabilities/mig/config": "DeviceFileMinor: 1\nDeviceFileMode: 256\n",
}


MACHINE = Machine.from_products(["A100-40GB"] * 2)
for _card, _gpu in zip(MACHINE.cards, GPUS):
    _card.uuid, _card.pci = _gpu.uuid, _gpu.pci


def machine(
    processes: Mapping[str, tuple[str, ...]] | None = None,
    apps: Answer = IDLE,
    files: Mapping[str, str] | None = None,
    listing: Answer = LISTED,
    one: Mapping[str, Answer] | None = None,
) -> FakeHost:
    """`processes`: by "<pid> <program>", the files that it has open; `apps`, `one`: the compute processes."""

    def smi(_host: FakeHost, argv: tuple[str, ...]) -> Answer:
        if argv[1] == "-L":
            return listing
        if not argv[1].startswith("--query-compute-apps="):
            return Answer(*MACHINE.smi(argv))
        return (one or {}).get(argv[-1], apps)

    links = {}
    for process, opened in (processes or {}).items():
        pid, _space, program = process.partition(" ")
        links[f"/proc/{pid}/exe"] = program
        links.update({f"/proc/{pid}/fd/{at}": path for at, path in enumerate(opened)})
    return FakeHost({**NODES, "/proc/meminfo": "", **(files or {})}, programs={"nvidia-smi": smi}, links=links)


def busy_reasons(host, gpus):
    tenants = read_tenants(host, Action.REPARTITION)
    return {
        gpu.uuid: tuple(it.description for it in blockers(tenants, Action.REPARTITION, ids_of(gpu))) for gpu in gpus
    }


def all_gpu_users(host):
    action = Action.RESTART_FABRIC_MANAGER
    return tuple(filter(None, describe(blockers(read_tenants(host, action), action)).split("; ")))


def spec(device: str) -> str:
    devices = [{"name": device.replace("/", "_"), "annotations": {"bcd.dev/device-id": device}}]
    return json.dumps({"cdiVersion": "0.6.0", "kind": "bcd.dev/gpu", "devices": devices})


# -- device nodes


def test_open_device_nodes_are_listed_by_process() -> None:
    host = machine(
        {
            "77 /usr/lib/xorg/Xorg": ("/dev/nvidia0", "/dev/nvidiactl", "/dev/nvidia0", "socket:[1234]"),
            "100 /usr/bin/nvidia-persistenced": ("/dev/null", "/dev/nvidia0", "/dev/nvidia1"),
            "9 /usr/bin/python3.12 (deleted)": ("/dev/nvidia-caps/nvidia-cap31", "/dev/nvidia0 (deleted)"),
            "5 /bin/cat": ("/dev/null", "/tmp/dev/nvidia0"),
        }
    )
    assert device_holders(host) == {
        "/dev/nvidia-caps/nvidia-cap31": (Holder(9, "python3.12"),),
        "/dev/nvidia0": (Holder(9, "python3.12"), Holder(77, "Xorg"), Holder(100, "nvidia-persistenced")),
        "/dev/nvidia1": (Holder(100, "nvidia-persistenced"),),
        "/dev/nvidiactl": (Holder(77, "Xorg"),),
    }


def test_an_unreadable_program_is_named_by_its_kernel_name() -> None:
    host = machine({"100 x": ("/dev/nvidia0",)}, files={"/proc/100/comm": "nvidia-persiste\n"})
    del host.links["/proc/100/exe"]
    assert device_holders(host) == {"/dev/nvidia0": (Holder(100, "nvidia-persiste"),)}
    assert busy_reasons(host, GPUS) == {A: (), B: ()}


def test_the_nodes_of_a_gpu_include_its_mig_instances() -> None:
    assert gpu_nodes(machine(), GPUS) == {
        A: ("/dev/nvidia1",),
        B: ("/dev/nvidia0", "/dev/nvidia-caps/nvidia-cap30", "/dev/nvidia-caps/nvidia-cap31"),
    }


# -- busy


def test_an_idle_machine_has_no_users() -> None:
    assert busy_reasons(machine(), GPUS) == {A: (), B: ()}
    assert busy_reasons(machine(), ()) == {}


def test_a_compute_process_makes_its_own_gpu_busy() -> None:
    host = machine({"4242 /usr/bin/python3": ("/dev/nvidia1",)}, apps=Answer(0, f"{A}, 4242, python3 train.py\n"))
    assert busy_reasons(host, GPUS) == {A: ("process 4242 (python3 train.py) is running on " + A,), B: ()}


def test_an_open_node_makes_only_its_own_gpu_busy() -> None:
    host = machine({"77 /usr/lib/xorg/Xorg": ("/dev/nvidia0", "/dev/nvidiactl"), "8 /opt/app": ("/dev/nvidia1",)})
    assert busy_reasons(host, GPUS) == {
        A: ("process 8 (app) has /dev/nvidia1 open",),
        B: ("process 77 (Xorg) has /dev/nvidia0 open",),
    }


def test_a_mig_instance_node_counts_for_its_gpu() -> None:
    host = machine({"8 /opt/app": ("/dev/nvidia-caps/nvidia-cap31",)})
    assert busy_reasons(host, GPUS) == {A: (), B: ("process 8 (app) has /dev/nvidia-caps/nvidia-cap31 open",)}


def test_non_gpu_nodes_and_service_programs_make_no_gpu_busy() -> None:
    everything = ("/dev/nvidia0", "/dev/nvidia1", "/dev/nvidiactl")
    host = machine(
        {
            "1 /usr/bin/nvidia-persistenced": everything,
            "2 /usr/bin/nv-fabricmanager": everything,
            "3 /usr/bin/nv-hostengine": everything,
            "4 /usr/bin/dcgm-exporter": everything,
            "5 /usr/bin/nvidia-smi": everything,
            "6 /opt/monitor": ("/dev/nvidiactl", "/dev/nvidia-uvm", "/dev/nvidia-caps/nvidia-cap1"),
        }
    )
    assert busy_reasons(host, GPUS) == {A: (), B: ()}


def test_a_gpu_with_an_unknown_node_matches_any_open_node() -> None:
    host = machine({"8 /opt/app": ("/dev/nvidia0",)})
    del host.files[f"{DRIVER}/gpus/0000:65:00.0/information"]
    why = ("process 8 (app) has /dev/nvidia0 open",)
    assert busy_reasons(host, GPUS) == {A: why, B: why}


@pytest.mark.parametrize("device", [B, f"{B}/gi3/ci0", f"{B}/s7", MIG, f"MIG-{B}/3/0"])
def test_a_hold_makes_the_gpu_of_its_device_busy(device: str) -> None:
    host = machine(files={"/etc/cdi/bcd-alloc_1.json": spec(device)})
    (why,) = busy_reasons(host, GPUS)[B]
    assert why == f"allocation alloc_1 holds {device}"
    assert busy_reasons(host, GPUS)[A] == ()


def test_a_pending_release_counts_as_a_hold() -> None:
    record = json.dumps({"version": 1, "releases": {"alloc_9": {"devices": [A]}}})
    host = machine(files={"/var/lib/bcd-hostconfig/releasing.json": record})
    assert busy_reasons(host, GPUS) == {A: (f"allocation alloc_9 holds {A}",), B: ()}


@pytest.mark.parametrize("listing", [Answer(0, LISTING.replace(MIG, f"{MIG}0")), Answer(255, "Unknown Error\n")])
def test_an_unlisted_mig_device_counts_for_every_gpu(listing: Answer) -> None:
    host = machine(files={"/etc/cdi/bcd-alloc_1.json": spec(MIG)}, listing=listing)
    why = (f"allocation alloc_1 holds {MIG}",)
    assert busy_reasons(host, GPUS) == {A: why, B: why}
    host = machine(apps=Answer(0, f"{MIG}, 4242, python3\n"), listing=listing)
    why = (f"process 4242 (python3) is running on {MIG}",)
    assert busy_reasons(host, GPUS) == {A: why, B: why}


def test_a_process_on_a_mig_device_counts_for_its_gpu() -> None:
    host = machine(apps=Answer(0, f"{MIG}, 4242, python3\n"))
    assert busy_reasons(host, GPUS) == {A: (), B: (f"process 4242 (python3) is running on {MIG}",)}


def test_an_unreadable_hold_makes_every_gpu_busy() -> None:
    found = busy_reasons(machine(files={"/etc/cdi/bcd-alloc_1.json": "{"}), GPUS)
    assert found[A] == found[B]
    assert found[A][0].startswith("/etc/cdi/bcd-alloc_1.json is not valid JSON")


def test_a_dead_gpu_is_busy_and_hides_no_others_processes() -> None:
    lost = Answer(255, "Unable to determine the device handle for GPU1: 0000:65:00.0: Unknown Error\n")
    host = machine(apps=lost, one={A: Answer(0, f"{A}, 4242, python3\n"), B: lost})
    found = busy_reasons(host, GPUS)
    assert found[A] == (f"process 4242 (python3) is running on {A}",)
    (why,) = found[B]
    assert "Unable to determine the device handle for GPU1" in why


def test_no_gpu_counts_as_idle_if_the_query_fails() -> None:
    found = busy_reasons(machine(apps=Answer(9, "NVIDIA-SMI has failed because it couldn't communicate\n")), GPUS)
    assert all(why.startswith("the compute processes cannot be determined") for (why,) in found.values())
    text = "an answer that no one knows\n"
    found = busy_reasons(machine(apps=Answer(0, text)), GPUS)
    assert all("an answer that no one knows" in why for (why,) in found.values())
    assert set(found) == {A, B}


def test_files_of_another_account_need_root() -> None:
    host = machine({"77 /usr/lib/xorg/Xorg": ("/dev/nvidia0",)})
    host.unreadable.add("/proc/77/fd")
    host.user = 1000
    with pytest.raises(Unreadable):
        busy_reasons(host, GPUS)
    with pytest.raises(NotKnownYet, match="read as root"):
        busy_reasons(PredictedHost(host), GPUS)
    host.user = 0
    assert "/proc/77/fd: Permission denied. To find the processes" in busy_reasons(host, GPUS)[A][-1]
    host.unreadable = {"/proc/77/fd/0"}  # root in a container sees that a file is open, and not which
    assert "not in a container" in busy_reasons(host, GPUS)[B][-1]


# -- the whole host


def test_host_users_cover_all_gpus_and_are_listed_once() -> None:
    host = machine(
        {
            "8 /srv/app": ("/dev/nvidia-caps/nvidia-cap31", "/dev/nvidia0"),
            "9 /srv/client": ("/dev/nvidia-uvm", "/dev/nvidiactl"),
            "10 /usr/bin/nvidia-persistenced": ("/dev/nvidia0",),
            "11 /usr/bin/nvtop": ("/dev/nvidiactl",),
            "4242 /usr/bin/python3": ("/dev/nvidia1", "/dev/nvidia-uvm"),
        },
        Answer(0, f"{A}, 4242, python3 train.py\n"),
        {"/etc/cdi/bcd-alloc_1.json": spec(B)},
    )
    assert all_gpu_users(host) == (
        f"allocation alloc_1 holds {B}",
        f"process 4242 (python3 train.py) is running on {A}",
        "processes 8 (app), 9 (client) have a GPU open",
    )
    assert all_gpu_users(machine()) == ()


def test_a_failed_process_listing_counts_as_a_user() -> None:
    why, *_others = all_gpu_users(
        machine(apps=Answer(15, "Unable to determine the device handle for GPU 0: GPU is lost.\n"))
    )
    assert why.startswith("the compute processes cannot be determined (")

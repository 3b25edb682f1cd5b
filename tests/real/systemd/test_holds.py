# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Holds as real podman sees them. The tests depend on each other, in their order. tests/lab covers their limits."""

from __future__ import annotations

import pytest

from tests.real.systemd import podman, shared_gpus
from tests.real.systemd.shared_gpus import COMMON_NODES, MIG_NODES, NUMBERS, PARTITIONED, SHARED, WHOLE

pytestmark = pytest.mark.matrix

MIG, SLOT = f"{PARTITIONED}/gi1/ci0", f"{SHARED}/s3"
# For each held device: its own nodes, and the value of NVIDIA_VISIBLE_DEVICES.
EXPECTED = {
    WHOLE: (["/dev/nvidia0"], WHOLE),
    MIG: (["/dev/nvidia1", *MIG_NODES[1]], shared_gpus.mig_uuid(1)),
    SLOT: (["/dev/nvidia2"], SHARED),
}


def assignment(name, device, device_class="gpu", **more):
    devices = [{"id": device, "device_class": device_class}]
    return {"allocation_id": name, "binding": "BINDING_HOLD", "devices": devices, **more}


OTHERS = [assignment("notebook", MIG, "gpu.mig"), assignment("worker", SLOT, "gpu.slot")]
FIRST, SECOND = [assignment("trainer", WHOLE), *OTHERS], [assignment("next", WHOLE), *OTHERS]


@pytest.fixture(scope="module")
def host():
    with shared_gpus.container() as container:
        shared_gpus.install(container)
        yield container


def run_on(host, device):
    """Start a container on a held device, assert that it gets that device and no other, and return what it sees."""
    seen = podman.inspect(host, f"bcd.dev/gpu={device.replace('/', '_')}")
    nodes, visible = EXPECTED[device]
    assert seen.nodes == {path: NUMBERS[path] for path in (*nodes, *COMMON_NODES)}
    assert seen.environment["NVIDIA_VISIBLE_DEVICES"] == visible
    assert "ro" in seen.mounts[shared_gpus.LIBRARY]
    return seen


def test_each_container_gets_the_device_of_its_hold(host, root):
    result = root.hold(FIRST, 42)
    assert sorted(result["bound"]) == ["notebook", "trainer", "worker"]
    assert result["section"]["state"] == "CONVERGED"
    for device, name in ((WHOLE, "trainer"), (MIG, "notebook"), (SLOT, "worker")):
        seen = run_on(host, device)
        assert seen.environment["BCD_ALLOCATION_ID"] == name
        assert shared_gpus.VIDEO_GID in seen.groups
    assert host.read(shared_gpus.HOOK_LOG).split() == ["update-ldcache"] * 3


def test_a_gpu_moves_to_another_hold_in_one_pass(host, root):
    result = root.hold(SECOND, 43)
    assert result["released"] == ["trainer"]
    assert result["bound"] == ["next"]
    assert run_on(host, WHOLE).environment["BCD_ALLOCATION_ID"] == "next"


def test_holds_survive_a_reboot_that_destroys_the_mig_devices(host, root):
    before = host.read("/run/bcd/allocations/next.env")
    shared_gpus.set_mig_devices(host, present=False)
    host.reboot()
    run_on(host, WHOLE)  # before any pass
    result = root.hold(SECOND, 43, fail_on="failed")
    assert sorted(result["kept"]) == ["next", "notebook", "worker"]
    assert result["released"] == []
    assert result["section"]["state"] == "PROGRESSING"
    assert "notebook" in result["section"]["message"]
    assert host.read("/run/bcd/allocations/next.env") == before


def test_specs_for_an_old_cdi_library_give_the_same_devices(host, root):
    shared_gpus.set_mig_devices(host, present=True)
    assert root.hold(SECOND, 43, max_cdi_version="0.5.0")["section"]["state"] == "CONVERGED"
    for device in EXPECTED:
        run_on(host, device)


def test_a_released_device_cannot_be_requested(host, root):
    assert sorted(root.hold([], 44)["released"]) == ["next", "notebook", "worker"]
    with pytest.raises(RuntimeError, match="unresolvable CDI devices"):
        run_on(host, WHOLE)

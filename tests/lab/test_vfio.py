# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A PCI device moves to the real vfio-pci, is there again after the reboot, and returns to its own driver."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.vfio.files import IDENTITY_FUNCTION, UNBIND_SCRIPT
from tests.lab.labvm.emulator import BELOW_ROOT_PORT, ROOT_PORT
from tests.lab.passthrough import BUS, link
from tests.real.systemd.host_state import unit_property

# Takes a GPU, asks the kernel whether a guest could have its group, and gives it back with and without a dynamic ID.
SHARED_GROUP = """
import fcntl, json, pathlib, struct, sys
from bcd.engine.host import Host
from bcd.engine.reconcile import Goal, converge
from bcd.engine.state_files import StateFiles
from bcd.units.vfio.unit import UNIT

def reconcile(settings):
    outcome = converge(Goal(UNIT, settings), Host(), StateFiles(Host()))
    return [outcome.state, outcome.failure, [wait.message for wait in outcome.pending]]

seen = {"taken": reconcile({"gpus": [{"select": {"pci": sys.argv[1]}}]})}
with open(sys.argv[2]) as group:
    seen["viable"] = struct.unpack("II", fcntl.ioctl(group, 0x3B67, struct.pack("II", 8, 0)))[1] & 1  # GET_STATUS
for file in ("new_id", "remove_id"):
    pathlib.Path("/sys/bus/pci/drivers/vfio-pci", file).write_text("1b36 0005")
    seen[file] = reconcile(None)
print(json.dumps(seen))
"""


def test_the_device_moves_to_vfio_pci(guest, converged, address):
    assert "vfio" in converged.steps
    assert link(guest, address, "driver") == "vfio-pci"
    assert guest.exists(f"/dev/vfio/{link(guest, address, 'iommu_group')}")


def test_the_search_for_a_serial_number_visits_the_capabilities_that_lspci_lists(guest):
    done = guest.run("sh", "-xc", f"{IDENTITY_FUNCTION}identity {ROOT_PORT}")
    listed = re.findall(r"Capabilities: \[(\w{3}) v", guest.run("lspci", "-vvs", ROOT_PORT).stdout)
    visited = re.findall(rf"dword {ROOT_PORT} (\d+)", done.stderr)
    assert [f"{int(offset):x}" for offset in visited] == listed
    assert listed
    assert done.stdout == guest.read(f"{BUS}/{ROOT_PORT}/device")


def test_the_boot_binds_it_before_any_service_loads_a_driver(guest, rebooted, address):
    assert link(guest, address, "driver") == "vfio-pci"
    assert link(guest, "0001:17:00.0", "driver") == "nvidia"
    bound = int(unit_property(guest, "bcd-vfio", "ActiveEnterTimestampMonotonic"))
    for service in ("systemd-modules-load", "systemd-udev-trigger"):
        assert 0 < bound <= int(unit_property(guest, service, "InactiveExitTimestampMonotonic"))


def test_the_boot_script_leaves_another_device_at_the_address_alone(guest, rebooted, address):
    guest.run("sh /etc/bcd-vfio.sh")
    device = f"{BUS}/{address}/device"
    guest.run(f"echo 0x2330 >/srv/lab/device; mount --bind /srv/lab/device {device}")
    done = guest.run(f"sh /etc/bcd-vfio.sh || echo $?; umount {device}")
    assert done.stdout == "1\n"
    assert f"{address} is not the recorded GPU" in done.stderr


@pytest.mark.matrix
def test_the_kernel_refuses_the_unbind_if_a_guest_has_started_since_the_probe(guest, repaired, address):
    node = f"/dev/vfio/{link(guest, address, 'iommu_group')}"
    done = guest.run("sh", "-c", UNBIND_SCRIPT, "unbind", node, address, check=False)
    assert done.returncode != 0
    assert "Device or resource busy" in done.stderr
    assert link(guest, address, "driver") == "vfio-pci"


@pytest.mark.matrix
def test_it_stays_while_a_process_has_it_open(guest, repaired, address):
    pid = unit_property(guest, "vm", "MainPID")
    assert f"process {pid} (sleep) has GPU {address}" in repaired.pending["vfio"]["Busy"]
    assert link(guest, address, "driver") == "vfio-pci"


@pytest.mark.matrix
def test_it_comes_back_once_nothing_has_it_open(guest, removed, address):
    assert link(guest, address, "driver") == "virtio-pci"
    assert guest.read(f"{BUS}/{address}/driver_override") == "(null)\n"
    assert guest.run("find /etc /var/lib/bcd-hostconfig -name '*vfio*'").stdout == ""


@pytest.mark.matrix
def test_a_driverless_device_may_share_the_group_and_a_dynamic_id_is_named(guest, root, removed):
    gpu, other = BELOW_ROOT_PORT
    group = link(guest, gpu, "iommu_group")
    assert link(guest, other, "iommu_group") == group
    assert link(guest, other, "driver") == ""
    guest.run(f"for name in vendor class; do mount --bind /srv/lab/$name {BUS}/{gpu}/$name; done")
    seen = root.script(SHARED_GROUP, gpu, f"/dev/vfio/{group}")
    guest.run(f"umount {BUS}/{gpu}/vendor {BUS}/{gpu}/class; echo {other} >{BUS}/{other}/driver/unbind")
    assert seen["taken"] == ["converged", None, []]
    assert seen["viable"] == 1
    assert "vfio-pci took it again" in seen["new_id"][2][0]
    assert seen["remove_id"] == ["converged", None, []]
    assert link(guest, gpu, "driver") == ""

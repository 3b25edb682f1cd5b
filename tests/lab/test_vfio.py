# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A PCI device moves to the real vfio-pci, is there again after the reboot, and returns to its own driver.

The lab's H100 is not behind the IOMMU, so QEMU's random number generator poses as a second GPU: files mounted over its
vendor and class make it one for bcd. Its IOMMU group, its drivers and the binding are the kernel's own.
"""

from __future__ import annotations

import pytest

from tests.real.container import wait_until
from tests.real.systemd.host_state import unit_property

BUS = "/sys/bus/pci/devices"
DISGUISE = """[Unit]
DefaultDependencies=no
Before=bcd-vfio.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=mount --bind /srv/lab/vendor {device}/vendor
ExecStart=mount --bind /srv/lab/class {device}/class
ExecStop=umount {device}/vendor {device}/class

[Install]
WantedBy=sysinit.target
"""


@pytest.fixture(scope="session")
def address(guest):
    return guest.run(f"grep -lx 0x1005 {BUS}/*/device").stdout.split("/")[-2]


def link(guest, address, name):
    return guest.run(f"readlink {BUS}/{address}/{name}").stdout.strip().rpartition("/")[2]


def vfio(login, **options):
    run = login.play([{"hosts": "all", "gather_facts": False, "tasks": [{"bettercompute.bcd.vfio": options}]}])
    assert run.rc == 0, run.messages
    return run.tasks[-1]["result"]


def test_the_device_moves_to_vfio_pci(guest, bcd, converged, address):
    guest.run(
        "echo 0x10de >/srv/lab/vendor; echo 0x030200 >/srv/lab/class; cat >/etc/systemd/system/disguise.service; "
        "systemctl enable --now disguise",
        stdin=DISGUISE.format(device=f"{BUS}/{address}").encode(),
    )
    assert link(guest, address, "driver") == "virtio-pci"
    result = vfio(bcd, gpus=[{"select": {"pci": address}}])
    assert (result["state"], result["changed"]) == ("converged", True), result
    assert link(guest, address, "driver") == "vfio-pci"
    assert guest.exists(f"/dev/vfio/{link(guest, address, 'iommu_group')}")


def test_the_boot_binds_it_before_any_service_loads_a_driver(guest, rebooted, address):
    assert link(guest, address, "driver") == "vfio-pci"
    assert link(guest, "0001:17:00.0", "driver") == "nvidia"
    bound = int(unit_property(guest, "bcd-vfio", "ActiveEnterTimestampMonotonic"))
    for service in ("systemd-modules-load", "systemd-udev-trigger"):
        assert 0 < bound <= int(unit_property(guest, service, "InactiveExitTimestampMonotonic"))


def test_it_comes_back_only_when_nothing_has_it_open(guest, bcd, rebooted, address):
    node = f"/dev/vfio/{link(guest, address, 'iommu_group')}"
    guest.run("systemd-run", "--unit=vm", "sh", "-c", f"exec sleep infinity 3<>{node}")
    pid = unit_property(guest, "vm", "MainPID")
    wait_until(lambda: node in guest.run(f"ls -l /proc/{pid}/fd").stdout, "the process to open the group")
    assert f"process {pid} (sleep) has GPU {address}" in vfio(bcd, state="absent")["pending"][0]["message"]
    assert link(guest, address, "driver") == "vfio-pci"

    guest.run("systemctl stop vm")
    assert vfio(bcd, state="absent")["removal"] == "done"
    assert link(guest, address, "driver") == "virtio-pci"
    assert guest.read(f"{BUS}/{address}/driver_override") == "(null)\n"
    assert guest.run("find /etc /var/lib/bcd-hostconfig -name '*vfio*'").stdout == ""
    guest.run("systemctl disable --now disguise")

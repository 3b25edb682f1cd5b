# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A second GPU, for the vfio unit.

The lab's H100 is not behind the IOMMU, so QEMU's random number generator poses as one: files mounted over its vendor
and class make it a GPU for bcd. Its IOMMU group, its drivers and the binding are the kernel's own.
"""

from __future__ import annotations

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


def disguise(guest):
    """Make the device a GPU, now and after a boot, and return its address."""
    address = guest.run(f"grep -lx 0x1005 {BUS}/*/device").stdout.split("/")[-2]
    guest.run(
        "echo 0x10de >/srv/lab/vendor; echo 0x030200 >/srv/lab/class; cat >/etc/systemd/system/disguise.service; "
        "systemctl enable --no-reload --now disguise",
        stdin=DISGUISE.format(device=f"{BUS}/{address}").encode(),
    )
    assert link(guest, address, "driver") == "virtio-pci"
    return address


def link(guest, address, name):
    return guest.run(f"readlink {BUS}/{address}/{name}", check=False).stdout.strip().rpartition("/")[2]


def start_vm(guest, address):
    """Start the service vm, which keeps the device's IOMMU group open."""
    node = f"/dev/vfio/{link(guest, address, 'iommu_group')}"
    guest.run("systemd-run", "--unit=vm", "sh", "-c", f"exec sleep infinity 3<>{node}")
    pid = unit_property(guest, "vm", "MainPID")
    wait_until(lambda: node in guest.run(f"ls -l /proc/{pid}/fd").stdout, "the process to open the group")

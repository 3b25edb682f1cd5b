# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A container that shows one H100 on its PCI bus, and whose apt offers drivers for it."""

from __future__ import annotations

import os
import struct
from contextlib import contextmanager
from pathlib import Path

from tests.real import install
from tests.real.container import Container
from tests.real.systemd import apt_repository, nvidia_packages
from tests.real.systemd.nvidia_packages import MODULES, OPEN, PROGRAMS, PROPRIETARY, Contents, Driver

UUID = "GPU-10de2330-0000-4000-8000-000000001700"  # see programs/modprobe
DEBIAN_DRIVER = Driver("550.163.01", PROPRIETARY)
NVIDIA_DRIVERS = (
    *(Driver(version, flavour) for version in ("580.95.05", "580.105.08") for flavour in (OPEN, PROPRIETARY)),
    Driver("590.44.01", OPEN),
)
# nvidia-uvm needs a major of its own that the container's device cgroup allows, so it borrows that of terminals.
DEVICES = "Character devices:\n136 nvidia-uvm\n195 nvidia\n195 nvidiactl\n\nBlock devices:\n"
SETUP = """
for folder in /proc/driver /sys/module /sys/bus; do mount -t tmpfs -o mode=755 tmpfs $folder; done
mkdir -p /sys/bus/pci/devices/0000:17:00.0; cd /sys/bus/pci/devices/0000:17:00.0
echo 0x10de >vendor; echo 0x2330 >device; echo 0x030200 >class
rm /usr/sbin/modprobe /usr/sbin/rmmod; ln -s modprobe /usr/sbin/rmmod
"""


@contextmanager
def gpu_container(repository="nvidia", root=None):
    """Start such a container with NVIDIA's repository, or with "debian" for Debian's own packages."""
    with Container(root=root, **options(repository)) as host:
        plug_in(host)
        yield host


def options(repository="nvidia"):
    """Return the arguments that the Container needs."""
    return {"binds": {"/srv/repository": repositories() / repository}, "covered": {"/proc/devices": DEVICES}}


def plug_in(host):
    host.run(SETUP)
    host.write("/usr/sbin/modprobe", (PROGRAMS / "modprobe").read_text(), mode=0o755)
    host.write("/etc/apt/sources.list", "deb [trusted=yes] file:/srv/repository ./\n")


def repositories():
    def contents(*drivers):
        modules = {driver: {name: _module_file(name, driver) for name in MODULES} for driver in drivers}
        return Contents(os.uname().release, modules, b"#!/bin/sh\nexec sleep infinity\n")

    nvidia = nvidia_packages.nvidia_repository(contents(*NVIDIA_DRIVERS))
    debian = nvidia_packages.debian_repository(contents(DEBIAN_DRIVER), DEBIAN_DRIVER)

    def build(folder):
        apt_repository.publish(nvidia, folder / "nvidia", "NVIDIA")
        apt_repository.publish(debian, folder / "debian", "Debian")

    return install.cached("nvidia-apt", (nvidia, debian, Path(apt_repository.__file__).read_text()), build)


def _module_file(name, driver):
    """Return an ELF object with nothing but a .modinfo section, which is all that depmod and modinfo need."""
    licence = "Dual MIT/GPL" if driver.flavour == OPEN else "NVIDIA"
    info = f"name={name}\0version={driver.version}\0license={licence}\0".encode()
    names = b"\0.shstrtab\0.modinfo\0"
    section = struct.Struct("<IIQQQQIIQQ")
    start = 64 + 3 * section.size
    header = struct.pack("<16sHHIQQQIHHHHHH", b"\x7fELF\2\1\1", 1, 62, 1, 0, 0, 64, 0, 64, 0, 0, section.size, 3, 1)
    sections = (
        bytes(section.size),
        section.pack(names.index(b".shstrtab"), 3, 0, 0, start, len(names), 0, 0, 1, 0),
        section.pack(names.index(b".modinfo"), 1, 2, 0, start + len(names), len(info), 0, 0, 1, 0),
    )
    return b"".join((header, *sections, names, info))

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Read the state of the NVIDIA driver from a container or guest, without asking the collection."""

from __future__ import annotations

import re

from tests.real.systemd.nvidia_packages import KERNEL_PACKAGES, LIBRARIES, OPEN, PROPRIETARY, SONAME, Driver


def loaded_driver(host):
    return parse_driver(host.read("/proc/driver/nvidia/version"))


def parse_driver(text):
    line = text.splitlines()[0]
    return Driver(re.search(r"  ([\d.]+)  ", line)[1], OPEN if "Open Kernel Module" in line else PROPRIETARY)


def installed_packages(host):
    """Return {name: version} of the installed NVIDIA packages."""
    listed = host.run("dpkg-query", "--show", "--showformat=${db:Status-Status} ${Package} ${Version}\n", "*nvidia*")
    rows = (line.split() for line in listed.stdout.splitlines())
    return {row[1]: row[2] for row in rows if row[0] == "installed"}


def assert_installed(host, driver):
    """Assert that the packages from NVIDIA's repository, the module file and the library are all of this driver."""
    installed = installed_packages(host)
    names = ("nvidia-driver-cuda", "nvidia-persistenced", "libnvidia-ml1", KERNEL_PACKAGES[driver.flavour])
    assert {name: installed.get(name) for name in names} == dict.fromkeys(names, f"{driver.version}-1")
    assert installed.keys() & set(KERNEL_PACKAGES.values()) == {KERNEL_PACKAGES[driver.flavour]}
    shown = host.run(f"modinfo -F version nvidia; modinfo -F license nvidia; readlink {LIBRARIES}/{SONAME}").stdout
    licence = "Dual MIT/GPL" if driver.flavour == OPEN else "NVIDIA"
    assert shown.splitlines() == [driver.version, licence, f"libnvidia-ml.so.{driver.version}"]

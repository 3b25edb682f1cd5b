# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find what else decides a PCI function's driver: vfio-pci's `ids` and driverctl."""

from __future__ import annotations

import re
from collections.abc import Iterator

from ...engine.host import Host
from ...nvidia.chips import is_vfio_driver
from ...nvidia.pci import BUS
from ...system.kernel.modprobe import MANAGED_CONF, options_in, other_directives, parse_options

MODULE = "vfio_pci"
ANY_ID = 0xFFFFFFFF
ID_FILES = ("vendor", "device", "subsystem_vendor", "subsystem_device", "class")


def vfio_owners(host: Host, address: str) -> list[str]:
    """Describe each setting outside this unit that gives the function to vfio-pci, and how to remove it."""
    owners = [
        f"{place} matches {address} (remove {entry} from it, {then})"
        for place, then, ids in _configured_ids(host)
        for entry in ids.split(",")
        if _matches(host, address, entry)
    ]
    return [*owners, *driverctl_owners(host, address, to_vfio=True)]


def driverctl_owners(host: Host, address: str, to_vfio: bool) -> list[str]:
    """Describe the function's lasting override by driverctl, if that is to a VFIO driver, or if it is to another."""
    driver = (host.read(f"/etc/driverctl.d/pci-{address}") or "").strip()
    owner = f"driverctl binds {address} to {driver} (run driverctl unset-override {address})"
    return [owner] if driver and is_vfio_driver(driver) == to_vfio else []


def _configured_ids(host: Host) -> Iterator[tuple[str, str, str]]:
    """Yield where each `ids` option is set, what applies a change to it, and its value."""
    for key, value in parse_options(host.read("/proc/cmdline") or ""):
        if key == f"{MODULE}.ids":
            yield "vfio-pci.ids= on the kernel command line", "and reboot", value
    files = [(it.path, it.rest) for it in other_directives(host, frozenset((MODULE,))) if it.command == "options"]
    for path, options in (*files, (MANAGED_CONF, options_in(host.read(MANAGED_CONF) or "", MODULE))):
        for key, value in parse_options(options):
            if key == "ids":
                yield f"vfio-pci's ids= in {path}", "rebuild the initramfs and reboot", value


def _matches(host: Host, address: str, entry: str) -> bool:
    """Match vendor:device[:subvendor[:subdevice[:class[:class_mask]]]] like the kernel."""
    valid = re.match(r"(?i)(?:0x)?[0-9a-f]+(?::(?:0x)?[0-9a-f]+){1,5}", entry)
    if not valid:
        return False
    given = [int(number, 16) for number in valid[0].split(":")]
    *ids, kind, mask = *given, *(ANY_ID, ANY_ID, ANY_ID, ANY_ID, 0, 0)[len(given) :]
    *own_ids, own_kind = (int(host.read(f"{BUS}/{address}/{name}") or "0", 16) for name in ID_FILES)
    return all(wanted in (ANY_ID, own) for wanted, own in zip(ids, own_ids)) and not (kind ^ own_kind) & mask

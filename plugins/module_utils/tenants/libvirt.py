# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the guests that libvirt has defined with PCI devices, whether or not they run."""

from __future__ import annotations

import re
from collections.abc import Sequence

from ..engine.host import Host

DOMAINS = "/etc/libvirt/qemu"
# libvirt has formatted these files itself.
HOSTDEV = re.compile(
    r"<hostdev\b([^>]*)>(?:(?!</hostdev>).)*?<source\b[^>]*>\s*"
    r"<address domain='0x(\w+)' bus='0x(\w+)' slot='0x(\w+)' function='0x(\w)'",
    re.DOTALL,
)


def defined_guests(host: Host, addresses: Sequence[str] | None = None) -> dict[str, bool]:
    """Return the guests with one of the functions (by default, any), and whether libvirt manages its driver."""
    guests: dict[str, bool] = {}
    for file in (name for name in host.names(DOMAINS) if name.endswith(".xml")):
        for attributes, *numbers in HOSTDEV.findall(host.read(f"{DOMAINS}/{file}") or ""):
            if addresses is None or "{}:{}:{}.{}".format(*numbers) in addresses:
                name = file.removesuffix(".xml")
                guests[name] = guests.get(name) or "managed='yes'" in attributes
    return guests

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The order in which to write kernel parameters that reset or limit each other."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from ...system.kernel.parameters import Key, same_value

FORWARD = "net.ipv4.ip_forward"


FORWARD_ALIAS = "net.ipv4.conf.all.forwarding"


IPV4_FORWARDING = re.compile(r"net\.ipv4\.conf\.(?!all\.)[^.]+\.forwarding")


# Writing one of these for `all` overwrites it on every interface.
IPV6_INHERITED = re.compile(
    r"net\.ipv6\.conf\.([^.]+)\.(forwarding|disable_ipv6|addr_gen_mode|ignore_routes_with_linkdown)"
)


# A lower bound, its upper bound, and the lower bound at boot. The kernel rejects a write that makes them cross.
BOUNDS = {
    "net.ipv4.ip_unprivileged_port_start": ("net.ipv4.ip_local_port_range", "1024"),
    "net.ipv4.ipfrag_low_thresh": ("net.ipv4.ipfrag_high_thresh", "3145728"),
    "net.ipv6.ip6frag_low_thresh": ("net.ipv6.ip6frag_high_thresh", "3145728"),
    "net.netfilter.nf_conntrack_frag6_low_thresh": ("net.netfilter.nf_conntrack_frag6_high_thresh", "3145728"),
}


# Writing the ratio, even 0, clears the absolute value.
CLEARS = {"vm.dirty_background_ratio": "vm.dirty_background_bytes", "vm.overcommit_ratio": "vm.overcommit_kbytes"}


def write_order(keys: Iterable[Key], current: Mapping[str, str]) -> list[Key]:
    """Return the keys, moving one forward only where the given order would lose a value.

    `current` has the values before the writes, by name; the kernel's defaults stand in for missing ones.
    """
    given = list(keys)
    # These two are one switch, and only the first write changes it.
    switch = next((key.name for key in given if key.name in (FORWARD, FORWARD_ALIAS)), "")
    ordered: list[Key] = []
    for key in given:
        may_move = key.name in (switch, *BOUNDS, *CLEARS) or key.name.startswith("net.ipv6.conf.all.")
        earlier = ordered if may_move else ()
        positions = (index for index, other in enumerate(earlier) if _must_precede(key, other, current, switch))
        ordered.insert(next(positions, len(ordered)), key)
    return ordered


def _must_precede(key: Key, other: Key, current: Mapping[str, str], switch: str) -> bool:
    if key.name == switch:
        changes = not same_value(key.value, current.get(key.name, "0"))
        return changes and bool(IPV4_FORWARDING.fullmatch(other.name)) and not same_value(other.value, key.value)
    if key.name in BOUNDS:
        upper, at_boot = BOUNDS[key.name]
        return other.name == upper and _first_number(other.value) < _first_number(current.get(key.name, at_boot))
    if key.name in CLEARS:
        return other.name == CLEARS[key.name] and key.value == "0" and other.value != "0"
    first = IPV6_INHERITED.fullmatch(key.name)
    second = IPV6_INHERITED.fullmatch(other.name)
    return bool(
        first and second and first[1] == "all" and first[2] == second[2] and not same_value(other.value, key.value)
    )


def _first_number(value: str) -> int:
    """Return the first number of a value; 0 for text, which the kernel rejects in any order."""
    try:
        return int(value.split(maxsplit=1)[0], 0)
    except (ValueError, IndexError):
        return 0

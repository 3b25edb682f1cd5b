# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the virtual machines that would lose their network once br_netfilter sends bridged traffic to iptables."""

from __future__ import annotations

import re
from contextlib import suppress
from posixpath import basename

from ...engine.host import Host
from ...errors import NotKnownYet

MODULE = "br_netfilter"
INTERFACES = "/sys/class/net"
DROP_POLICY = "-P FORWARD DROP"  # Docker and ufw set it
# A rule in any chain that accepts the traffic of one bridge, or of all.
ACCEPT_RULE = r"-A \S+ (?:-i (?P<bridge>\S+)(?: -o (?P=bridge))?|-m physdev --physdev-is-bridged) -j ACCEPT"


def describe_cut_off_guests(host: Host) -> str:
    """Return a message if the firewall would drop the traffic of a bridge with a running guest, or ""."""
    bridges = _guest_bridges(host)
    if not bridges:
        return ""
    fixes = []
    for program in filter(host.which, ("iptables", "ip6tables")):
        rules = host.ask((program, "-S")).out
        accepted = re.findall(ACCEPT_RULE, rules)
        if DROP_POLICY in rules and "" not in accepted:
            fixes += [f"{program} -I FORWARD -i {name} -o {name} -j ACCEPT" for name in bridges if name not in accepted]
    if not fixes:
        return ""
    return (
        f"{MODULE} would cut off bridged virtual machines, because the firewall's FORWARD policy is DROP. Add these "
        f"rules now and at boot: {'; '.join(fixes)}. If other rules accept that traffic, run modprobe {MODULE} and "
        "sysctl net.bridge.bridge-nf-call-iptables=1 instead."
    )


def _guest_bridges(host: Host) -> list[str]:
    """Return the bridges that have a tap device as a port."""
    bridges = set()
    # In check mode, a file that is absent may appear with a module. That brings no guest.
    with suppress(NotKnownYet):
        for name in host.names(INTERFACES):
            with suppress(NotKnownYet):
                if host.exists(f"{INTERFACES}/{name}/tun_flags"):
                    bridges.add(basename(host.link(f"{INTERFACES}/{name}/brport/bridge") or ""))
    return sorted(bridges - {""})

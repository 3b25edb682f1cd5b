# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The kernel units of a host for sandbox VMs, and ways to disturb them."""

from __future__ import annotations

# This key exists only once br_netfilter is loaded. Kubernetes needs its iptables siblings, so test_swap.py has those.
BRIDGE = "net.bridge.bridge-nf-call-arptables"
PAGES_2M, PAGES_1G = 32, 1  # on each of the two NUMA nodes
POOL = "/sys/devices/system/node/node{}/hugepages/hugepages-{}kB/nr_hugepages"
LOAD_FILE = "/etc/modules-load.d/bcd.conf"
MOUNT_UNIT = "/etc/systemd/system/dev-hugepages1G.mount"
# No device has these addresses. The administrator's line has the last argument too.
ARGUMENTS = ["pci=noaer", "numa_balancing=disable", "pci=disable_acs_redir=0000:e1:00.0;0000:e2:00.0", "nowatchdog"]

FRAGMENT = """
import os
TOP = "/sys/devices/system/memory"
size = int(open(f"{TOP}/block_size_bytes").read(), 16)
done = set()
for number in sorted(int(name[6:]) for name in os.listdir(TOP) if name[6:].isdigit()):
    gibibyte = number * size >> 30
    if gibibyte not in done:
        try:
            with open(f"{TOP}/memory{number}/state", "w") as state:
                state.write("offline")
            done.add(gibibyte)
        except OSError:
            pass  # the kernel uses this block
"""


def vendor(guest):
    return "intel" if "GenuineIntel" in guest.read("/proc/cpuinfo") else "amd"


def section(guest):
    kvm = f"kvm_{vendor(guest)}"
    return {
        "kernel-modules": {"load": [kvm, "vhost_net", "tun", "br_netfilter"], "options": {kvm: "nested=1"}},
        "sysctl": {BRIDGE: 0},
        "hugepages": {"pages1g": PAGES_1G, "pages2m": PAGES_2M, "perNuma": True},
        "cpu": {"governor": "performance", "isolate": "2-3"},
        "iommu": {},
        "kernel-arguments": {"arguments": ARGUMENTS},
    }


def fragment_memory(guest):
    """Leave no whole GiB free until the next boot, as after a long uptime, by taking one block of each offline."""
    guest.run("python3", "-c", FRAGMENT)


def drift(guest):
    """Change a kernel value, a module, a pool and two files by hand."""
    guest.run(
        f"sysctl --write {BRIDGE}=1; rmmod vhost_net; echo {PAGES_2M - 5} >{POOL.format(1, 2048)}; "
        f"rm {LOAD_FILE}; echo '# a local edit' >>{MOUNT_UNIT}"
    )

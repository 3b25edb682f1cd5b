# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Add RDMA adapters, PCIe switches and daemons to an in-memory host. tests/lab/test_training.py has the real files."""

from __future__ import annotations

import struct

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer

BUS, DEVICES = "/sys/bus/pci/devices", "/sys/class/infiniband"
STATES = {"DOWN": 1, "INIT": 2, "ACTIVE": 4}


def add_port(host, device, pci, state="ACTIVE", rate="400 Gb/sec (4X NDR)", downs=0):
    files = {"state": f"{STATES[state]}: {state}", "rate": rate, "link_layer": "InfiniBand"}
    for name, text in {**files, "counters/link_downed": downs}.items():
        host.put(f"{DEVICES}/{device}/ports/1/{name}", f"{text}\n")
    host.links[f"{DEVICES}/{device}/device"] = f"../../../{pci}"
    host.put(f"{BUS}/{pci}/vendor", "0x15b3\n")
    host.put(f"{BUS}/{pci}/class", "0x020700\n")
    host.programs.setdefault("systemd-detect-virt", lambda _host, _argv: Answer(1, "none\n", ""))


def plug(host, address, *bridges):
    """Put a device below these bridges, the root port first."""
    host.links[f"{BUS}/{address}"] = "/".join(("../../../devices/pci0000:00", *bridges, address))


def set_acs(host, address, control):
    """Give a bridge error reporting and, unless `control` is None, ACS as its second capability."""
    space = bytearray(4096)
    struct.pack_into("<I", space, 0x100, 0x0002_0001 | (0 if control is None else 0x148 << 20))
    struct.pack_into("<IHH", space, 0x148, 0x0001_000D, 0x5F, control or 0)
    host.put(f"{BUS}/{address}/config", space.decode("latin-1"))


def add_daemon(host, pid, program, limit, cgroup, uid=0, namespace_pids=""):
    host.put(f"/proc/{pid}/comm", f"{program}\n")
    host.put(f"/proc/{pid}/status", f"State:\tS (sleeping)\nUid:\t{uid}\t{uid}\nNSpid:\t{pid}{namespace_pids}\n")
    host.put(f"/proc/{pid}/limits", f"Max locked memory         {limit:<20} unlimited            bytes     \n")
    host.put(f"/proc/{pid}/cgroup", f"0::{cgroup}\n")

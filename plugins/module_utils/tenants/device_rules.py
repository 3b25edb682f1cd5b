# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the containers that a daemon-reload would cut off from their GPUs.

After a reload, systemd applies each scope's device rules again. Those lack the devices that NVIDIA's hook adds behind
the runtime's back, as it does for `docker run --gpus`, and with some versions of runc those that had no link in
/dev/char. Such a container can then open no GPU until it is restarted.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from fnmatch import fnmatchcase
from itertools import product

from ..engine.host import Host
from ..formats.text import join_first
from ..nvidia.cdi.probe import device_numbers
from ..nvidia.containers import find_containers
from ..system.processes import program_name, read_cgroup
from ..system.systemd.probe import TRANSIENT_DIR
from .container_names import ContainerNames
from .gpu_containers import workload_program
from .survey import CAPABILITY_NODES

MAJOR = 195
CONTROL_MINOR = 255
MAX_NAMED = 3


def describe_cut_off(host: Host, with_monitors: bool = True) -> str:
    """Say which containers a reload would cut off, or return "". Raises Unreadable if only root could tell."""
    containers = cut_off_containers(host, with_monitors)
    if not containers:
        return ""
    noun = "containers" if len(containers) > 1 else "container"
    return f"a reload of systemd would take the GPUs from {noun} {join_first(containers, MAX_NAMED)}"


def cut_off_containers(host: Host, with_monitors: bool = True) -> tuple[str, ...]:
    """Name the containers that a reload would cut off. Raises Unreadable if only root could tell."""
    names = ContainerNames(host)
    return tuple(names.of_process(pid, program_name(host, pid)) for pid in cut_off_scopes(host, with_monitors).values())


def cut_off_scopes(host: Host, with_monitors: bool = True) -> dict[str, str]:
    """Return the scopes with a GPU's node that their rules do not allow, each with its first process."""
    names = (name for name in host.names(TRANSIENT_DIR) if name.endswith(".scope"))
    rules = {name: allowed for name in names if (allowed := _allowed_devices(host, name)) is not None}
    if not rules:
        return {}
    used = _nodes_in_scopes(host, set(rules), with_monitors)
    if not used:
        return {}
    majors = device_numbers(host).majors
    return {scope: pid for (scope, node), pid in sorted(used.items()) if not _is_allowed(node, rules[scope], majors)}


def _nodes_in_scopes(host: Host, scopes: set[str], with_monitors: bool) -> dict[tuple[str, str], str]:
    """Return the first process for each pair of a scope and a device node in it, such as "nvidia0"."""
    pairs: dict[tuple[str, str], str] = {}
    for container in find_containers(host):
        if not (with_monitors or workload_program(host, container)):
            continue
        nodes = [node.removeprefix("/dev/") for node in container.nodes if not node.startswith(CAPABILITY_NODES)]
        for pid in container.pids:
            cgroups = read_cgroup(host, pid).units
            for pair in product(scopes.intersection(cgroups), nodes):
                pairs.setdefault(pair, pid)
    return pairs


def _allowed_devices(host: Host, scope: str) -> list[str] | None:
    """Return the devices that a scope may read and write, or None if it has no restriction."""
    path = f"{TRANSIENT_DIR}/{scope}"
    files = (path, *(f"{path}.d/{name}" for name in host.names(f"{path}.d") if "Device" in name))
    policy = "auto"
    entries: list[str] = []
    text = "\n".join(host.read(file) or "" for file in files)
    for key, value in re.findall(r"(?m)^Device(Policy|Allow)=(.*)", text):
        if key == "Policy":
            policy = value
        elif value:
            entries.append(value)
        else:
            entries.clear()
    if policy == "auto" and not entries:
        return None
    rules = (entry.partition(" ") for entry in entries)
    return [device for device, _space, access in rules if "rw" in (access or "rw")]


def _is_allowed(node: str, allowed: list[str], majors: Mapping[str, int]) -> bool:
    """A rule names a device by its path or numbers, or all of a driver by their major number or its name.

    The node of a module that is not loaded has nothing to lose.
    """
    numbers = {"nvidiactl": (MAJOR, CONTROL_MINOR), "nvidia-uvm": (majors.get(node), 0)}
    major, minor = numbers.get(node) or (MAJOR, int(node.removeprefix("nvidia")))
    drivers = (f"char-{name}" for name, number in majors.items() if number == major)
    spellings = (f"/dev/{node}", f"/dev/char/{major}:{minor}", f"char-{major}", *drivers)
    return major is None or any(fnmatchcase(spelling, rule) for spelling in spellings for rule in allowed)

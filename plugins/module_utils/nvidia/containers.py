# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the containers that have NVIDIA's device nodes or libraries, whichever runtime started them.

NVIDIA's hook and rootless runtimes mount each node, and the others create it. The hook and CDI mount the libraries.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from ..engine.host import Host
from ..errors import Unreadable
from ..formats.mountinfo import parse_mountinfo
from ..system.processes import list_pids

NODE = re.compile(r"/dev/(nvidia(\d+|ctl|-uvm)|nvidia-caps/nvidia-cap\d+)")
LIBRARY = re.compile(r".*/lib(cuda|nvidia-ml)\.so[.\d]*")
PRIVILEGED_NODE = "/dev/kmsg"  # every host has it, and no ordinary container


class Container(NamedTuple):
    """A mount namespace. Its `nodes` were made or mounted for it, and are not merely those of the host's /dev."""

    pids: tuple[str, ...]  # in ascending order
    nodes: tuple[str, ...]
    has_libraries: bool
    sees_all: bool  # it is privileged, or has the host's /dev


def find_containers(host: Host) -> Iterator[Container]:
    """Yield the containers with a node or a library. Raises Unreadable if only root could tell."""
    members: dict[str | None, list[str]] = {}
    for pid in map(str, list_pids(host)):
        members.setdefault(host.link(f"/proc/{pid}/ns/mnt"), []).append(pid)
    others = [pids for namespace, pids in members.items() if namespace and pids[0] != "1"]
    of_host = _mounts(host, "1") if others else {}
    for pids in others:
        pid, mounts = next(((pid, mounts) for pid in pids if (mounts := _mounts(host, pid))), ("", {}))
        is_shared = "/dev" in mounts and mounts["/dev"] == of_host.get("/dev")
        paths = set(mounts)
        if is_shared:
            paths.difference_update(of_host)
        elif pid:
            paths.update(_nodes(host, pid))
        nodes = tuple(sorted(filter(NODE.fullmatch, paths)))
        has_libraries = any(map(LIBRARY.fullmatch, paths))
        if nodes or has_libraries:
            yield Container(tuple(pids), nodes, has_libraries, is_shared or PRIVILEGED_NODE in paths)


def relevant_mounts(mountinfo: str) -> str:
    """Return only what `find_containers` needs of the text, which names a container's volumes too."""
    return "".join(
        f"0 0 {device} / {path}\n"
        for path, device in _parse(mountinfo).items()
        if path in ("/", "/dev", PRIVILEGED_NODE) or NODE.fullmatch(path) or LIBRARY.fullmatch(path)
    )


def _nodes(host: Host, pid: str) -> list[str]:
    folders = ("/dev", "/dev/nvidia-caps")
    try:
        return [f"{folder}/{name}" for folder in folders for name in host.names(f"/proc/{pid}/root{folder}")]
    except Unreadable:  # FUSE keeps even root out of a rootless container, whose mounts tell the same
        return []


def _mounts(host: Host, pid: str) -> dict[str, str]:
    try:
        return _parse(host.read(f"/proc/{pid}/mountinfo") or "")
    except Unreadable:
        if host.link(f"/proc/{pid}/ns/mnt"):
            raise
        return {}  # EINVAL, for a process that is exiting


def _parse(mountinfo: str) -> dict[str, str]:
    """Return the device number of the file system at each mount point."""
    return {point: mount.device for point, mount in parse_mountinfo(mountinfo).items()}

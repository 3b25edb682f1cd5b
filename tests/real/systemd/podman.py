# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Start a container with real podman, and report what it sees of a CDI device."""

from __future__ import annotations

from typing import NamedTuple

SCRIPT = """
env; echo --; id -G; echo --; find /dev -type c -name 'nvidia*' -exec stat -c '%n %t %T' {} +; echo --; cat /proc/mounts
"""


class Seen(NamedTuple):
    environment: dict[str, str]
    groups: set[int]
    nodes: dict[str, tuple[int, int]]
    mounts: dict[str, list[str]]  # the options, by mount point


def inspect(host, device):
    host.run("mkdir -p /srv/rootfs; cp -n /usr/bin/busybox /srv/rootfs/")
    # The test container may not raise its own limits, so podman must not try to.
    options = ("--rm", "--network=none", "--ulimit=host", f"--device={device}", "--rootfs", "/srv/rootfs:O")
    output = host.run("podman", "run", *options, "/busybox", "sh", "-c", SCRIPT).stdout
    environment, groups, nodes, mounts = (part.splitlines() for part in output.split("--\n"))
    return Seen(
        dict(line.split("=", 1) for line in environment),
        set(map(int, groups[0].split())),
        {path: (int(major, 16), int(minor, 16)) for path, major, minor in map(str.split, nodes)},
        {line.split()[1]: line.split()[3].split(",") for line in mounts},
    )

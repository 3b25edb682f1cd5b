# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The cgroups of a test container, which deny it this machine's devices, on cgroup v1 and v2."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from tests.real import container_init, device_filter

ROOT = Path("/sys/fs/cgroup")
# null, zero, full, random, urandom, terminals and tun. Major 195 is NVIDIA's, for the nodes of fake GPUs.
CHARACTER_DEVICES = ("1:3", "1:5", "1:7", "1:8", "1:9", "5:0", "5:2", "136:*", "10:200", "195:*")


def machine_has_v2():
    return (ROOT / "cgroup.controllers").exists()


class Cgroups:
    """`roots` has the group that the container sees as the root of each hierarchy, by the hierarchy's name."""

    def __init__(self, name, v2_inside):
        self.roots = {}
        self._name = name
        self._v2_inside = v2_inside
        self._created = []

    def create(self):
        if machine_has_v2():
            self._create_v2()
        else:
            self._create_v1()

    def for_commands(self):
        """Return the groups that a command joins in a booted container. On v2 only a leaf can have processes."""
        groups = dict(self.roots)
        if self._v2_inside:
            groups["unified"] /= "init.scope"
        return groups.values()

    def remove(self):
        """Remove the groups that have no processes, and return whether all are gone."""
        for group in self._created:
            for folder, _unused, _unused in os.walk(group, topdown=False):
                with suppress(OSError):
                    Path(folder).rmdir()
        self._created = [group for group in self._created if group.exists()]
        return not self._created

    def _create_v1(self):
        """Create a child of our own cgroup in every hierarchy, so that our limits apply to the container too."""
        hierarchies = container_init.hierarchies()
        if "devices" not in hierarchies:
            raise RuntimeError(f"Cannot deny the container this machine's devices: mount {ROOT}/devices.")
        if self._v2_inside and "unified" not in hierarchies:
            raise RuntimeError(f"The container needs cgroup v2: mount cgroup2 at {ROOT}/unified.")
        for hierarchy, own in hierarchies.items():
            group = self.roots[hierarchy] = ROOT / hierarchy / own.lstrip("/") / self._name
            group.mkdir()
            self._created.append(group)
            if hierarchy == "cpuset":
                for name in ("cpuset.cpus", "cpuset.mems"):
                    (group / name).write_text((group.parent / name).read_text())
            if hierarchy == "devices":
                (group / "devices.deny").write_text("a")
                for rule in ("c *:* m", "b *:* m", *(f"c {device} rwm" for device in CHARACTER_DEVICES)):
                    (group / "devices.allow").write_text(rule)

    def _create_v2(self):
        """Create the groups below the root: our own has processes, so it cannot pass controllers on.

        The outer group, which the container cannot see, has the device filter and keeps the controllers enabled.
        """
        outer = ROOT / self._name
        self.roots["unified"] = outer / "container"
        self.roots["unified"].mkdir(parents=True)
        self._created.append(outer)
        device_filter.allow_only(outer, CHARACTER_DEVICES)
        controllers = (ROOT / "cgroup.controllers").read_text().split()
        for group in (ROOT, outer):
            (group / "cgroup.subtree_control").write_text(" ".join(f"+{name}" for name in controllers))

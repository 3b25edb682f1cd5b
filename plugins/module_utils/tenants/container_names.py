# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Name containers in messages as their users know them."""

from __future__ import annotations

import re
from contextlib import suppress
from functools import cached_property

from ..engine.host import Host
from ..errors import BcdError, NotKnownYet
from ..system import docker
from ..system.processes import read_cgroup, read_command, read_status

CONMON_NAME = re.compile(r"[^\0]*conmon\0.*?\0-n\0(\w[\w.-]*)\0")


class ContainerNames:
    """Reads Docker's containers at most once. A name that cannot be read gives way to the short ID."""

    def __init__(self, host: Host) -> None:
        self.host = host

    def of_docker(self, short_id: str) -> str:
        """Return the name of one of the containers of the system's Docker."""
        return self._docker_names.get(short_id, short_id)

    def of_process(self, pid: str, program: str) -> str:
        """Return what follows the word "container", with the owner of a rootless one: "lab (jupyter) of user ana"."""
        cgroup = read_cgroup(self.host, pid)
        name = self._podman_name(pid)
        if not name and cgroup.container:
            name = self.of_docker(cgroup.container)
        text = f"{name or f'of process {pid}'} ({program})"
        if cgroup.user:
            return f"{text} of user {self.account(cgroup.user)}"
        return text

    @cached_property
    def _docker_names(self) -> dict[str, str]:
        with suppress(BcdError, NotKnownYet):
            return {container.id[:12]: container.name for container in docker.read_containers(self.host)}
        return {}

    def _podman_name(self, pid: str) -> str:
        """The parent of a container is conmon, which is told the name. So root need not open a user's files."""
        with suppress(BcdError, NotKnownYet):
            parent = read_status(self.host, pid).get("PPid")
            if parent and (name := CONMON_NAME.match(read_command(self.host, parent[0]))):
                return name[1]
        return ""

    def account(self, uid: str) -> str:
        """Return a local account's name, or else the number: a directory service may hang."""
        with suppress(BcdError, NotKnownYet):
            if account := re.search(rf"(?m)^([^:\n]+):[^:\n]*:{uid}:", self.host.read("/etc/passwd") or ""):
                return account[1]
        return uid

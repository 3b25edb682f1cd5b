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

CONTAINER_ID = re.compile(r"\b([0-9a-f]{12})[0-9a-f]{52}\b")  # in the name of its cgroup
USER_SLICE = re.compile(r"/user-([1-9]\d*)\.slice/")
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
        cgroup = self.host.read(f"/proc/{pid}/cgroup") or ""
        name = self._podman_name(pid)
        if not name and (found := CONTAINER_ID.search(cgroup)):
            name = self.of_docker(found[1])
        text = f"{name or f'of process {pid}'} ({program})"
        if user := USER_SLICE.search(cgroup):
            return f"{text} of user {self.account(user[1])}"
        return text

    @cached_property
    def _docker_names(self) -> dict[str, str]:
        with suppress(BcdError, NotKnownYet):
            return {container.id[:12]: container.name for container in docker.read_containers(self.host)}
        return {}

    def _podman_name(self, pid: str) -> str:
        """The parent of a container is conmon, which is told the name. So root need not open a user's files."""
        with suppress(BcdError, NotKnownYet):
            parent = re.search(r"(?m)^PPid:\s*(\d+)", self.host.read(f"/proc/{pid}/status") or "")
            if parent and (name := CONMON_NAME.match(self.host.read(f"/proc/{parent[1]}/cmdline") or "")):
                return name[1]
        return ""

    def account(self, uid: str) -> str:
        """Return a local account's name, or else the number: a directory service may hang."""
        with suppress(BcdError, NotKnownYet):
            if account := re.search(rf"(?m)^([^:\n]+):[^:\n]*:{uid}:", self.host.read("/etc/passwd") or ""):
                return account[1]
        return uid

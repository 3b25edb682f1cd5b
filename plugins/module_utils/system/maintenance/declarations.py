# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the site has declared its workloads to be, in the inventory or with a container's label."""

from __future__ import annotations

import re
from collections.abc import Sequence
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, NamedTuple

from .paused import JOB, SERVER

if TYPE_CHECKING:
    from ..docker import Container

PROCESS = "process:"  # begins the pattern of a program, which no other pattern matches


class Declarations(NamedTuple):
    """The names and shell patterns of the servers and the jobs. A workload that is both is a job."""

    servers: Sequence[str] = ()
    jobs: Sequence[str] = ()

    def of_service(self, unit: str) -> str:
        """Return SERVER, JOB or ""."""
        return self._of_names(unit, unit.removesuffix(".service"))

    def of_guest(self, name: str) -> str:
        """Return SERVER, JOB or ""."""
        return self._of_names(name)

    def of_program(self, *names: str) -> str:
        """Return SERVER, JOB or "" for a process with this program or script."""
        servers, jobs = ([it.removeprefix(PROCESS) for it in patterns if it.startswith(PROCESS)] for patterns in self)
        return Declarations(servers, jobs)._of_names(*names)

    @property
    def has_programs(self) -> bool:
        return any(pattern.startswith(PROCESS) for pattern in (*self.servers, *self.jobs))

    def singles_out_job(self, unit: str) -> bool:
        """Return whether a service is a job by a pattern that, unlike "*", leaves the system's own services out."""
        return Declarations(jobs=_selective(self.jobs)).of_service(unit) == JOB

    def of_named_servers(self) -> Declarations:
        """Return these declarations without the patterns of servers that, like "*", match the system's own services."""
        return self._replace(servers=_selective(self.servers))

    def of_container(self, container: Container, service: str = "") -> str:
        """Return SERVER, JOB or "", by the container's name, its label and the service that runs it."""
        declared = {self._of_names(container.name), container.workload_label}
        if service:
            declared.add(self.of_service(service))
        if JOB in declared or has_invalid_label(container):
            return JOB
        # `docker compose run` gives a server's labels to another command.
        return SERVER if SERVER in declared and not container.is_one_off else ""

    def _of_names(self, *names: str) -> str:
        for kind, patterns in ((JOB, self.jobs), (SERVER, self.servers)):
            if any(fnmatchcase(name, pattern) for name in names for pattern in patterns):
                return kind
        return ""


def to_pattern(name: str) -> str:
    """Return a pattern that matches the name. The lists take no spaces, which a name may have."""
    return re.sub(r"[^\w.@:-]", "?", name)


def _selective(patterns: Sequence[str]) -> list[str]:
    return [pattern for pattern in patterns if not fnmatchcase("systemd-journald.service", pattern)]


def has_invalid_label(container: Container) -> bool:
    """Return whether the container has bcd's label with an unknown value."""
    return container.workload_label not in (None, SERVER, JOB)

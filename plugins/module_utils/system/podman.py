# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read root's Podman containers."""

from __future__ import annotations

import json
from collections.abc import Sequence

from ..engine.host import Host
from ..errors import StepFailed
from .docker import Container, Installation, to_container

PODMAN = Installation("podman", pid_file="", config="", data_root="")
ALIVE = "/run/libpod/alive"  # from the first command after a boot; a query would create Podman's storage
RUNNING_QUERY = ("podman", "ps", "--quiet", "--no-trunc")
BOOT_SERVICE = "podman-restart.service"  # starts the containers that have the policy always


def running_containers(host: Host) -> list[Container]:
    """Return the containers that run. Raises StepFailed."""
    if not (host.exists(ALIVE) and host.which("podman")):
        return []
    answer = host.ask(RUNNING_QUERY)
    if answer.rc:
        raise StepFailed(f"Cannot list Podman's containers: {answer.err.strip()}")
    return inspect(host, answer.out.split())


def inspect(host: Host, identifiers: Sequence[str]) -> list[Container]:
    """Return those of the containers that exist. Raises StepFailed, without the output, which has their secrets."""
    if not (identifiers and host.which("podman")):
        return []
    answer = host.ask(("podman", "container", "inspect", "--", *identifiers))
    try:
        documents = json.loads(answer.out)
    except ValueError:
        raise StepFailed(f"Cannot inspect Podman's containers: {answer.err.strip()}") from None
    return [to_container(it["Id"], it, it.get("HostConfig") or {}, PODMAN) for it in documents]

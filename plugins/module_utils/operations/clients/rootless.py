# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The rootless containers that bcd may pause: those that the site has given a hold, of a user who lingers.

Any other is its user's own affair. Without lingering, nothing could start it again after a reboot.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress

from ...engine.host import Host
from ...errors import StepFailed
from ...holds.users import hold_of
from ...nvidia.claims import read_holds
from ...system import podman
from ...system.docker import Container
from .model import CONMON, LINGERING, Process


def find_on_holds(host: Host, processes: Sequence[Process]) -> Iterator[Container]:
    """Yield those that run. One whose Podman does not respond stays in the way, like any program of its user."""
    inside = [it for it in processes if it.container and it.has_gpu and it.program != CONMON]
    rootless = [process for process in inside if process.manager not in ("", "0")]
    holds = {hold.allocation for hold in read_holds(host)} if rootless else set()
    owners = {process.container: process.manager for process in rootless if hold_of(host, process.pid) in holds}
    for short_id, uid in owners.items():
        with suppress(StepFailed):
            if host.exists(f"{LINGERING}/{podman.account_name(host, uid)}"):
                found = podman.inspect(host, [short_id], podman.of_user(host, uid))
                yield from (container for container in found if container.id.startswith(short_id))

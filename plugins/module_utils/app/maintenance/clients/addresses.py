# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A container may start with another address, while nginx and HAProxy resolve its name only when they load."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress

from ....engine.cached_host import CachedHost
from ....engine.host import Host
from ....engine.step import run
from ....errors import BcdError
from ....system.docker import Container
from ....system.paused import CONTAINER, Entry
from .containers import members_of, running_containers
from .model import read_processes, read_status

# At SIGHUP, these keep their connections, and their old configuration if the new one is invalid.
MASTER = re.compile(r"nginx: master process|([^\0]*/)?haproxy\0(.*\0)?-W")
WITHOUT_NAMES = frozenset(("bridge", "podman"))  # the default networks


def in_address_order(host: Host, entries: Sequence[Entry]) -> list[Entry]:
    """Docker gives out the lowest free address, so in this order containers usually get theirs back."""
    if not any(entry.kind == CONTAINER for entry in entries):
        return list(entries)
    addresses = {it.id: min(it.addresses.values()) for it in running_containers(host) if it.addresses}
    ordered = sorted((entry for entry in entries if entry.id in addresses), key=lambda entry: addresses[entry.id])
    return [*ordered, *(entry for entry in entries if entry.id not in addresses)]


class Proxies:
    """Reloads the proxies in containers after each start of another container on their networks."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._seen: set[int] = set()

    def refresh(self) -> None:
        """Handle the starts since the last call. After an error, such as a proxy's exit, the next call tries again."""
        host = CachedHost(self._host)
        with suppress(BcdError):
            running = [it for it in running_containers(host) if it.addresses.keys() - WITHOUT_NAMES]
            if started := [container for container in running if container.pid not in self._seen]:
                self._reload(host, running, started)
            self._seen = {container.pid for container in running}

    def _reload(self, host: Host, running: Sequence[Container], started: Sequence[Container]) -> None:
        processes = read_processes(host)
        for container in running:
            networks = container.addresses.keys() - WITHOUT_NAMES
            peers = [it for it in started if not networks.isdisjoint(it.addresses)]
            latest = max((read_status(host, f"/proc/{it.pid}").started for it in peers), default=0)
            members = members_of(container, processes)
            proxies = {it.pid: it for it in members if MASTER.match(host.read(f"/proc/{it.pid}/cmdline") or "")}
            for proxy in proxies.values():
                if proxy.parent not in proxies and proxy.started < latest:
                    self._host.apply(run(("kill", "-HUP", str(proxy.pid)), f"Reload container {container.name}"))

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A container may start with another address, while nginx and HAProxy resolve its name only when they load."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress

from ...engine.cached_host import CachedHost
from ...engine.host import Host
from ...engine.step import run
from ...errors import BcdError
from ...system.docker import Container
from ...system.maintenance.paused import CONTAINER, Address, Client, Entry, Proxy, read_pause
from ...system.processes import read_command, read_stat
from .containers import members_of, running_containers
from .model import Process, read_processes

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


def _addresses(container: Container) -> list[Address]:
    return [Address(container.name, it, ".".join(map(str, container.addresses[it]))) for it in _networks(container)]


def _networks(container: Container) -> set[str]:
    return container.addresses.keys() - WITHOUT_NAMES


def read_addresses(host: Host, clients: Sequence[Client]) -> set[Address]:
    """Return all addresses on the networks of the containers that pause. Raises BcdError."""
    pausing = {short_id for client in clients if client.pauses for short_id in client.containers}
    running = running_containers(host) if pausing else []
    networks = {network for it in running if it.id[:12] in pausing for network in _networks(it)}
    return {address for it in running for address in _addresses(it) if address.network in networks}


def _masters(host: Host, container: Container, processes: Sequence[Process]) -> list[Process]:
    """Return the master processes of the container's proxies, unless it belongs to a scheduler."""
    members = [] if container.scheduler else members_of(container, processes)
    proxies = {it.pid: it for it in members if MASTER.match(read_command(host, it.pid))}
    return [proxy for proxy in proxies.values() if proxy.parent not in proxies]


def find_proxies(host: Host) -> list[Proxy]:
    """Return the containers that a restore may reload. Raises BcdError."""
    running = [container for container in running_containers(host) if _networks(container)]
    if not running:
        return []
    processes = read_processes(host)
    paused_networks = {address.network for address in read_pause(host).addresses}
    proxies = []
    for container in running:
        if _masters(host, container, processes):
            networks = _networks(container)
            peers = [it.id[:12] for it in running if networks & _networks(it)]
            proxies.append(Proxy(container.name, peers, has_paused_peer=bool(networks & paused_networks)))
    return proxies


class Proxies:
    """Reloads the proxies on each network on which a container no longer has its recorded address."""

    def __init__(self, host: Host, recorded: Sequence[Address]) -> None:
        self._host = host
        self.reloaded: set[str] = set()  # the names of their containers
        # A container has several if a boot has started it during the pause.
        self._known: dict[tuple[str, str], set[str]] = {}
        for address in recorded:
            self._known.setdefault((address.container, address.network), set()).add(address.ip)

    def refresh(self) -> None:
        """Handle the changes since the last call. After an error, such as a proxy's exit, the next call tries again."""
        if not self._known:
            return
        host = CachedHost(self._host)
        with suppress(BcdError):
            running = running_containers(host)
            moved = {address: it.pid for it in running for address in _addresses(it) if self._is_new(address)}
            if moved:
                self._reload(host, running, moved)
            self._known.update(((it.container, it.network), {it.ip}) for it in moved)

    def _is_new(self, address: Address) -> bool:
        return any(ip != address.ip for ip in self._known.get((address.container, address.network), ()))

    def _reload(self, host: Host, running: Sequence[Container], moved: Mapping[Address, int]) -> None:
        processes = read_processes(host)
        for container in running:
            pids = [pid for address, pid in moved.items() if address.network in container.addresses]
            latest = max((read_stat(host, pid).started for pid in pids), default=0)
            for proxy in _masters(host, container, processes):
                if proxy.started < latest:
                    self._host.apply(run(("kill", "-HUP", str(proxy.pid)), f"Reload container {container.name}"))
                    self.reloaded.add(container.name)

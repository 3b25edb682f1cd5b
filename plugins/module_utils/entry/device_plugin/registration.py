# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep each resource registered with the kubelet.

A starting kubelet does not wait for plugins. It admits its pods again within moments of creating its socket, and
fails for good each one whose devices are not listed as healthy by then. So registration runs in a thread of its own,
with offers that were read before, and does nothing slow.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple
from zlib import crc32

from ...engine import grpc as grpc_client
from ...engine.host import Host
from ...errors import StepFailed
from ..agent.service import log_line
from . import protocol
from .offer import Offer
from .resources import Resources
from .server import Server

# Seconds.
POLL = 0.1
FAST_POLL = 0.005
RETRY = 1.0
SETTLE = 0.05  # for the kubelet to notice that a stream has ended
REGISTER_TIMEOUT = 10.0
READMISSION = 120.0  # how long after its start a kubelet may still be admitting the pods that it had

OWN_DOMAIN = "bcd.dev/"


class Listing(NamedTuple):
    """The offers for a running kubelet, those for one that has just started, and whether another plugin has GPUs."""

    offers: tuple[Offer, ...] = ()
    at_start: tuple[Offer, ...] = ()
    has_foreign_plugin: bool = False


class Endpoint:
    """One resource, and its registration with the kubelet."""

    def __init__(self, host: Host, resource: str, server: Server) -> None:
        self.resource = resource
        self.server = server
        self.error = ""
        self._host = host
        self._kubelet: object = None  # identifies the socket of the last attempt
        self._is_registered = False
        self._due = 0.0  # the time of the next attempt, or by which the kubelet must be watching

    def register(self, kubelet: object, retry: float) -> None:
        """Register unless this kubelet is watching.

        A lost registration is closed a moment before the next: the kubelet drops a resource's plugin by name when
        a stream ends, even if that is a newer one.
        """
        now = self._host.clock()
        if kubelet != self._kubelet or (not self._is_registered and now >= self._due):
            self._kubelet = kubelet
            self._is_registered = False
            self._due = now + retry
            self._attempt()
        elif self._is_registered:
            is_dropped = (self.server.was_watched or now >= self._due) and not self.server.is_watched
            if is_dropped or not self._host.exists(self.server.path):
                self.close()

    def _attempt(self) -> None:
        request = protocol.register_request(os.path.basename(self.server.path), self.resource)
        try:
            self.server.stop()
            self.server.start()
            grpc_client.unary(protocol.KUBELET_SOCKET, protocol.REGISTER, request, REGISTER_TIMEOUT)
        except StepFailed as error:
            self.error = error.message
            return
        self._kubelet = _socket_identity(protocol.KUBELET_SOCKET)  # a new one may have answered in the old one's place
        self.error = ""
        self._is_registered = True
        self._due = self._host.clock() + REGISTER_TIMEOUT
        log_line(f"Registered {self.resource} with the kubelet.")

    def close(self) -> None:
        """Stop serving, so that a later call of `register` starts anew."""
        self.server.stop()
        self._is_registered = False
        self._due = self._host.clock() + SETTLE


class Registrar:
    """The endpoints of all resources. Another thread replaces `listing`."""

    def __init__(self, host: Host, resources: Resources, new_server: Callable[[str], Server]) -> None:
        self.listing = Listing()
        self.interval = POLL
        self._host = host
        self._resources = resources
        self._new_server = new_server
        kinds = dict(zip(reversed(resources), reversed(resources._fields)))
        self._endpoints = [self._new_endpoint(resource, kind) for resource, kind in kinds.items()]
        self._pool = ThreadPoolExecutor(2 * len(resources))  # a new kubelet gets all resources at once
        self._kubelet = _socket_identity(protocol.KUBELET_SOCKET)
        self._started_at = host.clock() - READMISSION

    def update(self) -> list[str]:
        """Bring the kubelet up to date, set the `interval` until the next call, and return the current problems."""
        listing = self.listing
        kubelet = _socket_identity(protocol.KUBELET_SOCKET)
        is_new = kubelet != self._kubelet
        if is_new:
            self._kubelet = kubelet
            self._started_at = self._host.clock()
        age = self._host.clock() - self._started_at
        offers = listing.at_start if age < READMISSION else listing.offers
        wanted = set(map(self._resource_of, listing.at_start))
        self._serve_only({*self._resources, *wanted})

        def update_endpoint(endpoint: Endpoint) -> bool:
            """Return whether the endpoint has devices and waits for a kubelet."""
            self._publish(endpoint, offers)
            # A registration would displace another plugin that has the same resource name.
            yields = listing.has_foreign_plugin and not endpoint.resource.startswith(OWN_DOMAIN)
            if kubelet is None or yields:
                endpoint.close()
            elif endpoint.resource in wanted or not is_new:
                endpoint.register(kubelet, 0.0 if age < RETRY else RETRY)  # a new socket may not be listening yet
            return endpoint.resource in wanted and not (yields or endpoint.server.is_watched)

        if is_new:
            waiting = list(self._pool.map(update_endpoint, self._endpoints))
        else:
            waiting = list(map(update_endpoint, self._endpoints))
        self.interval = FAST_POLL if any(waiting) else POLL
        return self._problems()

    def _publish(self, endpoint: Endpoint, offers: tuple[Offer, ...]) -> None:
        """Give the endpoint the offers of its resource, and log a change."""
        own = tuple(offer for offer in offers if self._resource_of(offer) == endpoint.resource)
        if endpoint.server.publish(own):
            ids = ", ".join(offer.id for offer in own) or "no devices"
            log_line(f"Offering {endpoint.resource}: {ids}.")

    def _problems(self) -> list[str]:
        if self._kubelet is None:
            return [f"Waiting for the kubelet to create {protocol.KUBELET_SOCKET}."]
        return list(dict.fromkeys(endpoint.error for endpoint in self._endpoints if endpoint.error))

    def _resource_of(self, offer: Offer) -> str:
        return offer.resource or self._resources.of(offer.id)

    def _new_endpoint(self, resource: str, name: str) -> Endpoint:
        return Endpoint(self._host, resource, self._new_server(f"{protocol.DIRECTORY}/bcd-{name}.sock"))

    def _serve_only(self, resources: set[str]) -> None:
        """Add and drop the endpoints of old names, which last as long as their pods."""
        for endpoint in [endpoint for endpoint in self._endpoints if endpoint.resource not in resources]:
            endpoint.close()
            self._endpoints.remove(endpoint)
        for resource in resources - {endpoint.resource for endpoint in self._endpoints}:
            self._endpoints.append(self._new_endpoint(resource, f"{crc32(resource.encode()):08x}"))

    def close(self) -> None:
        for endpoint in self._endpoints:
            endpoint.close()


def _socket_identity(path: str) -> tuple[int, int] | None:
    """Return a value that changes when the socket is created anew, or None if it is missing."""
    try:
        status = os.stat(path)
    except OSError:
        return None
    return status.st_ino, status.st_mtime_ns

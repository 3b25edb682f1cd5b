# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The DRA driver: serve the kubelet, publish the offers, and prepare the claims of pods.

It also runs beside the device plugin after a switch away from DRA, until its slices and its last pod are gone.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from enum import Enum, auto

from ...engine.host import Host
from ...engine.outcome import Condition
from ...engine.step import run
from ...errors import BcdError, Refused, StepFailed
from ...nvidia.pod_resources import atom_of
from ...nvidia.pods import read_checkpoints
from ...system.kubernetes import dra
from ...system.kubernetes import probe as kubernetes
from ...system.kubernetes.changes import eviction_step
from ...system.kubernetes.kubelet import Kubelet, override_hint
from ...system.kubernetes.model import Joined
from . import dra_protocol as protocol
from .dra_slices import Json, describe_devices, publish
from .inventory import Inventory
from .offer import UNAVAILABLE, Offer, grant
from .probe import read_usable_holds
from .server import serve_calls

# Seconds. A kubelet deletes every slice of its node when it starts, perhaps after it has registered the driver.
SLOW_POLL = 30.0
FAST_POLL = 3.0
AFTER_REGISTRATION = 60.0
REGISTRATION_TIMEOUT = 10.0


class Registration(Enum):
    """The kubelet's answer to the driver's registration."""

    PENDING = auto()
    ACCEPTED = auto()
    REFUSED = auto()


class DraDriver:
    """Another thread sets `offers`. `problem` is why they are not published, or ""."""

    def __init__(self, host: Host, inventory: Inventory, uses_dra: bool) -> None:
        self.offers: tuple[Offer, ...] = ()
        self.problem = ""
        self._host = host
        self._inventory = inventory
        self._uses_dra = uses_dra
        self._stops: list[Callable[[], None]] = []
        self._started_at = self._registered_at = self._due = -math.inf
        self._registration = Registration.PENDING
        self._registration_error = ""
        self._published: list[Json] | None = None
        self._stranded: dict[str, bool] = {}  # by pod UID, whether its device is sick

    def is_in_the_way(self) -> bool:
        """Return whether the device plugin must wait, because the slices may still offer its devices."""
        return not self._uses_dra and self._published is None and self._is_needed(self._inventory.kubelet)

    def conditions(self) -> tuple[Condition, ...]:
        return (Condition(UNAVAILABLE, "true", "DraUnavailable", self.problem),) if self.problem else ()

    def _is_needed(self, kubelet: Kubelet | None) -> bool:
        return kubelet is not None and (self._uses_dra or self._host.exists(dra.driver_folder(kubelet)))

    def update(self) -> list[str]:
        """Bring the kubelet and the API server up to date, and return a message for each change. Raises BcdError."""
        kubelet = self._inventory.kubelet
        if not (kubelet and self._is_needed(kubelet)):
            self.close()
            self.problem = "This host has no kubelet." if self._uses_dra else ""
            return []
        try:
            self._serve(kubelet)
            messages = self._publish(kubelet)
        except BcdError as error:
            if self._uses_dra:
                self.problem = error.message
            else:
                self.problem = f"No device is offered until its slices are deleted. {error.message}"
            return []
        if not (self._uses_dra or self._published is None or dra.has_claims(self._host, kubelet)):
            self.close()
            self._host.apply(run(("rmdir", "--", dra.driver_folder(kubelet)), "Remove the DRA driver's folder"))
        return [*messages, *self._evict_stranded(kubelet)]

    def withdraw(self) -> list[str]:
        """Delete the slices, so that no pod is sent to a service that has stopped. Raises BcdError."""
        if self._published:
            publish(self._host, _cluster(self._host, self._inventory.kubelet), [])
        return []

    def close(self) -> None:
        """Stop serving. The kubelet deletes the slices unless a driver is back within 30 seconds."""
        while self._stops:
            self._stops.pop()()

    def _serve(self, kubelet: Kubelet) -> None:
        """The kubelet finds the registration's socket by itself, also after its restart."""
        endpoint = f"{dra.driver_folder(kubelet)}/dra.sock"
        registration = dra.registration_socket(kubelet)
        if self._stops and self._host.exists(endpoint) and self._host.exists(registration):
            return
        self.close()
        if not self._host.exists(registration.rpartition("/")[0]):
            raise StepFailed("Waiting for the kubelet to start.")
        self._host.apply(
            run(("mkdir", "-p", "-m", "0750", "--", dra.driver_folder(kubelet)), "Create the DRA driver's folder")
        )
        self._registration = Registration.PENDING
        self._started_at = self._host.clock()
        calls = {"NodePrepareResources": self.prepare, "NodeUnprepareResources": _unprepare}
        self._stops.append(serve_calls(endpoint, protocol.SERVICE, calls))
        self._stops.append(
            serve_calls(
                registration,
                protocol.REGISTRATION,
                {"GetInfo": lambda _request: protocol.plugin_info(endpoint), "NotifyRegistrationStatus": self._notify},
            )
        )

    def _notify(self, request: bytes) -> bytes:
        self._registration_error = protocol.registration_error(request)
        self._registration = Registration.REFUSED if self._registration_error else Registration.ACCEPTED
        self._registered_at = self._host.clock()
        self._due = -math.inf
        return b""

    def _publish(self, kubelet: Kubelet) -> list[str]:
        now = self._host.clock()
        devices = describe_devices(self.offers, self._inventory.holds.allocations)
        has_timed_out = now - self._started_at >= REGISTRATION_TIMEOUT
        if self._uses_dra and self._registration is Registration.PENDING and not has_timed_out:
            return []
        if now < self._due and (self.problem or devices == self._published):
            return []
        self._due = now + (FAST_POLL if now - self._registered_at < AFTER_REGISTRATION else SLOW_POLL)
        joined = _cluster(self._host, kubelet)
        if self._uses_dra and self._registration is not Registration.ACCEPTED:
            publish(self._host, joined, [])
            is_refused = self._registration is Registration.REFUSED
            answer = (
                f"refused the driver: {self._registration_error}" if is_refused else "has not registered the driver"
            )
            raise StepFailed(f"The kubelet {answer}. Check journalctl -u kubelet. {dra.NEEDS}")
        try:
            has_changed = publish(self._host, joined, devices)
        except BcdError:
            self._due = now + FAST_POLL
            raise
        self._published = devices
        self.problem = ""
        if not has_changed:
            return []
        return [f"Published {len(devices)} devices as {dra.DRIVER}."]

    def prepare(self, request: bytes) -> bytes:
        """Answer NodePrepareResources. After an error the kubelet tries again, and the pod waits."""
        responses = []
        for name in protocol.parse_claims(request):
            try:
                responses.append(protocol.claim_response(name.uid, self._prepare_claim(name)))
            except BcdError as error:
                responses.append(protocol.claim_response(name.uid, error=error.message))
        return b"".join(responses)

    def _prepare_claim(self, name: protocol.ClaimName) -> protocol.Prepared:
        """A pod that has run keeps a device that is no longer offered, as it needs to after a boot."""
        kubelet = self._inventory.kubelet
        claim = dra.read_claim(self._host, _cluster(self._host, kubelet), name.namespace, name.name)
        if claim is None or claim.uid != name.uid:
            raise Refused(f"ResourceClaim {name.namespace}/{name.name} has been deleted.")
        if error := self._inventory.start_error():
            raise Refused(error)
        uses = read_checkpoints(self._host, kubelet)
        given = {use.device: use.cdi for use in uses if use.cdi and use.uid in claim.pods}
        holds = read_usable_holds(self._host)
        offers = {offer.id: offer for offer in self._inventory.recheck(self.offers) if offer.id in holds.allocations}
        prepared = {}
        for allocated in claim.devices:
            atom = atom_of(allocated.device)
            if allocated.device in given and atom not in offers:
                prepared[allocated] = given[allocated.device]
                continue
            # A hold that cannot be read, or is withheld for now, may be offered again.
            is_gone = not self._uses_dra or not (atom in holds.allocations or holds.errors)
            if is_gone or (atom in offers and offers[atom].is_sick):
                self._stranded.update(dict.fromkeys(claim.pods, atom in offers))
            prepared[allocated] = grant([atom], offers.values(), holds).cdi_devices
        return prepared

    def _evict_stranded(self, kubelet: Kubelet) -> list[str]:
        """Evict the pods that would never start: new ones with a withdrawn device, and stopped ones with a sick one."""
        uids, self._stranded = self._stranded, {}
        if not uids:
            return []
        joined = _cluster(self._host, kubelet)
        stopped = (
            pod for pod in kubernetes.pods(self._host, joined) if pod.uid in uids and not (pod.runs or pod.is_terminal)
        )
        pods = [pod for pod in stopped if pod.is_pending or uids[pod.uid]]
        for pod in pods:
            self._host.apply(eviction_step(joined, pod))
        return [f"Evicted pod {pod.name}, which cannot start, because its device was withdrawn." for pod in pods]


def _unprepare(request: bytes) -> bytes:
    """Preparing leaves nothing on the host."""
    return b"".join(protocol.claim_response(name.uid) for name in protocol.parse_claims(request))


def _cluster(host: Host, kubelet: Kubelet | None) -> Joined:
    joined = kubernetes.read_cluster(host, kubelet)
    if joined is None:
        raise StepFailed(
            f"The kubelet's kubeconfig was not found. Join a cluster, or set {override_hint('kubeconfig')}."
        )
    return joined

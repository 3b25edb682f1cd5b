# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Evict the pods that still have released devices, and complete each release once they are gone.

Only an entry of releasing.json counts as a release, and only the kubelet's checkpoints and the pods' claims tell which
pod has a device. They name pods by UID, so a new pod with an old name is never evicted. A file that cannot be read
evicts nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from ...engine.cached_host import CachedHost
from ...engine.host import Host
from ...errors import StepFailed
from ...holds.kubernetes_releases import pod_users, read_releases
from ...holds.probe import read_held
from ...holds.state import Release
from ...nvidia.pod_resources import DeviceUse
from ...nvidia.pods import device_key, read_allocated, read_checkpoints
from ...system.kubernetes import probe as kubernetes
from ...system.kubernetes.changes import eviction_step
from ...system.kubernetes.kubelet import find_kubelet, override_hint
from ...system.kubernetes.model import Joined
from ...system.kubernetes.node import Pod
from ...tenants.pods import is_node_cordoned
from ...trust.config import manages_units

# Seconds from a release to its first eviction. The kubelet updates its Node every 10 seconds, and until then the
# scheduler would send each replacement pod here, to fail on admission.
EVICTION_DELAY = 15
RECHECK = 30.0  # seconds before a pass is repeated for the same free releases


def pods_with(devices: Iterable[str], uses: Iterable[DeviceUse], pods: Iterable[Pod]) -> tuple[Pod, ...]:
    """Return the unfinished pods that were given one of exactly these devices."""
    keys = set(map(device_key, devices))
    uids = {use.uid for use in uses if keys.intersection(map(device_key, use.names))}
    return tuple(pod for pod in pods if pod.uid in uids and not pod.is_terminal)


class Reaper:
    """`run_pass` converges the devices section, which journals AllocationReleased for the free releases."""

    def __init__(self, host: Host, run_pass: Callable[[], None]) -> None:
        self._host = host
        self._run_pass = run_pass
        self._reported: tuple[Release, ...] = ()
        self._reported_at = 0.0

    def reap(self) -> list[str]:
        """Run one round, and return a message for each thing that it did or waits for. Raises BcdError."""
        releases = read_releases(self._host).releases
        if not releases:
            return []
        host = CachedHost(self._host)
        manages_units(host)  # raises Refused for an unusable config.toml, under which no release could complete
        messages = []
        free = []
        for release in releases:
            devices = tuple(device.id for device in release.devices)
            pods = _pods_to_evict(host, devices)
            if not 0 <= host.time() - release.asked < EVICTION_DELAY:  # the clock may have been set back
                messages += [self._evict(pod, release) for pod in pods]
            if pods:
                continue
            users = [text for text in pod_users(host, devices).values() if text]
            if users:
                messages.append(f"The release of {release.allocation} waits for a device: {users[0]}.")
            else:
                free.append(release)
        if free and (tuple(free) != self._reported or host.clock() - self._reported_at >= RECHECK):
            self._reported = tuple(free)
            self._reported_at = host.clock()
            self._run_pass()
        return messages

    def _evict(self, pod: Pod, release: Release) -> str:
        if not pod.is_terminating:
            if release not in read_releases(self._host).releases:  # an earlier eviction may have taken a while
                return f"The release of {release.allocation} is no longer pending."
            try:
                self._host.apply(eviction_step(_cluster(self._host), pod))
            except StepFailed as error:
                return f"The release of {release.allocation} waits, and the eviction will be retried. {error.message}"
        return f"Evicted pod {pod.name}, which has a device of the released allocation {release.allocation}."


def _pods_to_evict(host: Host, devices: Iterable[str]) -> tuple[Pod, ...]:
    """A device that is still in a hold is spared: its release is not complete on disk, and may yet be cancelled.

    So is a pod whose replacement would join its claim and start here at once, unless the Node is cordoned.
    """
    held = {device.id for hold in read_held(host).values() for device in hold.devices}
    uses = (*read_checkpoints(host), *read_allocated(host, find_kubelet(host)))
    if not uses:
        return ()
    released = [device for device in devices if device not in held]
    pods = kubernetes.pods(host, _cluster(host))
    returning = pods_with(released, (use for use in uses if use.inherited_claim), pods)
    spared = () if not returning or is_node_cordoned(host) else returning
    return tuple(pod for pod in pods_with(released, uses, pods) if pod not in spared)


def _cluster(host: Host) -> Joined:
    joined = kubernetes.read_cluster(host, find_kubelet(host))
    if joined is None:
        raise StepFailed(
            f"Cannot evict pods, because the kubelet's kubeconfig was not found. Set {override_hint('kubeconfig')}, "
            "or delete the pods with released devices."
        )
    return joined

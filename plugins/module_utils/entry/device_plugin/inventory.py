# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read what the plugin offers. It is called every second, so slow sources are read after a change or a while."""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import suppress

from ...converge.reset_record import RECORD as RESET_RECORD
from ...engine.host import Host
from ...engine.outcome import Condition
from ...errors import BcdError, StepFailed
from ...health.record import RECORD as HEALTH_RECORD
from ...nvidia.cdi.probe import vendor_texts
from ...nvidia.driver import library_version, loaded_driver
from ...nvidia.pods import CHECKPOINT
from ...system.kubernetes.dra import DRIVER
from ...system.kubernetes.kubelet import Kubelet, find_kubelet
from . import exposure
from .offer import Gpus, Holds, Offer, Pods, keep_given, offers_of, renamed_offers, unavailable_conditions, withhold
from .probe import read_gpus, read_pods, read_usable_holds
from .registration import Listing
from .resources import Resources
from .runtime import read_cdi_problem, read_deprived

# Seconds.
SLOW_POLL = 30.0
WAITING_POLL = 3.0  # for a kubelet to start, or for a pod to leave a withheld device
RESET_POLL = 600.0  # during a GPU reset, whose state file stays if the reset never finishes
RUNTIME_GRACE = 60.0  # for which a restarting runtime's last answer holds

RELOAD = "Converge nvidia-driver, or reboot the node."
SICK_CLAIM = "Kubernetes still gives it to new pods that share its ResourceClaim by name, unless you cordon the Node."


class Inventory:
    """The last results of the slow sources, each with the time at which it was read."""

    def __init__(self, host: Host, resources: Resources, is_dra: bool = False) -> None:
        self.holds = Holds()
        self._host = host
        self._is_dra = is_dra
        self._own_names = resources
        # With DRA, the pods that the device plugin served are like those of a renamed resource.
        self._resources = Resources(DRIVER, DRIVER, DRIVER) if is_dra else resources
        self._devices: object = None
        self._inputs: object = None
        self._offers: tuple[Offer, ...] = ()
        self._gpus_at = 0.0
        self._kubelet: Kubelet | None = None
        self._kubelet_at = -math.inf
        self._pods = Pods()
        self._checkpoint: object = None
        self._pods_at = -math.inf
        self._is_unsettled = False
        self._cdi_problem = ""
        self._runtime_at = -math.inf
        self._deprived: list[str] | None = None  # None until they are read, and again once CDI has been off
        self._deprived_at = -math.inf

    @property
    def kubelet(self) -> Kubelet | None:
        return self._kubelet

    def read(self, is_withdrawn: Callable[[], bool] = bool) -> tuple[Listing, tuple[Condition, ...]]:
        """Return the devices to advertise, which are none while the GPUs are exposed, and the conditions."""
        self.holds = holds = read_usable_holds(self._host)
        self._refresh_gpus(holds)
        self._refresh_pods()
        own = (*self._own_names, *(resource for resource, _atom in self._pods.renamed))
        try:
            self._refresh_kubelet()
            exposed = exposure.read_exposure(self._host, self._kubelet, own)
        except BcdError as error:
            exposed = (exposure.check_failed(error),)
        offers = withhold(self._offers, self._pods, self._ask_runtime() if self._offers else "")
        has_foreign_plugin = any(condition.reason == "ForeignDevicePlugin" for condition in exposed)
        offers_none = bool(exposed) or is_withdrawn()
        advertised = () if offers_none else offers
        listing = Listing(
            (*advertised, *renamed_offers(offers, self._pods, at_start=False)),
            (*keep_given(offers, self._pods, offers_none), *renamed_offers(offers, self._pods, at_start=True)),
            has_foreign_plugin,
        )
        given = {atom for _pod, resource, atom in self._pods.given if resource == DRIVER}
        claimed = []
        if any(offer.is_sick and offer.id in given for offer in offers):
            claimed.append(SICK_CLAIM)
        return listing, (*exposed, *unavailable_conditions(holds, offers, self._read_deprived(), claimed))

    def recheck(self, offers: tuple[Offer, ...]) -> tuple[Offer, ...]:
        """Withhold the devices that other pods have right now. Any thread may call this."""
        return withhold(offers, read_pods(self._host, self._resources))

    def start_error(self) -> str:
        """Return why a container that started right now would not get its devices. Any thread may call this."""
        try:
            kubelet = self._kubelet if self._kubelet and self._kubelet.pid else find_kubelet(self._host)
            return read_cdi_problem(self._host, kubelet) if kubelet else ""
        except BcdError as error:
            return error.message

    def _refresh_gpus(self, holds: Holds) -> None:
        host = self._host
        try:
            loaded = loaded_driver(host)
            library = library_version(host)
            inputs: object = (host.read(HEALTH_RECORD), loaded, library, vendor_texts(host) if holds.devices else ())
            is_resetting = host.exists(RESET_RECORD)  # nvidia-smi opens every GPU, which would fail the reset
        except BcdError:
            loaded = None
            library = None
            inputs = None
            is_resetting = False
        age = host.clock() - self._gpus_at
        is_due = age >= RESET_POLL if is_resetting else age >= SLOW_POLL or inputs != self._inputs
        if is_due or holds.devices != self._devices:
            if loaded and library and loaded.version != library:  # nvidia-smi would fail, and might block the unload
                gpus = Gpus(error=f"Driver {loaded.version} is loaded, but its library is {library}. {RELOAD}")
            else:
                gpus = read_gpus(host, self._is_dra) if holds.devices else Gpus()
            self._offers = offers_of(holds.devices, gpus)
            self._devices = holds.devices
            self._inputs = inputs
            self._gpus_at = host.clock()
            self._pods_at = -math.inf

    def _refresh_kubelet(self) -> None:
        is_running = self._kubelet and self._kubelet.pid and self._host.exists(f"/proc/{self._kubelet.pid}")
        if self._host.clock() - self._kubelet_at >= (SLOW_POLL if is_running else WAITING_POLL):
            self._kubelet = find_kubelet(self._host)
            self._kubelet_at = self._host.clock()

    def _refresh_pods(self) -> None:
        paths = [CHECKPOINT]
        if self._kubelet:
            paths.append(self._kubelet.dra_checkpoint)
        try:
            checkpoint: object = tuple(map(self._host.read, paths))
        except StepFailed:
            checkpoint = ""
        is_changed = checkpoint != self._checkpoint
        is_waiting = any(offer.reason == "DeviceInUse" for offer in withhold(self._offers, self._pods))
        age = self._host.clock() - self._pods_at
        if is_changed or age >= (WAITING_POLL if is_waiting or self._is_unsettled else SLOW_POLL):
            self._pods = read_pods(self._host, self._resources)
            self._pods_at = self._host.clock()
            self._checkpoint = checkpoint
            # A pod counts once it has a directory, a moment after it appears in the checkpoint.
            self._is_unsettled = is_changed

    def _ask_runtime(self) -> str:
        if self._kubelet is None:
            return ""
        try:
            self._cdi_problem = read_cdi_problem(self._host, self._kubelet)
            self._runtime_at = self._host.clock()
        except StepFailed as error:
            if self._host.clock() - self._runtime_at >= RUNTIME_GRACE:
                return error.message
        return self._cdi_problem

    def _read_deprived(self) -> list[str]:
        """Return the containers that run without their claim's devices. Only a runtime with CDI off starts one."""
        pods = {pod for pod, resource, _atom in self._pods.given if resource == DRIVER}
        if self._cdi_problem:
            self._deprived = None
        elif self._kubelet and self._deprived != [] and self._host.clock() - self._deprived_at >= WAITING_POLL:
            self._deprived_at = self._host.clock()
            with suppress(StepFailed):  # a container has just ended, or the runtime does not answer
                self._deprived = read_deprived(self._host, self._kubelet, pods) if pods else []
        return self._deprived or []

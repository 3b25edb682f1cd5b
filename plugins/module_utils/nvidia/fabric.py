# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probe the NVLink fabric: the switches of the host, and each GPU's registration.

Registration is read from the GPUs, because a running Fabric Manager does not prove that they have joined.
"""

from __future__ import annotations

from typing import NamedTuple

from ..engine.host import Host
from ..engine.predicted_host import deferred, is_known
from ..errors import StepFailed
from . import pci
from .chips import WITH_FABRIC, generation_of_product
from .driver import driver_gpus
from .gpu import NOT_SUPPORTED, field_value
from .lxc import is_lxc_guest
from .smi.client import FABRIC, MODES, is_unknown_field_error, query_shared, smi_output
from .smi.errors import quoted

SWITCHES = "/proc/driver/nvidia-nvswitch/devices"
UMAD = "ib_umad"  # Fabric Manager reaches NVLink 5 switches through this module
RACK_PRODUCTS = frozenset(("GB200", "GB300"))


class Board(NamedTuple):
    """The GPU interconnect of a host.

    `switches` are the PCI addresses of NVSwitches, and `managers` those of the InfiniBand devices that manage NVLink
    5 switches. `products` are the GPUs' product names, if the driver is loaded.
    """

    switches: tuple[str, ...] = ()
    managers: tuple[str, ...] = ()
    products: tuple[str, ...] = ()

    @property
    def racks(self) -> tuple[str, ...]:
        """Return the rack-scale products, whose switches are managed externally. Only whole words match."""
        words = (set(name.replace("-", " ").split()) for name in self.products)
        return tuple(sorted(RACK_PRODUCTS & set().union(*words)))

    @property
    def is_switched(self) -> bool:
        """Return whether the host needs its own Fabric Manager."""
        return bool(self.switches or self.managers) and not self.racks


class FabricState(NamedTuple):
    """A GPU's fabric registration. It has joined if the state is "Completed" and the status is "Success".

    Both are None for a GPU without a fabric, or one older than Hopper. An error text such as "[GPU is lost]" is
    kept, and means that the GPU has not joined.
    """

    uuid: str
    state: str | None
    status: str | None

    @property
    def is_unregistered(self) -> bool:
        """Return whether the GPU expects a fabric and has not joined it, which makes CUDA fail."""
        if self.state == "Completed":
            return self.status not in (None, "Success")
        return self.state in ("Not Started", "In Progress")


def read_board(host: Host) -> Board:
    return Board(switches(host), tuple(pci.managers(host)), products(host))


def switches(host: Host) -> tuple[str, ...]:
    """Return the PCI addresses of NVSwitches from the bus, or from the driver if the bus shows none."""
    if is_lxc_guest(host):  # the hypervisor runs Fabric Manager
        return ()
    return tuple(pci.switches(host)) or host.names(SWITCHES)


def products(host: Host) -> tuple[str, ...]:
    """Return the product names of the loaded driver's GPUs."""
    return tuple(sorted({gpu.model for gpu in driver_gpus(host) if gpu.model}))


def has_umad(host: Host) -> bool:
    """Return whether ib_umad is loaded or built in."""
    return host.exists(f"/sys/module/{UMAD}") or host.exists("/sys/class/infiniband_mad")


def relevant_fabric_states(host: Host) -> tuple[FabricState, ...]:
    """Return the GPUs' fabric states. If any has not joined, omit GPUs in MIG mode, which have no links."""
    states = fabric_states(host)
    if all((state, status) in ((None, None), ("Completed", "Success")) for _uuid, state, status in states):
        return states
    modes = {row["uuid"]: field_value(row["mig.mode.current"]) for row in query_shared(host, MODES)}
    return tuple(state for state in states if modes.get(state.uuid) != "Enabled")


def unregistered_gpus(host: Host) -> tuple[FabricState, ...]:
    """Return the GPUs that wait for a fabric or failed to join it. Other checks report lost GPUs."""
    if not any(generation_of_product(product) in WITH_FABRIC for product in products(host)):
        return ()
    states = deferred(relevant_fabric_states, host)
    return tuple(gpu for gpu in states if gpu.is_unregistered) if is_known(states) else ()


def describe_unregistered(gpus: tuple[FabricState, ...]) -> str:
    """Describe the GPUs that have not joined their fabric, in a sentence without its full stop."""
    listed = ", ".join(f"{uuid} ({status or state})" for uuid, state, status in gpus)
    return f"CUDA fails with error 802 on GPUs that have not joined the NVLink fabric: {listed}"


def fabric_states(host: Host) -> tuple[FabricState, ...]:
    """Return every GPU's fabric state. Fall back to `nvidia-smi -q -x` if the driver lacks the query fields."""
    try:
        rows = query_shared(host, FABRIC)
    except StepFailed as error:
        if not is_unknown_field_error(error):
            raise
        return parse_fabric(smi_output(host, "-q", "-x"))
    return tuple(
        FabricState(row["uuid"], _fabric_value(row["fabric.state"]), _fabric_value(row["fabric.status"]))
        for row in rows
    )


def _fabric_value(text: str) -> str | None:
    """Return a field's value without the label that drivers 535 to 555 add: "state  Completed", "status N/A"."""
    value = text.strip().removeprefix("state ").removeprefix("status ").strip()
    return None if value in ("", *NOT_SUPPORTED) else value


def parse_fabric(text: str) -> tuple[FabricState, ...]:
    """Parse `nvidia-smi -q -x`; empty text means no GPU. Raise StepFailed if it is truncated or omits a GPU."""
    if not text.strip():
        return ()
    from xml.etree import ElementTree  # not for a host without a fabric

    try:
        log = ElementTree.fromstring(text)
    except ElementTree.ParseError as error:
        raise StepFailed(f"nvidia-smi -q -x printed invalid XML ({error}): {quoted(text)}.") from None
    gpus = log.findall("gpu")
    if log.findtext("attached_gpus") != str(len(gpus)):
        raise StepFailed(f"nvidia-smi -q -x counts {log.findtext('attached_gpus')} GPUs but lists {len(gpus)}.")
    states = []
    for gpu in gpus:
        uuid = gpu.findtext("uuid")
        if not uuid:
            raise StepFailed(f"nvidia-smi -q -x lists GPU {gpu.get('id')} without a UUID.")
        state, status = (_fabric_value(gpu.findtext(f"fabric/{name}") or "") for name in ("state", "status"))
        states.append(FabricState(uuid, state, status))
    return tuple(states)

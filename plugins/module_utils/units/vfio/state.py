# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The observed state of the vfio unit."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ...engine.observations import File
from ...nvidia.blockers import ResetBlockers
from ...nvidia.chips import is_vfio_driver
from ...nvidia.gpu import Gpu
from ...nvidia.vfio import Taken
from ...system.systemd.model import Systemd, UnitFile


class Function(NamedTuple):
    """A PCI function of a GPU: its driver and driver_override ("" for none), and the VFIO driver that suits it."""

    address: str
    driver: str
    override: str
    target: str

    @property
    def is_on_vfio(self) -> bool:
        """Whether a VFIO driver has the function."""
        return is_vfio_driver(self.driver)


class Users(NamedTuple):
    """What keeps a GPU on its driver, in clauses. `resident` has the users that stay until a reboot."""

    busy: tuple[str, ...] = ()
    resident: tuple[str, ...] = ()
    persistent: bool = False  # persistence mode keeps the GPU open without a process
    is_held: bool = False
    is_drainable: bool = False  # a rollout would end all of `busy`
    containers: tuple[str, ...] = ()  # the running ones whose request for GPUs the move would break
    stopped_containers: tuple[str, ...] = ()  # likewise; they only get a warning


class Card(NamedTuple):
    """A GPU that is selected or must be given back."""

    gpu: Gpu
    group: str  # "" without an IOMMU
    functions: tuple[Function, ...]
    strangers: Mapping[str, str]  # the drivers of the other devices that keep its IOMMU group from a guest
    owners: tuple[str, ...] = ()  # the settings outside this unit that want another driver for it than the unit does
    guests: Mapping[str, bool] = {}  # see owners.defined_guests; read like `users`
    users: Users = Users()  # read only if it must move; may raise when used (see engine.predicted_host)
    keeps_framebuffer: bool = False  # the firmware's console is on it, and this kernel's vfio-pci does not remove it

    @property
    def is_on_vfio(self) -> bool:
        """Whether a VFIO driver has all its functions."""
        return all(function.is_on_vfio for function in self.functions)

    @property
    def staying_functions(self) -> set[str]:
        """The addresses of its functions that are in another IOMMU group, and keep their drivers."""
        moving = {function.address for function in self.functions}
        return {address for address, _pci_id in self.gpu.functions if self.group and address not in moving}

    @property
    def is_on_nvidia(self) -> bool:
        """Whether the NVIDIA driver has the GPU."""
        return any(function.driver == "nvidia" for function in self.functions)


class State(NamedTuple):
    """The host's GPUs, the unit's files, and the GPUs to take (`selected`) and to give back (`dropped`)."""

    systemd: Systemd
    service: UnitFile
    script: File | None
    hook: File | None
    record: Mapping[str, Taken]
    has_program: bool = False
    libvirt: tuple[str, ...] = ()  # its active services; read only if they may lack the hook
    gpus: tuple[Gpu, ...] = ()
    identities: Mapping[str, str] = {}  # of the GPUs that are selected or recorded, by address
    selected: tuple[Card, ...] = ()
    dropped: tuple[Card, ...] = ()
    has_iommu: bool = False
    loaded: frozenset[str] = frozenset()  # the PCI drivers
    has_nvidia: bool = False  # the NVIDIA driver is installed
    on_nvidia: frozenset[str] = frozenset()  # the addresses of its GPUs
    blockers: ResetBlockers = ResetBlockers()

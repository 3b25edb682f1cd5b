# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The GPU part of a host's facts: driver, which GPUs there are (more: gpu_details), fabric, container runtimes.

A host without NVIDIA's driver starts no program for them, and imports no reader of nvidia-smi.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Callable

from ..core.errors import Fault, NotReady
from ..core.host import Host
from ..plan.program_version import version_in
from ..plan.smi import NAMES
from . import pci
from .containers import installed, versions
from .driver import loaded
from .driver_library import library
from .nvidia_proc import DRIVER

if TYPE_CHECKING:
    from ..plan.gpu import Gpu
    from .each_gpu import Row

FIELDS = (*NAMES, "mig.mode.current", "count")
TOOLKIT = "nvidia-ctk"


Rows = tuple[tuple["Gpu", "Row"], ...]


class Notes:
    """The sentences on what could not be told."""

    def __init__(self) -> None:
        self.faults: list[str] = []

    def told(self, where: str, ask: Callable[..., Any], *given: Any) -> Any:
        """The answer; None, and a sentence, where there is none."""
        try:
            return ask(*given)
        except Fault as fault:
            self.faults.append(f"{where}: {fault.message}")
            return None


def has_driver(host: Host) -> bool:
    """Whether NVIDIA's driver is loaded, or its nvidia-smi installed."""
    return host.exists(DRIVER) or host.which("nvidia-smi") is not None


def driver(host: Host) -> dict[str, str | None]:
    """The versions of the loaded driver and of the library on disk, and the loaded one's flavour."""
    running = loaded(host)
    return {
        "loaded": running.version if running else None,
        "library": library(host),
        "flavour": running.flavour if running else None,
    }


def rows(host: Host) -> Rows:
    """Every GPU with its row; the row of one that does not answer raises why.

    Raises NotReady where GPUs wait for a driver; those that a virtual machine has do not.
    """
    if has_driver(host):
        from .each_gpu import each_gpu

        return each_gpu(host, FIELDS)
    waiting = sum(gpu.driver != "vfio-pci" for gpu in pci.gpus(host))
    if waiting:
        raise NotReady(
            f"{waiting} NVIDIA GPUs are on the PCI bus, and no driver is installed yet (the unit nvidia-driver)"
        )
    return ()


def fabric(host: Host, rows: Rows) -> dict[str, Any]:
    """The NVLink fabric: how many switches this host has, and whether each GPU has joined; {} without one."""
    if not rows:
        return {}
    from ..plan.gpu_generations import WITH_FABRIC, generation
    from .fabric import switches
    from .smi_fabric import fabric_states

    count = len(switches(host))
    if not (count or any(generation(gpu.name) in WITH_FABRIC for gpu, _row in rows)):
        return {}
    states = {
        one.uuid: {"state": one.state, "status": one.status} for one in fabric_states(host) if one.state or one.status
    }
    return {"switches": count, "gpus": states} if count or states else {}


def runtimes(host: Host) -> dict[str, str | None]:
    """The container runtimes that are installed, and NVIDIA's toolkit, with their versions.

    Where there is no driver nobody is asked for a version, and it is null.
    """
    names: tuple[str, ...] = installed(host)
    names = (*names, TOOLKIT) if host.which(TOOLKIT) else names
    if not has_driver(host):
        return dict.fromkeys(names)
    said: dict[str, str] = versions(host)
    if TOOLKIT in names:
        said[TOOLKIT] = version_in(host.ask((TOOLKIT, "--version")).out)
    return {name: said.get(name) or None for name in names}


def capabilities(host: Host, rows: Rows) -> list[str]:
    """What the host can do for reservations: nothing without an answer of nvidia-smi, no hold without GPU and root."""
    holding = ["binding.kubernetes", "cdi", "devices.limits"] if rows and host.uid() == 0 else []
    return [*holding, "nvml"] if has_driver(host) else []

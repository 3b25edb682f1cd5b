# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The modules that come with the NVIDIA driver or need it: when they load, why they fail to, and ignored options."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ...engine.host import Host
from ...engine.plan import History
from ...engine.unit_names import NVIDIA_DRIVER, VFIO
from ...nvidia.driver import library_version, loaded_driver
from ...nvidia.gsp_firmware import IgnoredOption, find_ignored_option
from ...nvidia.pci import gpus, has_taken_all
from ...system.kernel.modprobe import parse_options
from ...system.kernel.modules import kernel_name

BUNDLED = ("nvidia", "nvidia_uvm", "nvidia_modeset", "nvidia_drm", "nvidia_peermem")
MODULES = (*BUNDLED, "nvidia_fs", "nv_peer_mem", "gdrdrv")

# Without that interface, nvidia-peermem.c compiles to an init function that only returns EINVAL.
NO_PEER_MEMORY = (
    "nvidia_peermem loads only if the driver was built against an RDMA stack with the peer memory interface. Install "
    "DOCA-OFED, and then rebuild the driver with DKMS. With the open driver, NCCL can use DMA-BUF and does not need it."
)
NO_SYMBOL = "The module was built for another NVIDIA driver or RDMA stack. Check the kernel log, and rebuild it."
NO_DEVICE = "The NVIDIA driver found no GPU that it can use. Check the kernel log, and that nouveau is not loaded."


class Driver(NamedTuple):
    """The versions of the loaded driver and of the one on disk, and whether the host has a GPU for it."""

    loaded: str | None = None
    installed: str | None = None
    has_gpu: bool = False

    def is_awaited(self, history: History) -> bool:
        """Return whether nvidia-driver, which comes later in this run, has yet to load the driver."""
        is_ready = self.loaded is not None and self.installed in (None, self.loaded)
        return NVIDIA_DRIVER in history.given.units and self.has_gpu and not is_ready


def probe_driver(host: Host) -> Driver:
    """Read the driver's versions, from files alone."""
    loaded = loaded_driver(host)
    has_gpu = bool(gpus(host)) and not has_taken_all(host)
    return Driver(loaded.version if loaded else None, library_version(host), has_gpu)


def find_ignored_options(host: Host, options: Mapping[str, str], history: History) -> IgnoredOption:
    """Return whether the driver ignores the options of its modules. A host whose driver is skipped does not wait."""
    names = sorted(name for name in options if kernel_name(name) in BUNDLED)
    if names and has_taken_all(host):
        return IgnoredOption(
            f"The options of {', '.join(names)} have no effect, because the {VFIO} unit has taken every GPU. "
            "Remove them from this host, or set them in its virtual machines."
        )
    line = " ".join(options[name] for name in names if kernel_name(name) == "nvidia")
    return find_ignored_option(host, parse_options(line), history)


def describe_missing(name: str, driver: Driver) -> str:
    """Explain why the running kernel has no such module."""
    if name not in BUNDLED:
        return f"{name} is built for the NVIDIA driver by a package of its own. Install that package."
    if not driver.has_gpu:
        return f"{name} comes with the NVIDIA driver, and this host has no GPU for it. Remove the module from load."
    if driver.installed is None:
        return f"{name} comes with the NVIDIA driver, which is not installed. Add the {NVIDIA_DRIVER} unit."
    return f"Driver {driver.installed} has no {name} for the running kernel. Check dkms status, or its packages."


def causes(name: str) -> tuple[tuple[str, str], ...]:
    """Return the explanations of modprobe's errors for a module (see `Step.causes`)."""
    if name not in MODULES:
        return ()
    peer_memory = (("Invalid argument", NO_PEER_MEMORY),) if name == "nvidia_peermem" else ()
    return (*peer_memory, ("Unknown symbol", NO_SYMBOL), ("No such device", NO_DEVICE))

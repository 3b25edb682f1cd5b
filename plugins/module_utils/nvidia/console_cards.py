# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell the GPUs that compute from an old card that only shows the console, and may stay without a driver."""

from __future__ import annotations

from collections.abc import Sequence

from ..engine.host import Host
from . import pci
from .chips import PciGpu, describe_pci_gpu, generation
from .driver import OPEN, Loaded, loaded_driver

# The device IDs of the small chips before Turing, by pci.ids: the GT 710 and GT 1030, the Quadro K620 and P400. The
# gaps hold the chips of Tesla boards since Kepler.
SMALL_CHIPS = ((0x0000, 0x0FFF), (0x1040, 0x117F), (0x11C0, 0x13BC), (0x1C80, 0x1D7F))


def can_drive(gpu: PciGpu, driver: Loaded) -> bool:
    kind = generation(gpu.device)
    branch = int(driver.version.partition(".")[0])
    return kind.first <= branch <= (kind.last or branch) and driver.flavour in kind.flavours


def old_display_cards(gpus: Sequence[PciGpu]) -> tuple[PciGpu, ...]:
    """Return the cards with a small chip or with outputs whose drivers end before those of another GPU."""
    lasts = [generation(gpu.device).last for gpu in gpus]
    newest = max(lasts, default=0) if all(lasts) else float("inf")
    older = (gpu for gpu, last in zip(gpus, lasts) if 0 < last < newest)
    return tuple(gpu for gpu in older if gpu.has_outputs or _is_small(gpu))


def console_cards(gpus: Sequence[PciGpu], driver: Loaded | None) -> tuple[PciGpu, ...]:
    """Return the cards that have no say in the driver. A larger one may compute, unless `driver` cannot drive it."""
    return tuple(gpu for gpu in old_display_cards(gpus) if _is_small(gpu) or (driver and not can_drive(gpu, driver)))


def _is_small(gpu: PciGpu) -> bool:
    return any(first <= gpu.device <= last for first, last in SMALL_CHIPS)


def compute_gpus(gpus: Sequence[PciGpu], driver: Loaded | None) -> tuple[PciGpu, ...]:
    """Return the GPUs that decide the driver: all but the console's cards and those that are passed through."""
    own = [gpu for gpu in gpus if not gpu.is_on_vfio]
    console = console_cards(own, driver)
    return tuple(gpu for gpu in own if gpu not in console)


def describe_undriven(gpu: PciGpu, driver: Loaded, *, is_console: bool) -> str:
    """Say that the driver does not support a GPU, and what that one needs unless it only shows the console."""
    problem = f"Driver {driver.version} ({driver.flavour}) does not support GPU {describe_pci_gpu(gpu)}"
    if is_console:
        return f"{problem}. That older display card stays without a driver."
    kind = generation(gpu.device)
    needs = f"branch {kind.last} or earlier" if kind.last else f"branch {kind.first} or later"
    if len(kind.flavours) == 1:
        needs += f" with open: {str(OPEN in kind.flavours).lower()}"
    return f"{problem}, which needs {needs}. If that suits the other GPUs, set it on nvidia-driver and run rollout."


def read_compute_gpus(host: Host) -> tuple[PciGpu, ...]:
    return compute_gpus(pci.gpus(host), loaded_driver(host))


def read_undriven_console(host: Host) -> tuple[PciGpu, ...]:
    """Return the console's cards that the loaded driver does not support. Nothing should expect them to respond."""
    own = [gpu for gpu in pci.gpus(host) if not gpu.is_on_vfio]
    driver = loaded_driver(host) if old_display_cards(own) else None
    return tuple(gpu for gpu in console_cards(own, driver) if driver and not can_drive(gpu, driver))

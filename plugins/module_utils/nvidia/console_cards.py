# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell the GPUs that compute from an old card that only shows the console, and may stay without a driver."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

from ..engine.host import Host
from ..engine.state_files import StateFiles
from ..engine.unit_names import NVIDIA_DRIVER
from ..errors import StepFailed
from . import pci
from .chips import PciGpu, describe_pci_gpu, generation
from .driver import OPEN, PROPRIETARY, Loaded, library_version, loaded_driver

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
    """Return the console's cards that the host's driver does not support. Nothing should expect them to respond."""
    if skipped := read_skipped_console(host):
        return skipped
    own = [gpu for gpu in pci.gpus(host) if not gpu.is_on_vfio]
    driver = loaded_driver(host) if old_display_cards(own) else None
    return tuple(gpu for gpu in console_cards(own, driver) if driver and not can_drive(gpu, driver))


def read_skipped_console(host: Host, settings: Mapping[str, Any] | None = None) -> tuple[PciGpu, ...]:
    """Return the host's only cards if all are small, and neither the named driver nor an installed one drives any.

    `settings` are those of nvidia-driver in wire form, by default the last applied ones. A loaded driver shows that
    another GPU has fallen off the bus, unless the vfio unit has taken that.
    """
    own = tuple(gpu for gpu in pci.gpus(host) if not gpu.is_on_vfio)
    if not own or not all(map(_is_small, own)):
        return ()
    named = _named_driver(_applied_settings(host) if settings is None else settings)
    if named is None or _drives_any(named, own):
        return ()
    loaded = loaded_driver(host)
    if loaded and not host.exists(pci.VFIO_SCRIPT):
        return ()
    library = library_version(host)
    present = loaded or (Loaded(library, PROPRIETARY) if library else None)
    return () if present and _drives_any(present, own) else own


def _drives_any(driver: Loaded, gpus: Sequence[PciGpu]) -> bool:
    return any(can_drive(gpu, driver) for gpu in gpus)


def _named_driver(settings: Mapping[str, Any]) -> Loaded | None:
    """Return the driver that a small card would get, or None for `auto`. The settings may not have been checked yet."""
    branch = re.match(r"[0-9]{1,4}", str(settings.get("version") or settings.get("branch")))
    return Loaded(branch[0], OPEN if settings.get("open") else PROPRIETARY) if branch else None


def _applied_settings(host: Host) -> Mapping[str, Any]:
    try:
        return dict(StateFiles(host).applied().get(NVIDIA_DRIVER, {}))
    except StepFailed:  # only root can read them
        return {}


def describe_skipped_console(gpus: Sequence[PciGpu]) -> str:
    cards = " or ".join(map(describe_pci_gpu, gpus))
    return (
        f"Skipped the driver: the one that the settings name does not support the console's card {cards}, and this "
        "host has no other GPU for it. To give that card a driver, set branch to auto and leave open unset."
    )

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Warn of the option that turns off the GSP firmware, which only the proprietary kernel modules can do without."""

from __future__ import annotations

import re
from collections.abc import Iterable

from ..engine.host import Host
from ..engine.plan import History
from ..engine.predicted_host import deferred, is_known
from ..engine.unit_names import NVIDIA_DRIVER
from . import pci
from .chips import PciGpu, describe_pci_gpu, generation
from .driver import LAST_PROPRIETARY_BRANCH, OPEN, PROPRIETARY, Loaded, loaded_driver, version_numbers

OPTION = "NVreg_EnableGpuFirmware"
OFF = re.compile(r"0+|16|0[xX][0-9a-fA-F]*0")  # the low four bits are the mode, and 16 is the flag of the default


def describe_ignored_option(host: Host, options: Iterable[tuple[str, str]], history: History) -> str:
    """Return a warning if these options of the nvidia module turn off the firmware and the module is open, or ""."""
    value = dict(options).get(OPTION, "")
    requested = history.given.open_driver
    if not OFF.fullmatch(value) or requested is False:
        return ""
    gpus = [gpu for gpu in pci.gpus(host) if not gpu.is_on_vfio]
    if not (gpus or host.is_image):
        return ""
    loaded = deferred(loaded_driver, host)
    if not is_known(loaded):
        loaded = None
    if requested or (loaded and loaded.flavour == OPEN):
        problem = "has no effect, because the open kernel modules always use the GSP firmware"
    elif loaded is None and not _needing(PROPRIETARY, gpus):
        problem = "has no effect if the driver has the open kernel modules, which always use the GSP firmware"
    else:
        return ""
    return f"{OPTION}={value} {problem}. {_remedy(gpus, loaded)}"


def keeps_open_modules(host: Host, history: History) -> bool:
    """Return whether the driver certainly has the open modules, also after this run and the next boot."""
    requested = history.given.open_driver
    if requested is None:
        requested = history.applied.get(NVIDIA_DRIVER, {}).get("open")
    if requested is not None:
        return bool(requested)
    loaded = deferred(loaded_driver, host)
    return is_known(loaded) and loaded is not None and loaded.flavour == OPEN


def _needing(flavour: str, gpus: Iterable[PciGpu]) -> list[PciGpu]:
    return [gpu for gpu in gpus if generation(gpu.device).flavours == (flavour,)]


def _remedy(gpus: Iterable[PciGpu], loaded: Loaded | None) -> str:
    if open_only := _needing(OPEN, gpus):
        return f"GPU {describe_pci_gpu(open_only[0])} runs only with those, so remove the option."
    settings = "open: false"
    if loaded and version_numbers(loaded.version) >= (LAST_PROPRIETARY_BRANCH + 1,):
        settings += f" and branch {LAST_PROPRIETARY_BRANCH} or earlier"
    return f"For the proprietary modules, set {settings} in {NVIDIA_DRIVER}. Otherwise remove the option."

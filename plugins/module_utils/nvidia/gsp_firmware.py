# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Report the option that turns off the GSP firmware, which only the proprietary kernel modules can do without."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import NamedTuple

from ..engine.host import Host
from ..engine.plan import History, PlanBuilder
from ..engine.predicted_host import deferred, is_known
from ..engine.unit_names import NVIDIA_DRIVER
from . import pci
from .chips import PciGpu, describe_pci_gpu, generation
from .driver import LAST_PROPRIETARY_BRANCH, OPEN, PROPRIETARY, Loaded, loaded_driver, version_numbers

OPTION = "NVreg_EnableGpuFirmware"
OFF = re.compile(r"0+|16|0[xX][0-9a-fA-F]*0")  # the low four bits are the mode, and 16 is the flag of the default


class IgnoredOption(NamedTuple):
    """Why the driver ignores an option, or "". It is not certain while the driver may still change its flavour."""

    message: str = ""
    is_certain: bool = False

    def report(self, builder: PlanBuilder, unit: str) -> None:
        """Wait if the option certainly has no effect, and otherwise warn."""
        if self.is_certain:
            builder.wait_for_site(f"{unit}: {self.message}")
        elif self.message:
            builder.warn(self.message)


def find_ignored_option(host: Host, options: Iterable[tuple[str, str]], history: History) -> IgnoredOption:
    """Return whether these options of the nvidia module turn off the firmware although the module is open."""
    value = dict(options).get(OPTION, "")
    requested = history.given.open_driver
    if not OFF.fullmatch(value) or requested is False:
        return IgnoredOption()
    gpus = [gpu for gpu in pci.gpus(host) if not gpu.is_on_vfio]
    if not (gpus or host.is_image):
        return IgnoredOption()
    loaded = deferred(loaded_driver, host)
    if not is_known(loaded):
        loaded = None
    if requested or (loaded and loaded.flavour == OPEN):
        problem = "has no effect, because the open kernel modules always use the GSP firmware"
    elif loaded is None and not _needing(PROPRIETARY, gpus):
        problem = "has no effect if the driver has the open kernel modules, which always use the GSP firmware"
    else:
        return IgnoredOption()
    return IgnoredOption(f"{OPTION}={value} {problem}. {_remedy(gpus, loaded)}", _keeps_open_modules(loaded, history))


def _keeps_open_modules(loaded: Loaded | None, history: History) -> bool:
    """Return whether the driver certainly has the open modules, also after this run and the next boot."""
    requested = history.given.open_driver
    if requested is None:
        requested = history.applied.get(NVIDIA_DRIVER, {}).get("open")
    if requested is not None:
        return bool(requested)
    return loaded is not None and loaded.flavour == OPEN


def _needing(flavour: str, gpus: Iterable[PciGpu]) -> list[PciGpu]:
    return [gpu for gpu in gpus if generation(gpu.device).flavours == (flavour,)]


def _remedy(gpus: Iterable[PciGpu], loaded: Loaded | None) -> str:
    if open_only := _needing(OPEN, gpus):
        return f"GPU {describe_pci_gpu(open_only[0])} runs only with those, so remove the option."
    settings = "open: false"
    if loaded and version_numbers(loaded.version) >= (LAST_PROPRIETARY_BRANCH + 1,):
        settings += f" and branch {LAST_PROPRIETARY_BRANCH} or earlier"
    return f"For the proprietary modules, set {settings} in {NVIDIA_DRIVER}. Otherwise remove the option."

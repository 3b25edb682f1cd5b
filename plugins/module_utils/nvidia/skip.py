# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Skip a host that the nvidia-driver unit skips, so that one inventory fits a group with and without GPUs."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..engine.host import Host
from ..engine.plan import History
from ..engine.predicted_host import deferred
from ..engine.unit_names import NVIDIA_DRIVER
from .console_cards import read_skipped_console
from .driver import loaded_driver
from .pci import gpus, has_taken_all


def is_skipped(host: Host, history: History) -> bool:
    """Return whether the host has the driver's unit, and no GPU for it. An image is never skipped."""
    units = {*history.applied, *history.given.units, *history.given.unselected}
    if history.is_image or NVIDIA_DRIVER not in units:
        return False
    settings = history.given.driver or history.applied.get(NVIDIA_DRIVER, {})
    return deferred(lacks_gpu, host, settings) is True  # in check mode, a predicted driver hides the answer


def lacks_gpu(host: Host, settings: Mapping[str, Any] | None = None) -> bool:
    """Return whether the host has no NVIDIA GPU, or only GPUs for guests and those of `read_skipped_console`.

    A loaded driver shows that there was a GPU in this boot, so one that has fallen off the bus is not overlooked.
    """
    if has_taken_all(host) or read_skipped_console(host, settings):
        return True
    return loaded_driver(host) is None and all(gpu.is_on_vfio for gpu in gpus(host))

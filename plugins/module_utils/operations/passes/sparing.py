# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Leave a driver alone while workloads use it, for the option spare_driver."""

from __future__ import annotations

from ...converge.order import Catalog
from ...engine.plan import Unit
from ...engine.unit_names import NVIDIA_DRIVER


def sparing_driver(catalog: Catalog) -> Catalog:
    """Return a catalog whose driver waits as Busy instead of installing packages under a workload."""

    def load(name: str) -> Unit:
        unit = catalog(name)
        if name != NVIDIA_DRIVER:
            return unit
        from ...units.nvidia_driver.sparing import SpareWorkloads

        return unit.with_hook(SpareWorkloads())

    return load

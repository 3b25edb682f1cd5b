# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The defaults in which the specification differs from an inventory or a task."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .unit_names import CONTAINER_TOOLKIT, IOMMU


def with_spec_defaults(units: Mapping[str, Any]) -> dict[str, Any]:
    """Return wire settings, by unit, with the meaning that the specification gives them.

    `cdi` closes the environment variable unless they say otherwise. An IOMMU that is on needs no reboot, which
    `passthrough: true` would request, while its equal default does not.
    """
    adjusted = dict(units)
    toolkit = units.get(CONTAINER_TOOLKIT)
    if isinstance(toolkit, Mapping) and "cdiOnly" not in toolkit and toolkit.get("cdi") is not False:
        adjusted[CONTAINER_TOOLKIT] = {**toolkit, "cdiOnly": True}
    iommu = units.get(IOMMU)
    if isinstance(iommu, Mapping) and iommu.get("passthrough") is True:
        adjusted[IOMMU] = {key: value for key, value in iommu.items() if key != "passthrough"}
    return adjusted

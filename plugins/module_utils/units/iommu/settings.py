# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declare and check the settings of the iommu unit."""

from __future__ import annotations

from typing import Any, NamedTuple

from ...engine.settings import Field, strict
from ...engine.unit_names import IOMMU as UNIT

FIELDS = (Field("passthrough", "passthrough", (bool,)),)
NULL_MEANS_DEFAULTS = True


class Settings(NamedTuple):
    """With `passthrough`, the host's own devices bypass the IOMMU and avoid its overhead."""

    passthrough: bool
    is_explicit: bool = False  # `passthrough` was given, so it is worth a reboot


def check(given: dict[str, Any]) -> Settings:
    """Validate settings in wire form. Raises Refused."""
    wire = strict(UNIT, FIELDS, given)
    return Settings(wire.get("passthrough", True), is_explicit="passthrough" in wire)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declare and check the settings of the fabric-manager unit."""

from __future__ import annotations

from typing import Any, NamedTuple

from ...engine.settings import Field, strict
from ...engine.unit_names import FABRIC_MANAGER as UNIT

FIELDS = (Field("holdKernel", "hold_kernel", (bool,)),)
NULL_MEANS_DEFAULTS = True


class Settings(NamedTuple):
    """`hold_kernel` is as in nvidia-driver, whose own setting takes precedence."""

    hold_kernel: bool | None = None


def check(given: dict[str, Any]) -> Settings:
    """Validate settings in wire form. Raises Refused."""
    return Settings(hold_kernel=strict(UNIT, FIELDS, given).get("holdKernel"))

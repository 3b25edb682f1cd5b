# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The default in which the specification differs from an inventory or a task."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .unit_names import CONTAINER_TOOLKIT


def with_spec_defaults(units: Mapping[str, Any]) -> dict[str, Any]:
    """Return wire settings, by unit, in which `cdi` closes the environment variable unless they say otherwise."""
    toolkit = units.get(CONTAINER_TOOLKIT)
    if not isinstance(toolkit, Mapping) or "cdiOnly" in toolkit or toolkit.get("cdi") is False:
        return dict(units)
    return {**units, CONTAINER_TOOLKIT: {**toolkit, "cdiOnly": True}}

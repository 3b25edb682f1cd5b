# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The names of the variables that override a host's units, and the order in which they merge."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

OVERRIDES = "bcd_converge_overrides"
LAYER_PREFIX = f"{OVERRIDES}_"


def is_layer(name: Any) -> bool:
    """Return whether this is bcd_converge_overrides or a bcd_converge_overrides_*."""
    return isinstance(name, str) and (name == OVERRIDES or name.startswith(LAYER_PREFIX))


def layer_names(names: Iterable[Any]) -> list[str]:
    """Return the layers among these variables in the order of their names, with bcd_converge_overrides last."""
    return sorted(filter(is_layer, names), key=lambda name: (name == OVERRIDES, name))


def documented_name(name: str) -> str:
    """Return bcd_converge_overrides for any layer, and any other name unchanged."""
    return OVERRIDES if is_layer(name) else name

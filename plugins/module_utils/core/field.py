# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A row of a table of settings."""

from __future__ import annotations

from .named import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


class Field(NamedTuple):
    """One setting of a unit: its wire name, the module's option, and the exact types its value may have.

    A unit whose settings are one free mapping has a single field without a wire name. `fields` is the table of the
    mapping, or of each mapping of the list, that the setting is; empty where the setting's inside is the unit's affair.
    """

    wire: str
    option: str
    types: tuple[type, ...]
    fields: tuple[Any, ...] = ()  # of Field, which mypy cannot say of a NamedTuple inside itself

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read one role variable by its name, for the lookup role_var."""

from __future__ import annotations

from typing import Any

from ..roles.options import KNOWN, ONLY, read_known_units, read_selected_units
from ..roles.units import UNITS, WIRE_UNITS, missing_section_error, read_section
from ..variables import UNSET, Variables


def read_option(variables: Variables, name: str) -> Any:
    """Return a variable in the form that the modules take, or UNSET. Raises InvalidVariable."""
    if name == UNITS:
        section = read_section(variables)
        if not section:
            raise missing_section_error(variables)
        return section.get("units", UNSET)
    if name == WIRE_UNITS and name in variables.values:
        return read_section(variables).get("wire_units", UNSET)
    if name == KNOWN:
        return read_known_units(variables)
    if name == ONLY:
        return read_selected_units(variables)
    return variables.get(name)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the units for which a host remembers other settings than a section has."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...converge.node_spec.desired import accepted_config, signed_units
from ...engine.host import Host
from ...engine.spec_defaults import with_spec_defaults
from ...engine.state_files import StateFiles
from ...engine.writer_kinds import SECTIONS
from ...errors import NotKnownYet


def superseded_units(section: Mapping[str, Any], host: Host) -> list[str]:
    """Return the units that the agent would begin, change or remove against the section. Raises BcdError."""
    try:
        options = accepted_config(host).host
    except NotKnownYet:  # check mode without root
        return []
    if options is None:
        return []
    accepted = with_spec_defaults(signed_units(options.signed_spec)) if options.signed_spec else options.units or {}
    records = StateFiles(host)
    applied = records.applied()
    known = [unit for unit in section if unit in accepted or unit in applied]
    replaced = [unit for unit in known if not section[unit] == accepted.get(unit) == applied.get(unit)]
    if options.signed_spec:  # the next spec replaces it as a whole
        return replaced
    waiting = (records.before_waiting().keys() & accepted.keys()) - section.keys()
    return replaced + [unit for unit in records.asked().units_of(*SECTIONS) if unit in waiting]

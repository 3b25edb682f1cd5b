# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep an index selector from moving on to the next GPU when a card is lost.

asked.json has, as `numbering`, the PCI addresses that the indexes of each unit counted. A card that is added or
replaced, or new addresses for the same cards, start a new numbering.
"""

from __future__ import annotations

from typing import Any

from ...engine.outcome import Pending
from ...engine.plan import History, Plan, Unit
from ...engine.state_files import StateFiles
from .order import Catalog


def with_numbering(catalog: Catalog, records: StateFiles) -> Catalog:
    """Return the catalog, whose units wait if a lost GPU has shifted one of their indexes."""
    return lambda name: _bound(catalog(name), records)


def _bound(unit: Unit, records: StateFiles) -> Unit:
    numbering = unit.numbering
    if numbering is None:
        return unit

    def save(addresses: list[str]) -> None:
        before = records.accepted_input().get("numbering") or {}
        after = {name: kept for name, kept in {**before, unit.name: addresses}.items() if kept}
        if after != before:
            records.save_accepted_input(numbering=after)

    def plan(settings: Any, observed: Any, history: History) -> Plan:
        indexes, addresses = numbering(settings, observed)
        earlier: list[str] = max((records.accepted_input().get("numbering") or {}).values(), key=len, default=[])
        lost = [at for at, address in enumerate(earlier) if address not in addresses]
        has_shrunk = bool(indexes) and len(addresses) < len(earlier)
        shifted = [index for index in indexes if has_shrunk and lost[0] <= index < len(addresses)]
        if shifted:
            message = (
                f"{unit.name}: Index {shifted[0]} meant GPU {earlier[shifted[0]]}, but GPU {earlier[lost[0]]} is gone "
                "and the others were renumbered. Check the host, or select by PCI address."
            )
            return Plan(pending=(Pending("NotReady", message),))
        planned = unit.plan(settings, observed, history)
        if not has_shrunk:
            save(addresses if indexes else [])
        return planned

    def absent(observed: Any, history: History) -> Plan:
        save([])
        return unit.absent(observed, history)

    return unit._replace(plan=plan, absent=absent)

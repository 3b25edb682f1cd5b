# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep an index selector from moving on to the next GPU when a card is lost.

asked.json has, as `numbering`, the PCI addresses that the indexes of each unit counted. A card that is added or
replaced, or new addresses for the same cards, start a new numbering.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from ..engine.outcome import Pending
from ..engine.plan import Hook, Plan, Unit
from ..engine.state_files import StateFiles
from .accepted_input import remember_numbering
from .order import Catalog

if TYPE_CHECKING:
    from ..nvidia.gpu_index import Numbering


def with_numbering(catalog: Catalog, records: StateFiles) -> Catalog:
    """Return the catalog, whose units wait if a lost GPU has shifted one of their indexes."""

    def load(name: str) -> Unit:
        unit = catalog(name)
        if unit.numbering is None:
            return unit
        return unit.with_hook(_KeepNumbering(unit.name, unit.numbering, records))

    return load


class _KeepNumbering(Hook):
    """Compares a unit's numbering with the saved one, and saves it unless a GPU is lost."""

    def __init__(self, unit: str, numbering: Callable[[Any, Any], Numbering], records: StateFiles) -> None:
        self._unit = unit
        self._numbering = numbering
        self._records = records

    def after_probe(self, settings: Any, observed: Any) -> Any:
        if settings is None:
            remember_numbering(self._records, self._unit, [])
        return observed

    def replace_plan(self, settings: Any, observed: Any) -> Plan | None:
        if settings is None:
            return None
        if shift := self._numbering(settings, observed).describe_shift(self._earlier_addresses()):
            return Plan(pending=(Pending("NotReady", f"{self._unit}: {shift}"),))
        return None

    def after_plan(self, settings: Any, observed: Any, plan: Plan) -> None:
        if settings is None:
            return
        numbering = self._numbering(settings, observed)
        if not numbering.has_lost_gpu(self._earlier_addresses()):
            remember_numbering(self._records, self._unit, numbering.addresses)

    def _earlier_addresses(self) -> list[str]:
        return max(map(list, self._records.asked().numbering.values()), key=len, default=[])

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Collect what a host has beyond a run's input: dropped units, and the settings and holds of other writers."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from ...module_utils.converge.writers import describe_dropped, describe_others
from ..report.host_facts import is_devices_result
from ..report.shapes import TEXT, Each, maybe
from .changes import describe_unlisted

OTHERS = Each({"writer": TEXT, "unit": TEXT, "settings": Each(TEXT)})


class OtherSettings:
    """One host's share of the results of a run."""

    def __init__(self) -> None:
        self._dropped: set[str] = set()
        self._beside_dropped: list[Mapping[str, Any]] = []
        self._unlisted: list[str] = []
        self._other_units: list[Any] = []
        self._other_holds: list[Any] = []

    def add(self, result: Mapping[str, Any], units: Collection[str]) -> None:
        """Record a result with these units. A task that lists a dropped unit has it enforced again."""
        self._dropped.difference_update(units)
        others = maybe(result.get("others"), OTHERS) or []
        if is_devices_result(result):
            self._other_holds = others
        elif "section" in result:
            dropped = maybe(result.get("dropped"), Each(TEXT)) or ()
            self._dropped.update(dropped)
            self._beside_dropped += [entry for entry in others if entry["unit"] in dropped]
            self._unlisted = maybe(result.get("unlisted"), Each(TEXT)) or []
            self._other_units = others

    def describe(self, listed: Collection[str], is_plan: bool) -> list[str]:
        """Return the line on dropped units, and for a plan the rest. `listed` are the units of all the run's tasks."""
        lines = describe_dropped(self._dropped, self._beside_dropped)
        if not is_plan:
            return lines
        covered = {*listed, *self._dropped, *(entry["unit"] for entry in self._other_units)}
        others = describe_others([*self._other_units, *self._other_holds])
        return [*lines, *others, *describe_unlisted(set(self._unlisted) - covered)]

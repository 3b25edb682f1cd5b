# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The words that remove a unit: in a section in place of its settings, and in its module as the state."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..errors import Refused
from .unit_names import CONTAINER_TOOLKIT, FABRIC_MANAGER, GPU_SETTINGS, HUGEPAGES, MIG_LAYOUT, NVIDIA_DRIVER

ABSENT = "absent"
UNMANAGED = "unmanaged"
OVERRIDDEN = "overridden"  # stands for null in bcd_converge_overrides, and is ignored on a host without the unit
WORDS = (ABSENT, UNMANAGED, OVERRIDDEN)

# What stays on the host when bcd stops managing a unit, and the setting that undoes it. These units take UNMANAGED.
LEFT_IN_PLACE = {
    HUGEPAGES: ("the huge pages stay reserved", "To free them, first set their count to 0."),
    NVIDIA_DRIVER: ("the driver stays installed", ""),
    FABRIC_MANAGER: ("Fabric Manager keeps running", ""),
    GPU_SETTINGS: ("the GPUs keep their settings", "To undo them, first set the default power limit or ECC mode."),
    MIG_LAYOUT: (
        "the GPUs keep their layout",
        'To undo it, first set layout: "off" (a task needs exclusive: true).',
    ),
    CONTAINER_TOOLKIT: ("the toolkit stays installed and configured", ""),
}


class RemovalWord(Refused):
    """A word in place of a unit's settings. Only `split_removals` accepts it: a spec has settings alone."""

    def __init__(self, unit: str, word: str) -> None:
        super().__init__(f"{unit}: A spec takes no {word}. It removes every unit that it lacks, so leave this one out.")
        self.word = word


def removal_word(unit: str) -> str:
    """Return the word that removes this unit."""
    return UNMANAGED if unit in LEFT_IN_PLACE else ABSENT


def removal_error(unit: str, word: str) -> Refused | None:
    """Return the error if the word would not be true after the unit's removal."""
    if word == ABSENT and unit in LEFT_IN_PLACE:
        stays, undo = LEFT_IN_PLACE[unit]
        return Refused(f"{unit}: Cannot be absent, because {stays}. Use unmanaged to stop managing it. {undo}".strip())
    if word == UNMANAGED and unit not in LEFT_IN_PLACE:
        return Refused(f"{unit}: Cannot be unmanaged, because its removal also undoes its configuration. Use absent.")
    return None


def split_removals(section: Mapping[str, Any]) -> tuple[dict[str, Any], dict[str, str]]:
    """Return the settings and the removals of a decoded section, by unit. A wrong word becomes a Refused."""
    words = {unit: given.word for unit, given in section.items() if isinstance(given, RemovalWord)}
    errors = {unit: error for unit, word in words.items() if (error := removal_error(unit, word))}
    settings = {unit: errors.get(unit, given) for unit, given in section.items() if unit in errors or unit not in words}
    return settings, {unit: word for unit, word in words.items() if unit not in errors}

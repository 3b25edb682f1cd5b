# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declare and check the settings of the vfio unit."""

from __future__ import annotations

from typing import Any, NamedTuple

from ...engine.settings import Field, strict
from ...engine.unit_names import VFIO as UNIT
from ...errors import Refused
from ...formats.gpu_selector import selector_advice, to_entries
from ...nvidia.gpu import SELECT_FIELD, Select, check_select

ENTRY_FIELDS = (SELECT_FIELD,)
FIELDS = (
    Field("gpus", "gpus", (list,), ENTRY_FIELDS, coerce=to_entries, hint=selector_advice),
    Field("libvirtHook", "libvirt_hook", (bool,)),
)


class Settings(NamedTuple):
    """The GPUs for virtual machines, and whether to install the libvirt hook."""

    selects: tuple[Select, ...] = ()
    hook: bool = False


def check(given: dict[str, Any]) -> Settings:
    """Validate settings in wire form. Raises Refused."""
    wire = strict(UNIT, FIELDS, given)
    selects = []
    for index, entry in enumerate(wire.get("gpus", ())):
        if "select" not in entry:
            raise Refused(f"{UNIT}: gpus[{index}] has no select. Set it to an index, a UUID, a PCI address or all.")
        selects.append(check_select(entry["select"], f"{UNIT}: gpus[{index}].select"))
    return Settings(tuple(selects), wire.get("libvirtHook", False))

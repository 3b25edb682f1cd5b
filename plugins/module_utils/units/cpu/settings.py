# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declare and check the settings of the cpu unit."""

from __future__ import annotations

import re
from typing import Any, NamedTuple

from ...engine.settings import Field, strict
from ...engine.unit_names import CPU as UNIT
from ...errors import Refused
from ...formats import cpulist
from ...formats.coercion import to_cpu_list

GOVERNOR = re.compile(r"[a-z][a-z0-9_-]{0,14}")


FIELDS = (
    Field("governor", "governor", (str,)),
    Field("isolate", "isolate", (str,), coerce=to_cpu_list),
)


class Settings(NamedTuple):
    """An empty `governor` is not managed. `isolate` is the CPU list as written, or empty to isolate none."""

    governor: str
    isolate: str


def check(given: dict[str, Any]) -> Settings:
    """Validate settings in wire form. Raises Refused for values that are invalid on every host."""
    wire = strict(UNIT, FIELDS, given)
    governor = wire.get("governor")
    isolate = wire.get("isolate", "").strip()
    if governor is not None and not GOVERNOR.fullmatch(governor):
        raise Refused(f"{UNIT}: Invalid governor {governor!r}: use a name such as performance or powersave.")
    try:
        cpulist.check_syntax(isolate)
    except ValueError as error:
        raise Refused(f"{UNIT}: Invalid isolate: {error}. Use a CPU list such as 4-63,68-127.") from None
    range_starts = [item.partition("-")[0] for item in isolate.split(",")]
    if any(number.isdecimal() and int(number) == 0 for number in range_starts):
        raise Refused(f"{UNIT}: isolate must not include CPU 0, which the kernel needs, but is {isolate!r}.")
    return Settings(governor or "", isolate)

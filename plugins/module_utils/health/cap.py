# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The cap on a pool's health cordons, and the state file in which a host remembers that it was reached."""

from __future__ import annotations

import re
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.state_format import QUARANTINE, Fields, StateFile
from ..errors import Refused

DEFAULT_CAP = "50%"
CAP = re.compile(r"[1-9][0-9]{0,8}|(?:100|[1-9][0-9]?)%")


class Marker(NamedTuple):
    """Why a sick host stays in service, or "". `by_controller` means that the host cannot check that by itself."""

    capped: str = ""
    by_controller: bool = False


def parse_cap(value: Any) -> str:
    """Return a cap such as "3" or "10%". Raises Refused."""
    text = str(value).replace(" ", "")
    if not CAP.fullmatch(text):
        raise Refused(f"[health] max_cordons must be a number of hosts from 1 on, or 1% to 100%, not {value!r}.")
    return text


def allowed_cordons(cap: str, size: int) -> int:
    """Return how many hosts of a pool may be cordoned. A percentage is rounded down, to at least one host."""
    return max(1, size * int(cap[:-1]) // 100) if cap.endswith("%") else int(cap)


def _decode(fields: Fields) -> Marker:
    return Marker(fields.get("capped") or "", bool(fields.get("by_controller")))


def _encode(marker: Marker) -> Fields:
    return {key: value for key, value in marker._asdict().items() if value}


SHAPE = {"capped": (str, None), "by_controller": (bool, None)}
MARKER_FILE = StateFile(QUARANTINE, shape=SHAPE, decode=_decode, encode=_encode, disposable=True)


def read_marker(host: Host) -> Marker:
    """Read the state file. The next check replaces a damaged one."""
    return MARKER_FILE.read(host) or Marker()

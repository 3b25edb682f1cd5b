# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A finished pass, as the features that follow one receive it."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any, NamedTuple

from ..errors import BcdError

# A pass applies the host section, the devices section, or one unit by its module.
HOST = "host"
DEVICES = "devices"
UNIT = "unit"


class Pass(NamedTuple):
    """A finished pass: the results of its units or of the holds, or the error that came before any."""

    section: str
    results: Sequence[Mapping[str, Any]] = ()
    error: BcdError | None = None
    repairs: int = 0
    kept: Collection[str] = ()  # the applied units that a section left alone

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declare and check the settings of the gpu-sharing unit."""

from __future__ import annotations

from typing import Any, NamedTuple

from ...engine.settings import Field, match_choice, strict
from ...engine.unit_names import GPU_SHARING as UNIT
from ...errors import Refused
from ...formats.coercion import _fold

MPS = "mps"
TIMESLICE = "timeslice"
REPLICAS = {MPS: 10, TIMESLICE: 4}  # the defaults, equal to the control plane's
MAX_REPLICAS = 48  # the most clients that one GPU serves


def _coerce_mode(value: Any) -> Any:
    """NVIDIA's device plugin says timeSlicing, and its documentation time-slicing."""
    return TIMESLICE if _fold(value) == "timeslicing" else match_choice(value, REPLICAS)


FIELDS = (
    Field("mode", "mode", (str,), choices=(*REPLICAS, "time-slicing"), coerce=_coerce_mode),
    Field("replicas", "replicas", (int,)),
)


class Settings(NamedTuple):
    """`replicas` is the number of clients of one GPU. MPS divides the GPU among them."""

    mode: str
    replicas: int


def check(given: dict[str, Any]) -> Settings:
    """Validate settings in wire form. Raises Refused."""
    wire = strict(UNIT, FIELDS, {name: value for name, value in given.items() if (name, value) != ("mode", None)})
    mode = wire.get("mode")
    if mode is None:
        raise Refused(f"{UNIT}: mode is required. Use {MPS} or {TIMESLICE}.")
    if mode not in REPLICAS:
        raise Refused(f"{UNIT}: Invalid mode {mode!r}. Use {MPS} or {TIMESLICE}.")
    replicas = wire.get("replicas", REPLICAS[mode])
    if not 1 <= replicas <= MAX_REPLICAS:
        raise Refused(
            f"{UNIT}: Invalid replicas {replicas}. Use 1 to {MAX_REPLICAS}, the most clients that one GPU can serve."
        )
    return Settings(mode, replicas)

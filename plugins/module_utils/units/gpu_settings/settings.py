# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declare and check the settings of the gpu-settings unit."""

from __future__ import annotations

from typing import Any, NamedTuple

from ...engine.settings import Field, strict
from ...engine.unit_names import GPU_SETTINGS as UNIT
from ...errors import Refused
from ...formats.coercion import _is_int, to_int, to_text
from ...formats.gpu_selector import selector_advice, to_exceptions
from ...nvidia.gpu import SELECT_FIELD, Gpu, Select, check_select, first_match

WATTS = "powerLimitWatts"
ECC = "ecc"
MAX_WATTS = 100_000  # above the range of any GPU; bounds the value when a GPU does not report its range


def _coerce_watts(value: Any) -> Any:
    """nvidia-smi prints a power limit as "500.00 W"."""
    watts = to_int(to_text(value).removesuffix("W") if isinstance(value, str) else value)
    return watts if _is_int(watts) else value


PER_GPU_FIELDS = (Field(WATTS, "power_limit_watts", (int,), coerce=_coerce_watts), Field(ECC, "ecc", (bool,)))
OVERRIDE_FIELDS = (SELECT_FIELD, *PER_GPU_FIELDS)
FIELDS = (*PER_GPU_FIELDS, Field("gpus", "gpus", (list,), OVERRIDE_FIELDS, coerce=to_exceptions, hint=selector_advice))


class Wanted(NamedTuple):
    """The settings of one GPU. None is not managed. `own_watts` and `own_ecc` mark values set by a selector."""

    watts: int | None = None
    ecc: bool | None = None
    own_watts: bool = False
    own_ecc: bool = False


class Override(NamedTuple):
    """The settings of the GPUs that match a selector. None means the host-wide value."""

    select: Select
    watts: int | None
    ecc: bool | None


class Settings(NamedTuple):
    """The host-wide power limit and ECC mode, and overrides for some GPUs."""

    watts: int | None = None
    ecc: bool | None = None
    gpus: tuple[Override, ...] = ()

    @property
    def is_empty(self) -> bool:
        """Whether the settings manage nothing, so that no GPU needs to be probed."""
        return self == Settings()

    def override_of(self, gpu: Gpu) -> Override | None:
        """Return the first override that matches the GPU."""
        index = first_match(tuple(entry.select for entry in self.gpus), gpu)
        return None if index is None else self.gpus[index]

    def of(self, gpu: Gpu) -> Wanted:
        """Return the GPU's settings: the first matching override, merged over the host-wide values."""
        override = self.override_of(gpu)
        if override is None:
            return Wanted(self.watts, self.ecc)
        return Wanted(
            self.watts if override.watts is None else override.watts,
            self.ecc if override.ecc is None else override.ecc,
            override.watts is not None,
            override.ecc is not None,
        )


def check(given: dict[str, Any]) -> Settings:
    """Validate settings in wire form. Raises Refused for values that are invalid on every GPU."""
    wire = strict(UNIT, FIELDS, given)
    overrides = []
    for index, entry in enumerate(wire.get("gpus", ())):
        path = f"gpus[{index}]"
        if "select" not in entry:
            raise Refused(f"{UNIT}: {path} has no select. Set it to an index, a UUID, a PCI address or all.")
        if WATTS not in entry and ECC not in entry:
            raise Refused(f"{UNIT}: {path} sets neither {WATTS} nor {ECC}. Set one, or remove the entry.")
        select = check_select(entry["select"], f"{UNIT}: {path}.select")
        overrides.append(Override(select, _check_watts(entry, f"{path}.{WATTS}"), entry.get(ECC)))
    return Settings(_check_watts(wire, WATTS), wire.get(ECC), tuple(overrides))


def _check_watts(given: dict[str, Any], path: str) -> int | None:
    watts: int | None = given.get(WATTS)
    if watts is not None and not 1 <= watts <= MAX_WATTS:
        shown = watts if watts < 1 else f"more than {MAX_WATTS}"
        raise Refused(f"{UNIT}: {path} is {shown}. Use a whole number of watts from 1 to {MAX_WATTS}.")
    return watts

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declare and check the settings of the mig-layout unit."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from ...engine.settings import Field, strict
from ...engine.unit_names import MIG_LAYOUT as UNIT
from ...errors import Refused
from ...formats.coercion import _join, to_int
from ...formats.gpu_selector import selector_advice, to_exceptions
from ...nvidia.gpu import SELECT_FIELD, Gpu, Select, check_select, first_match
from ...nvidia.mig.layout_syntax import Layout, parse_layout

# mig-parted's configurations, and YAML's `off` after a template made a string of it.
LAYOUT_ALIASES = {"all-disabled": "off", "all-enabled": "empty", "false": "off"}


def _coerce_layout(value: Any) -> Any:
    value = _join(value, ",")
    if isinstance(value, Mapping):
        counts = {_coerce_profile_names(name): to_int(count) for name, count in value.items()}
        return counts if len(counts) == len(value) else value
    return LAYOUT_ALIASES.get(value.lower(), _coerce_profile_names(value)) if isinstance(value, str) else value


def _coerce_profile_names(text: Any) -> Any:
    """Rewrite nvidia-smi's "MIG 1g.10gb+me" and the resource name nvidia.com/mig-1g.10gb.me as 1g.10gb+me."""
    if not isinstance(text, str):
        return text
    text = re.sub(r"(?:nvidia\.com/)?\bmig[- ](?=[0-9])", "", text.lower())
    return re.sub(r"(?<=gb)\.(?=me|gfx)", "+", text)


LAYOUT = Field("layout", "layout", (str, dict, bool), coerce=_coerce_layout)  # YAML reads an unquoted off as false
OVERRIDE_FIELDS = (
    SELECT_FIELD,
    LAYOUT._replace(spec={"required": True}),
)
FIELDS = (
    LAYOUT,
    Field("gpus", "gpus", (list,), OVERRIDE_FIELDS, coerce=to_exceptions, hint=selector_advice),
    Field("from", "", (str,)),
    Field("ignoreNewPods", "ignore_new_pods", (bool,)),
)


class Override(NamedTuple):
    """The layout of the GPUs that match a selector."""

    select: Select
    layout: Layout


class Settings(NamedTuple):
    """The host-wide layout and its overrides. If `layout` is None, GPUs that match no selector are not managed."""

    layout: Layout | None = None
    gpus: tuple[Override, ...] = ()
    ignore_new_pods: bool = False

    def of(self, gpu: Gpu) -> Layout | None:
        """Return the layout of the first override that matches the GPU, or else the host-wide layout."""
        index = first_match(tuple(entry.select for entry in self.gpus), gpu)
        return self.layout if index is None else self.gpus[index].layout


def check(given: dict[str, Any]) -> Settings:
    """Validate settings in wire form. Raises Refused for a missing or invalid layout."""
    wire = strict(UNIT, FIELDS, given)
    if "from" in wire:
        raise Refused(
            f"{UNIT}: 'from: {wire['from']}' was not resolved. The control plane or a FleetConfig replaces it "
            "with the pool's layout. Without them, set layout."
        )
    if "layout" not in wire and not wire.get("gpus"):
        raise Refused(f"{UNIT}: Either layout or gpus is required. Set one, or remove the unit.")
    overrides = []
    for index, entry in enumerate(wire.get("gpus", ())):
        path = f"{UNIT}: gpus[{index}]"
        if set(entry) != {"select", "layout"}:
            raise Refused(f"{path} needs both select and layout, as in {{select: 0, layout: all-1g.10gb}}.")
        select = check_select(entry["select"], f"{path}.select")
        overrides.append(Override(select, parse_layout(entry["layout"], f"{path}.layout")))
    layout = parse_layout(wire["layout"], f"{UNIT}: layout") if "layout" in wire else None
    return Settings(layout, tuple(overrides), wire.get("ignoreNewPods", False))

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The MIG gate: a host keeps its layout until the GPUs that would change are free.

`mig-layout` with `from: pool` takes the pool's layout. If a GPU in use would have to change, the whole host keeps
its current layout, so that it changes all at once and not GPU by GPU under its tenants.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ...module_utils.engine.unit_names import MIG_LAYOUT
from ...module_utils.nvidia.gpu import Gpu
from ...module_utils.nvidia.mig.layout_syntax import ALL, LISTED, Layout, Profile, parse_layout
from ...module_utils.nvidia.mig.model import format_layout
from ...module_utils.units.mig_layout.goal import profiles_match
from ...module_utils.units.mig_layout.settings import check
from ...module_utils.units.settings import refusal
from .policy import FROM


def gated_settings(settings: Mapping[str, Any], layout: Any, gpus: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Return the mig-layout settings with `layout` in place of `from`, or the current layout if the gate is closed.

    The settings must be valid with that layout. `gpus` is the list from host_info. It is empty if the host was not
    probed, and then the host itself leaves busy GPUs unchanged.
    """
    return allowed_settings({key: value for key, value in settings.items() if key != FROM} | {"layout": layout}, gpus)


def allowed_settings(wanted: dict[str, Any], gpus: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Return valid settings of mig-layout unchanged, or the current layout if a GPU in use would have to change."""
    # If no GPU is known to change, holding back would only hide the error of a GPU whose instances are unreadable.
    if not (any(_differs(gpu, wanted) for gpu in gpus) and any(blocks_change(gpu, wanted) for gpu in gpus)):
        return wanted
    present = [(gpu, current) for gpu in gpus if (current := _current_layout(gpu)) is not None]
    layouts = {format_layout(current) for _gpu, current in present}
    if len(layouts) == 1 and not any(map(has_unknown_layout, gpus)):
        return {"layout": layouts.pop()}
    return {"gpus": [{"select": {"uuid": gpu["uuid"]}, "layout": format_layout(current)} for gpu, current in present]}


def blocks_change(gpu: Mapping[str, Any], wanted: Mapping[str, Any]) -> bool:
    """Return whether a GPU is in use and not known to have the layout that these settings give it."""
    return _in_use(gpu) and (
        _differs(gpu, wanted) or (has_unknown_layout(gpu) and _wanted_layout(gpu, wanted) is not None)
    )


def _differs(gpu: Mapping[str, Any], wanted: Mapping[str, Any]) -> bool:
    """Return whether a GPU is known to have a layout other than the wanted one."""
    current = _current_layout(gpu)
    layout = _wanted_layout(gpu, wanted)
    return current is not None and layout is not None and not satisfies(current, layout)


def has_unknown_layout(gpu: Mapping[str, Any]) -> bool:
    """Return whether a GPU has MIG enabled but its instances could not be read."""
    return gpu.get("mig_mode") == "enabled" and gpu.get("layout") is None


def _current_layout(gpu: Mapping[str, Any]) -> Layout | None:
    """Return a GPU's current layout, or None if it has no MIG support or the layout is unknown."""
    text = gpu.get("layout")
    if not isinstance(text, str) or refusal(MIG_LAYOUT, {"layout": text}):
        return None
    return parse_layout(text, "layout")


def _in_use(gpu: Mapping[str, Any]) -> bool:
    """Return whether the GPU has a tenant. If the tenants are unreadable, its holds and processes decide."""
    if gpu.get("busy") is not None:
        return bool(gpu["busy"])
    return bool(gpu.get("allocations") or gpu.get("processes")) or gpu.get("processes", ()) is None


def _wanted_layout(gpu: Mapping[str, Any], wanted: Mapping[str, Any]) -> Layout | None:
    """Return the layout that the settings give a GPU, or None if they leave it alone."""
    index = gpu.get("selector_index", gpu.get("index"))
    identity = Gpu(
        index if isinstance(index, int) else -1, str(gpu.get("uuid")), str(gpu.get("pci")), str(gpu.get("name"))
    )
    return check(dict(wanted)).of(identity._replace(pci_id=str(gpu.get("pci_id"))))


def satisfies(current: Layout, wanted: Layout) -> bool:
    """Return whether a GPU's current layout satisfies the wanted one.

    An "all" layout is satisfied by any number of instances of its profile, because the GPU's capacity is not known
    here. The host adds a missing instance once the GPU is free, which destroys nothing.
    """
    if wanted.kind == ALL:
        profile = wanted.devices[0][0]
        return current.kind == LISTED and all(_is_same_profile(each, profile) for each, _count in current.devices)
    if current.kind != LISTED or wanted.kind != LISTED:
        return current.kind == wanted.kind
    return len(current.devices) == len(wanted.devices) and all(
        any(_is_same_profile(each, profile) and count == number for each, count in current.devices)
        for profile, number in wanted.devices
    )


def _is_same_profile(current: Profile, wanted: Profile) -> bool:
    """Return whether two names are the same profile. Firmware versions report different memory sizes for it."""
    return current.compute == wanted.compute and profiles_match(current, wanted)

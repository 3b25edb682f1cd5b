# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Split a unit's settings into entries by its fields, for the units that have no rules of their own.

An entry is a setting, a label, an item of a set, or one setting of the GPUs that a selector names. Its text is that
part of the settings, as JSON.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any

from ..engine.plan import Shareable, Unit
from ..engine.settings import is_free_mapping, strict
from ..engine.unit_names import CONTAINER_TOOLKIT, HUGEPAGES, NVIDIA_DRIVER
from ..errors import Refused
from ..nvidia.gpu import check_select

GPUS = "gpus"
LABELS = "labels"
PAGES = "pages"
PER_NUMA = "perNuma"
MIXED_COUNTS = (
    f"{HUGEPAGES}: The host has pages of another size with another {PER_NUMA}. Set the same value for both, or give "
    "both one count for each NUMA node."
)
SETS = ("components", "runtimes", "taints")
# Pairs of settings of which the later replaces the earlier. Each has the value that it needs for that, or None for any.
EXCLUSIONS: dict[str, tuple[dict[str, bool | None], ...]] = {
    NVIDIA_DRIVER: ({"version": None, "branch": None}, {"version": None, "hold": False}),
    CONTAINER_TOOLKIT: (
        {"version": None, "hold": False},
        {"cdi": False, "cdiOnly": True},
        {"cdi": False, "forceCdiOnly": True},
        {"cdiOnly": False, "forceCdiOnly": True},
    ),
}


def sharing_of(unit: Unit) -> Shareable:
    """Return the rules by which the settings of several writers merge in this unit."""
    return unit.sharing or Shareable(
        partial(_to_entries, unit),
        _to_settings,
        partial(_selected, unit),
        ordered=(f"{GPUS} ",),
        first_wins=True,
        excluded=partial(_excluded, unit.name),
    )


def selected_by(unit: Unit, part: Mapping[str, Any], entries: Mapping[str, str]) -> set[str]:
    """Return the names of the entries that a removal's settings select. Null selects a whole key. Raises Refused."""
    rules = sharing_of(unit)
    present = {} if is_free_mapping(unit.fields) else rules.to_settings(entries)
    whole = {key: present[key] for key, value in part.items() if value is None and key in present}
    named = {
        key: blank_nulls(value) for key, value in part.items() if value is not None or is_free_mapping(unit.fields)
    }
    return rules.selected({**named, **whole}, entries)


def blank_nulls(value: Any) -> Any:
    """Return settings with "" for each null, so that its name survives the checks."""
    if isinstance(value, Mapping):
        return {key: blank_nulls(item) for key, item in value.items()}
    return "" if value is None else value


def gpu_entry_name(entry: Mapping[str, Any]) -> str:
    """Return how the names of the parts of an entry of `gpus` begin."""
    return f"{GPUS} {_selector_name(entry)}"


def _to_entries(unit: Unit, settings: Mapping[str, Any]) -> dict[str, str]:
    wire = dict(strict(unit.name, unit.fields, settings))
    # perNuma says how to read the counts beside it, and no other writer's.
    counts = {key: {PER_NUMA: wire.get(PER_NUMA, False)} for key in wire if key.startswith(PAGES)}
    if counts:
        wire.pop(PER_NUMA, None)
    return {
        f"{key} {name}".strip(): json.dumps({key: part, **counts.get(key, {})})
        for key, value in wire.items()
        for name, part in _parts(key, value)
    }


def _parts(key: str, value: Any) -> Iterator[tuple[str, Any]]:
    """Yield each part of a setting with its name. An empty list is a part, because it may differ from no list."""
    if key == GPUS and value:
        yield from _gpu_parts(value)
    elif key == LABELS and value:
        yield from ((name, {name: text}) for name, text in value.items())
    elif key in SETS and value:  # a taint's key and effect identify it
        yield from ((re.sub(r"=[^:]*", "", str(item)), [item]) for item in value)
    else:
        yield "", value


def _gpu_parts(entries: list[dict[str, Any]]) -> Iterator[tuple[str, Any]]:
    first: dict[str, dict[str, Any]] = {}
    for entry in entries:
        first.setdefault(_selector_name(entry), entry)
    for selector, entry in first.items():
        select = {key: value for key, value in entry.items() if key == "select"}
        if entry == select:
            yield selector, [entry]
        yield from ((f"{selector} {key}", [{**select, key: entry[key]}]) for key in entry if key not in select)


def _selector_name(entry: Mapping[str, Any]) -> str:
    return json.dumps(entry.get("select"), sort_keys=True, separators=(",", ":")).lower()


def _to_settings(entries: Mapping[str, str]) -> dict[str, Any]:
    """Raises Refused."""
    settings: dict[str, Any] = {}
    for key, part in (item for text in entries.values() for item in json.loads(text).items()):
        if key == PER_NUMA and settings.get(key, part) != part:
            raise Refused(MIXED_COUNTS)
        if key == LABELS:
            settings.setdefault(key, {}).update(part)
        elif key in (GPUS, *SETS):
            settings.setdefault(key, []).extend(part)
        else:
            settings[key] = part
    if GPUS in settings:
        by_selector: dict[str, dict[str, Any]] = {}
        for entry in settings[GPUS]:
            by_selector.setdefault(_selector_name(entry), {}).update(entry)
        # A GPU uses only its first entry, so one for a single GPU goes first unless that hides a setting.
        keys = {key for entry in by_selector.values() for key in entry}
        settings[GPUS] = sorted(by_selector.values(), key=lambda it: not (single_gpu_kind(it) and it.keys() == keys))
    return settings


def single_gpu_kind(entry: Mapping[str, Any]) -> str:
    """Return how an entry of `gpus` selects its one GPU, or "" if it may select several. Raises Refused."""
    kind = check_select(entry["select"], "select").kind if "select" in entry else ""
    return kind if kind in ("index", "uuid", "pci") else ""


def _selected(unit: Unit, given: Mapping[str, Any], entries: Mapping[str, str]) -> set[str]:
    """Values do not matter. A selector alone selects all settings of its entry."""
    named = _to_entries(unit, given)
    selectors = tuple(f"{name} " for name in named if name.startswith(f"{GPUS} "))
    return {name for name in entries if name in named or name.startswith(selectors)}


def _excluded(unit: str, given: Mapping[str, str], entries: Mapping[str, str]) -> set[str]:
    new = _to_settings(given)
    old = _to_settings(entries)
    return {
        earlier
        for pair in EXCLUSIONS.get(unit, ())
        for later, earlier in (tuple(pair), tuple(reversed(pair)))
        if _has(new, later, pair[later]) and _has(old, earlier, pair[earlier]) and earlier not in new
    }


def _has(settings: Mapping[str, Any], key: str, value: bool | None) -> bool:
    return key in settings and value in (None, settings[key])

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The entries of shared kernel modules: `"module tun": "load"` (or "blacklist"), `"option kvm.x": "x=1"`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...engine.plan import Shareable
from ...engine.settings import strict
from ...engine.unit_names import KERNEL_MODULES
from ...system.kernel.modprobe import MANAGED_CONF, parse_modprobe, parse_options, split_options
from .settings import FIELDS, LOAD, check


def _to_entries(settings: Mapping[str, Any]) -> dict[str, str]:
    modules = check(dict(settings))
    entries = {f"module {name}": "load" for name in modules.load}
    entries.update({f"module {name}": "blacklist" for name in modules.blacklist})
    for name, line in modules.options.items():
        entries.update({f"option {name}.{parse_options(word)[0][0]}": word for word in split_options(line)})
    return entries


def _to_settings(entries: Mapping[str, str]) -> dict[str, Any]:
    settings: dict[str, Any] = {}
    options: dict[str, list[str]] = {}
    for name, value in entries.items():
        kind, module = _kind_and_module(name)
        if kind == "module":
            settings.setdefault(value, []).append(module)
        else:
            options.setdefault(module, []).append(value)
    settings = {field: sorted(modules) for field, modules in settings.items()}
    if options:
        settings["options"] = {module: " ".join(words) for module, words in options.items()}
    return settings


def _selected(given: Mapping[str, Any], entries: Mapping[str, str]) -> set[str]:
    """Values do not matter. A module with an empty options line selects all its options."""
    options = strict(KERNEL_MODULES, FIELDS, given).get("options", {})
    whole = {str(module).replace("-", "_") for module, line in options.items() if line in (None, "")}
    lines = {module: line for module, line in options.items() if line not in (None, "")}
    selected = _to_entries({**given, "options": lines})
    named = set()
    for name, value in entries.items():
        kind, module = _kind_and_module(name)
        if selected.get(name) == value or (kind == "option" and (name in selected or module in whole)):
            named.add(name)
    return named


def _kind_and_module(name: str) -> tuple[str, str]:
    return name.partition(" ")[0], name.partition(" ")[2].partition(".")[0]


def _boot_settings(texts: list[str]) -> list[dict[str, Any]]:
    loads: list[dict[str, Any]] = [{"load": [line]} for line in texts[0].splitlines()]
    return loads + [
        {line.command: {line.module: line.rest} if line.command == "options" else [line.module]}
        for line in parse_modprobe(MANAGED_CONF, texts[1])
    ]


SHARING = Shareable(_to_entries, _to_settings, _selected, (LOAD, MANAGED_CONF), _boot_settings)

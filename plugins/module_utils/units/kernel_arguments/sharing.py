# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The entries of shared kernel arguments: `"mitigations": "mitigations=off"`, under the setting that each changes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...engine.plan import Shareable
from ...engine.unit_names import KERNEL_ARGUMENTS
from ...formats.cmdline import flatten_groups, groups, name, unquoted
from ...formats.cmdline_effect import settings_of
from ...system.boot.grub import drop_in_groups
from ...system.boot.loader import drop_in
from .settings import check


def _to_entries(settings: Mapping[str, Any]) -> dict[str, str]:
    arguments: dict[str, list[str]] = {}
    for group in groups(check(dict(settings)).arguments):
        arguments.setdefault(" ".join(settings_of(group)), []).extend(group)
    return {setting: " ".join(values) for setting, values in arguments.items()}


def _to_settings(entries: Mapping[str, str]) -> dict[str, Any]:
    if not entries:
        return {}
    return {"arguments": " ".join(entries.values()).split()}


def _selected(given: Mapping[str, Any], entries: Mapping[str, str]) -> set[str]:
    """A name without a value selects all arguments of that name."""
    named = _to_entries(given)
    bare = {name(text) for text in named.values() if "=" not in text}
    return {setting for setting, text in entries.items() if setting in named or name(text) in bare}


def _boot_settings(texts: list[str]) -> list[dict[str, Any]]:
    return [{"arguments": [unquoted(word) for word in flatten_groups(drop_in_groups(texts[0]))]}]


SHARING = Shareable(
    _to_entries, _to_settings, _selected, (drop_in(KERNEL_ARGUMENTS),), _boot_settings, ordered=("console=",)
)

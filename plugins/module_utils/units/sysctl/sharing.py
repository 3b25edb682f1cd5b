# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The entries of shared sysctl settings: `"vm.swappiness": "10"`, under the key's canonical name."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...engine.plan import Shareable
from ...system.kernel.parameters import PROC_SYS, parse_file
from .plan import FILE
from .settings import check


def _to_entries(settings: Mapping[str, Any]) -> dict[str, str]:
    return {key.name: key.value for key in check(dict(settings)).keys}


def _selected(given: Mapping[str, Any], entries: Mapping[str, str]) -> set[str]:
    return _to_entries(dict.fromkeys(given, 0)).keys() & entries.keys()


def _boot_settings(texts: list[str]) -> list[dict[str, Any]]:
    return [{path.removeprefix(f"{PROC_SYS}/"): value} for path, value in parse_file(texts[0]).items()]


SHARING = Shareable(_to_entries, dict, _selected, (FILE,), _boot_settings)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Compare the keys of two results, at any depth."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

# Ansible adds these to a task's result, or takes them out.
OF_ANSIBLE = {"invocation", "warnings", "deprecations", "exception", "ansible_parsed"}
# One of these names an entry of a list, so that another entry cannot make up for its lost key.
NAMES = ("unit", "allocation_id")


def key_paths(value: Any, path: str = "") -> Iterator[str]:
    """Yield the path of each key, such as `.units[sysctl].steps[].done`."""
    if isinstance(value, dict):
        for key, item in value.items():
            yield f"{path}.{key}"
            yield from key_paths(item, f"{path}.{key}")
    elif isinstance(value, list):
        for entry in value:
            yield from key_paths(entry, f"{path}[{_name_of(entry)}]")


def _name_of(entry: Any) -> str:
    if not isinstance(entry, dict):
        return ""
    return next((str(entry[key]) for key in NAMES if key in entry), "")


def lost_keys(released: dict[str, Any], current: dict[str, Any]) -> list[str]:
    """Return the paths that only `released` has, without those below another lost one."""
    lost = set(key_paths(released)) - set(key_paths(current))
    below = tuple(path + separator for path in lost for separator in ".[")
    return sorted(path for path in lost if not path.startswith(below))


def without_ansibles_keys(result: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in result.items() if key not in OF_ANSIBLE}

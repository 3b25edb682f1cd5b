# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Merge and validate a host's labels. Its own override its pool's, and `pool`, `site` and `class` override both."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .errors import InputError, child_path, describe_value, value_error
from .label_expression import KEY, label_text

FIXED_LABELS = {"pool": "name", "site": "site", "class": "class"}  # the pool key that sets each label
DECIDED = "bcd.dev/when."  # with a unit's name, a label that decides its `when` (see discovery.py)
MAX_LABEL_LENGTH = 1024  # characters of a label's value


def labels_of(pool: Mapping[str, Any], own: Mapping[str, Any] | None = None) -> dict[str, Any]:
    """Return all labels of a host, given its pool and its own labels. Does not validate them."""
    fixed = {label: pool[key] for label, key in FIXED_LABELS.items() if key in pool}
    return {**(pool.get("labels") or {}), **(own or {}), **fixed}


def label_errors(given: Any, path: str, pool: Mapping[str, Any]) -> list[InputError]:
    """Return the errors in the labels of a pool, or of one of its hosts."""
    if not isinstance(given, dict):
        return [value_error(path, "a mapping of labels", given)]
    errors = []
    for key, value in given.items():
        key_path = child_path(path, key)
        if not KEY.fullmatch(key):
            errors.append(
                InputError(
                    key_path,
                    "Invalid label key: use letters, digits, dots, /, - or _, starting with a letter or digit.",
                )
            )
        elif isinstance(value, (dict, list)) or value is None or len(label_text(value)) > MAX_LABEL_LENGTH:
            expected = f"a string of at most {MAX_LABEL_LENGTH} characters, a number or a boolean"
            errors.append(value_error(key_path, expected, value))
        elif key in FIXED_LABELS and FIXED_LABELS[key] in pool and value != pool[FIXED_LABELS[key]]:
            errors.append(
                InputError(
                    key_path,
                    f"The label is {describe_value(value)}, "
                    f"but the pool sets it to {describe_value(pool[FIXED_LABELS[key]])}. Remove the label.",
                )
            )
    return errors

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state directory, and the format of its files: one JSON object with the version of its schema."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from typing import Any

from ..errors import NewerState, StepFailed
from ..limits import limit_error, parse_int

STATE = "/var/lib/bcd-hostconfig"
VERSION = 1
JOIN_RECORD = f"{STATE}/join-record.json"  # the node's identity, signed by its control plane
JOIN_TOKEN = f"{STATE}/k8s/bootstrap-token"  # mode 0600; for a pass whose caller cannot supply the token
AGENT = f"{STATE}/agent.json"  # the result of the agent's last run
IMAGE_MARKER = "/run/bcd-hostconfig/image"  # a virtual machine is being prepared as an image in this boot
ROLLOUT_PLAN = f"{STATE}/rollout-plan.json"  # the changes that a rollout intends to make
# The health check's findings, its cordon, and the marker that it keeps work off the host
HEALTH_RECORD = f"{STATE}/health.json"
HEALTH_CORDON = f"{STATE}/kube-node-health.json"
QUARANTINE = f"{STATE}/quarantine.json"


def parse(path: str, text: str, is_valid: Callable[[dict[str, Any]], bool], lost: str = "") -> dict[str, Any]:
    """Parse a state file. `is_valid` checks its shape, and `lost` describes the cost of moving the file away.

    Raises StepFailed, not retryable, if the file is damaged, and its subclass NewerState if a newer release wrote
    it.
    """
    record = _load(text)
    version = record.get("version")
    if has_shape(version, int) and version == VERSION and is_valid(record):
        return record
    cost = f" ({lost})" if lost else ""
    if has_shape(version, int) and record["version"] > VERSION:
        raise NewerState(
            f"{path} was written by a newer release: it has format version {version}, and this release reads version "
            f"{VERSION}. Upgrade the collection and the bcd program, or move the file away{cost}.",
            retryable=False,
        )
    raise StepFailed(
        f"{path} is not a valid state file of version {VERSION}. Inspect it, then move it away{cost}.", retryable=False
    )


def has_shape(value: Any, shape: Any) -> bool:
    """Return whether a JSON value matches a shape, at every depth.

    A shape is a type, None, a tuple of alternatives, `[shape]` for a list, `{str: shape}` for a mapping with any keys,
    or `{"key": shape, ...}` for a mapping with those keys. A missing key counts as None, and other keys are ignored.
    """
    if isinstance(shape, tuple):
        return any(has_shape(value, alternative) for alternative in shape)
    if isinstance(shape, list):
        return isinstance(value, list) and all(has_shape(item, shape[0]) for item in value)
    if isinstance(shape, dict):
        if not isinstance(value, dict):
            return False
        fields = dict.fromkeys(value, shape[str]) if str in shape else shape
        return all(has_shape(value.get(key), inner) for key, inner in fields.items())
    return value is None if shape is None else isinstance(value, shape) and isinstance(value, bool) == (shape is bool)


def _load(text: str) -> dict[str, Any]:
    """Return the JSON object in the text, or {} unless it is one that bcd could have written."""
    try:
        text.encode("utf-8")  # rejects binary data
        record = json.loads(text, parse_int=parse_int, parse_constant=parse_int)  # rejects NaN and Infinity
        if "\\u" in text:
            json.dumps(record, ensure_ascii=False).encode("utf-8", "surrogateescape")  # rejects a lone surrogate
    except (ValueError, RecursionError):
        return {}
    return record if isinstance(record, dict) and not limit_error(record) else {}


def render(record: Mapping[str, Any]) -> str:
    """Return the text of a state file."""
    return json.dumps({"version": VERSION, **record}, indent=1) + "\n"

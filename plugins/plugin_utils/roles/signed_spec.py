# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read a signed spec on the controller, to decide which tasks and secrets a host needs. Only hosts verify it."""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping
from typing import Any

from ...module_utils.errors import Refused
from ...module_utils.trust.envelope import parse_desired_state


def read_unverified(spec: Any) -> dict[str, Any]:
    """Return the spec's `node_id` and `generation`, and its `units` and `devices` if it manages them.

    Return {} for a malformed spec. The host refuses it and reports the reason.
    """
    try:
        body = parse_desired_state(base64.b64decode(_envelope(spec)["body"].encode(), validate=True))
    except (AttributeError, KeyError, TypeError, ValueError, Refused):
        return {}
    content: dict[str, Any] = {"node_id": body.node_id, "generation": body.generation}
    if body.host is not None:
        content["units"] = body.host
    if body.devices is not None:
        content["devices"] = list(body.devices)
    return content


def _envelope(spec: Any) -> Mapping[str, Any]:
    """Return the envelope as a mapping. A variable from the command line may hold it as JSON text."""
    envelope = json.loads(spec) if isinstance(spec, str) else spec
    if not isinstance(envelope, Mapping):
        raise TypeError
    return envelope


def value_of(variables: Mapping[str, Any], name: str) -> Any:
    """Return a host variable, or None if it is undefined or cannot be evaluated."""
    if name not in variables:
        return None
    try:
        value = variables[name]
        _require_defined(value)
    except Exception:  # noqa: BLE001  # the exception depends on the lookup and the Ansible version
        return None
    return value


def _require_defined(value: Any) -> None:
    """Raise the error of an undefined value at any depth. Such a value raises only when it is used."""
    json.dumps(value, default=str)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The host_intent module: verify a signed spec on this host and report its content."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...converge.node_spec.gate import verify_spec
from ...converge.result import error_result
from ...converge.session import needs_helper
from ...engine import host as machine
from ...engine.predicted_host import PredictedHost
from ...errors import BcdError, StepFailed
from ...formats.redaction import NOT_SHOWN, hide_value
from ..helper_client.client import call_helper

NEEDS_ROOT = (
    "Only root can read this host's pins to verify the signed spec. Set become: true, or enroll the host with the "
    "helper."
)


def intent_result(signed_spec: Mapping[str, Any]) -> dict[str, Any]:
    """Return the spec's content, or the reason this host rejects it. The spec is not recorded."""

    try:
        if needs_helper():
            return call_helper("host.intent", signed_spec=signed_spec, check=False)
        return _describe_spec(signed_spec)
    except BcdError as error:
        return error_result(error)


def _describe_spec(signed_spec: Mapping[str, Any]) -> dict[str, Any]:

    intent = verify_spec(PredictedHost(machine.open_machine()), signed_spec)
    if intent is None or not intent.verified:
        raise StepFailed(NEEDS_ROOT, retryable=False)
    return {
        "changed": False,
        "node_id": intent.node_id,
        "generation": intent.generation,
        "units": None if intent.host is None else {unit: dict(settings) for unit, settings in intent.host.items()},
        "devices": None if intent.devices is None else [_without_values(assignment) for assignment in intent.devices],
    }


def _without_values(assignment: Mapping[str, Any]) -> dict[str, Any]:
    """Hide the values of an assignment's env lines, which no result may show."""
    if "env" not in assignment:
        return dict(assignment)
    env = assignment["env"]
    if not isinstance(env, list):
        return {**assignment, "env": NOT_SHOWN}
    return {**assignment, "env": [hide_value(line) for line in env]}

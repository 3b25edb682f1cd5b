# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse a NodeSpec, unsigned or in a signed envelope. Only the host verifies a signature and checks units' settings."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import Any, NamedTuple

from ...module_utils.app.run.agreement import without_nulls
from ...module_utils.errors import Refused
from ...module_utils.formats.coercion import normalize_keys, to_int
from ...module_utils.formats.spec_file import MAX_SPEC_BYTES, TOO_LARGE, parse_spec_file
from ...module_utils.formats.strict_json import excerpt
from ...module_utils.holds import assignment
from ...module_utils.holds.options import normalize_options
from ...module_utils.trust import envelope
from ..fleet.errors import InvalidInput
from ..fleet.wire_section import from_section

KEYS = ("kind", "node_id", "generation", "host", "devices", "acknowledge")
KINDS = ("NodeSpec", "DesiredState")


class NodeSpec(NamedTuple):
    """`host` and `devices` have the module option that carries the section, and are empty if the spec lacks it."""

    host: dict[str, Any]
    devices: dict[str, Any]
    node_id: str | None = None
    generation: int | None = None
    is_signed: bool = False
    acknowledge: list[str] | None = None
    sha256: str | None = None

    def identity(self) -> dict[str, Any]:
        """Return those of the options `node_id` and `generation` that the spec sets."""
        return dict(without_nulls({"node_id": self.node_id, "generation": self.generation}))


def parse_node_spec(data: bytes) -> NodeSpec:
    """Parse the content of a file. Raises Refused, with a message that quotes no `env` line."""
    if len(data) > MAX_SPEC_BYTES:
        raise Refused(f"The file {TOO_LARGE}")
    try:
        fields = normalize_keys(parse_spec_file(data), (*KEYS, *envelope.FIELDS, envelope.BUNDLE))
    except ValueError as error:
        raise Refused(str(error)) from None
    acknowledge = fields.pop("acknowledge", None)  # it changes no hold, so it needs no signature
    if acknowledge is not None and not _is_list_of(acknowledge, str):
        raise Refused("acknowledge must be a list of event ids.")
    is_signed = any(name in fields for name in envelope.FIELDS)
    spec = _parse_signed(fields) if is_signed else _parse_unsigned(fields)
    if not spec.host and not spec.devices and acknowledge is None:
        raise Refused("The spec requests nothing. Add host, devices or acknowledge.")
    return spec._replace(acknowledge=acknowledge, sha256=hashlib.sha256(data).hexdigest())


def _parse_signed(fields: Mapping[str, Any]) -> NodeSpec:
    body = envelope.parse_desired_state(envelope.parse_envelope(fields).body)
    spec = NodeSpec({}, {}, body.node_id, body.generation, is_signed=True)
    if body.host is not None:
        spec.host["signed_spec"] = fields
    if body.devices is not None:
        _check_devices(list(body.devices))
        spec.devices["signed_spec"] = fields
    return spec


def _parse_unsigned(fields: Mapping[str, Any]) -> NodeSpec:
    if unknown := sorted(fields.keys() - KEYS):
        raise Refused(f"Unknown key {excerpt(unknown[0])!r}. Valid keys: {', '.join(KEYS)}.")
    if fields.get("kind", KINDS[0]) not in KINDS:
        raise Refused(f"kind must be {' or '.join(KINDS)}.")
    spec = NodeSpec({}, {}, _parse_node_id(fields.get("node_id")), _parse_generation(fields.get("generation")))
    if "host" in fields:
        spec.host.update(_host_option(fields["host"]))
    if "devices" in fields:
        _check_devices(fields["devices"])
        spec.devices["assignments"] = fields["devices"]
    return spec


def _parse_node_id(value: Any) -> str | None:
    if value is None or (isinstance(value, str) and envelope.NODE_ID.fullmatch(value)):
        return value
    raise Refused(f"Invalid node_id {excerpt(repr(value))}: use a string of up to 128 letters, digits or _.:-.")


def _parse_generation(value: Any) -> int | None:
    if value is None:
        return None
    number = to_int(value)  # protobuf's JSON writes a 64-bit integer as a string
    if isinstance(number, bool) or not isinstance(number, int) or not 0 <= number <= envelope.MAX_INTEGER:
        raise Refused(f"Invalid generation {excerpt(repr(value))}: use a non-negative 64-bit integer.")
    return number


def _host_option(host: Any) -> dict[str, Any]:
    if isinstance(host, dict):  # as in a file for `bcd converge --spec`
        for unit, settings in host.items():
            if not isinstance(settings, dict):
                raise Refused(f"host: The settings of {excerpt(unit)!r} must be a mapping ({{}} for no settings).")
        return {"units": host}
    if not isinstance(host, list):
        raise Refused("host must be a list of {unit, settings}. Omit it to leave the units alone.")
    try:
        from_section(host)
    except InvalidInput as invalid:
        first = invalid.errors[0]
        raise Refused(f"host{first.path.removeprefix('$')}: {first.text}") from None
    return {"wire_units": host}


def _check_devices(devices: Any) -> None:
    """The host would refuse malformed assignments only after it has applied the units."""
    if not _is_list_of(devices, dict):
        raise Refused("devices must be a list of assignments. Omit it to leave the holds alone.")
    try:
        assignment.check(without_nulls(normalize_options({"assignments": devices})))
    except Refused as error:
        raise Refused(error.message.removeprefix("devices: ").replace("assignments[", "devices[")) from None


def _is_list_of(value: Any, kind: type) -> bool:
    return isinstance(value, list) and all(isinstance(item, kind) for item in value)

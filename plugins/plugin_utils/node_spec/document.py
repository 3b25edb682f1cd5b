# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse a NodeSpec, unsigned or in a signed envelope. Only the host verifies a signature and checks units' settings."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import Any, NamedTuple

from ...module_utils.converge.node_spec.agreement import without_nulls
from ...module_utils.errors import Refused
from ...module_utils.formats.coercion import normalize_keys, to_int
from ...module_utils.formats.spec_file import MAX_SPEC_BYTES, TOO_LARGE, parse_spec_file
from ...module_utils.formats.strict_json import excerpt
from ...module_utils.holds.rejected import split_assignments
from ...module_utils.trust import envelope
from ..fleet.errors import InvalidInput
from ..fleet.wire_section import from_section

KEYS = (*envelope.SPEC_KEYS, "acknowledge")
NOT_SIGNED_AS_COMPLETE = (
    'The signed body lacks {section}, so that section is left alone. To empty it, sign a body with "complete": true.'
)


class NodeSpec(NamedTuple):
    """`host` and `devices` have the module options that carry the section, and are empty if the spec lacks it."""

    host: dict[str, Any]
    devices: dict[str, Any]
    node_id: str | None = None
    generation: int | None = None
    is_signed: bool = False
    acknowledge: list[str] | None = None
    sha256: str | None = None
    is_complete: bool = False
    is_bare: bool = False  # it acknowledges events, has a generation, and omits both sections
    skipped: tuple[str, ...] = ()  # the sections for other subsystems
    warnings: tuple[str, ...] = ()

    def identity(self) -> dict[str, Any]:
        """Return those of the options `node_id`, `generation`, `complete` and `node_spec` that the spec sets."""
        options = {"node_id": self.node_id, "generation": self.generation, "complete": self.is_complete or None}
        if self.is_bare:
            options["node_spec"] = "acknowledgement"
        elif not (self.is_complete or self.is_signed):
            options["node_spec"] = "given"
        return dict(without_nulls(options))


def parse_node_spec(data: bytes, is_complete: bool = False) -> NodeSpec:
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
    if is_signed:
        spec = _parse_signed(fields, is_complete)
    else:
        spec = _parse_unsigned(fields, is_complete, acknowledges=acknowledge is not None)
    if not spec.host and not spec.devices and acknowledge is None:
        raise Refused("The spec requests nothing. Add host, devices or acknowledge.")
    return spec._replace(acknowledge=acknowledge, sha256=hashlib.sha256(data).hexdigest())


def _parse_signed(fields: Mapping[str, Any], is_complete: bool) -> NodeSpec:
    """Only the body can say that a section which it lacks is empty."""
    body = envelope.parse_desired_state(envelope.parse_envelope(fields).body)
    spec = NodeSpec(
        {},
        {},
        body.node_id,
        body.generation,
        is_signed=True,
        is_complete=is_complete or body.complete,
        skipped=body.skipped,
    )
    if body.host is not None:
        spec.host["signed_spec"] = fields
    if body.devices is not None:
        _devices_options(list(body.devices), spec.is_complete)
        spec.devices["signed_spec"] = fields
    if spec.is_complete and not (spec.host and spec.devices):
        return spec._replace(warnings=(NOT_SIGNED_AS_COMPLETE.format(section="devices" if spec.host else "host"),))
    return spec


def _parse_unsigned(fields: Mapping[str, Any], is_complete: bool, *, acknowledges: bool) -> NodeSpec:
    if unknown := sorted(fields.keys() - KEYS):
        raise Refused(f"Unknown key {excerpt(unknown[0])!r}. Valid keys: {', '.join(KEYS)}.")
    if fields.get("kind", "") not in ("", *envelope.SPEC_KINDS):
        raise Refused(f"kind must be {' or '.join(envelope.SPEC_KINDS)}.")
    if not isinstance(fields.get("complete", False), bool):
        raise Refused("complete must be true or false.")
    spec = NodeSpec(
        {},
        {},
        _parse_node_id(fields.get("node_id")),
        _parse_generation(fields.get("generation")),
        is_complete=_is_complete(fields, default=is_complete),
        skipped=envelope.skipped_sections(fields),
    )
    is_bare = acknowledges and "host" not in fields and "devices" not in fields
    if is_bare and not spec.generation:
        return spec._replace(is_complete=False)
    if spec.is_complete:
        if not spec.generation:  # an empty message has 0, and would empty the host
            raise Refused("A complete spec needs a generation of 1 or more.")
        if is_bare:  # it never removes a unit, and the host decides on the holds
            return spec._replace(devices={"assignments": []}, is_bare=True)
        fields = {"host": [], "devices": [], **fields}
    if "host" in fields:
        spec.host.update(_host_option(fields["host"], spec.is_complete))
    if "devices" in fields:
        spec.devices.update(_devices_options(fields["devices"], spec.is_complete))
    return spec


def _is_complete(fields: Mapping[str, Any], *, default: bool) -> bool:
    if default and "host" in fields and "devices" in fields:  # protobuf may write every field, and false if not set
        return True
    return bool(fields.get("complete", default))


def _parse_node_id(value: Any) -> str | None:
    if value in (None, ""):  # protobuf may write a field that is not set
        return None
    if isinstance(value, str) and envelope.NODE_ID.fullmatch(value):
        return value
    raise Refused(f"Invalid node_id {excerpt(repr(value))}: use a string of up to 128 letters, digits or _.:-.")


def _parse_generation(value: Any) -> int | None:
    if value is None:
        return None
    number = to_int(value)  # protobuf's JSON writes a 64-bit integer as a string
    if isinstance(number, bool) or not isinstance(number, int) or not 0 <= number <= envelope.MAX_INTEGER:
        raise Refused(f"Invalid generation {excerpt(repr(value))}: use a non-negative 64-bit integer.")
    return number


def _host_option(host: Any, is_complete: bool) -> dict[str, Any]:
    if isinstance(host, dict):  # as in a file for `bcd converge --spec`
        for unit, settings in host.items():
            if not isinstance(settings, dict):
                raise Refused(f"host: The settings of {excerpt(unit)!r} must be a mapping ({{}} for no settings).")
        return {"units": host}
    if not isinstance(host, list):
        effect = "remove every unit" if is_complete else "leave the units alone"
        raise Refused(f"host must be a list of {{unit, settings}}. Omit it to {effect}.")
    try:
        from_section(host)
    except InvalidInput as invalid:
        first = invalid.errors[0]
        raise Refused(f"host{first.path.removeprefix('$')}: {first.text}") from None
    return {"wire_units": host}


def _devices_options(devices: Any, is_complete: bool) -> dict[str, Any]:
    """A malformed assignment fails alone. Raises Refused for one without an id, before the host applies any unit."""
    if not _is_list_of(devices, dict):
        effect = "release every hold" if is_complete else "leave the holds alone"
        raise Refused(f"devices must be a list of assignments. Omit it to {effect}.")
    valid, rejected = split_assignments(devices)
    return {"assignments": valid, "rejected": rejected} if rejected else {"assignments": valid}


def _is_list_of(value: Any, kind: type) -> bool:
    return isinstance(value, list) and all(isinstance(item, kind) for item in value)

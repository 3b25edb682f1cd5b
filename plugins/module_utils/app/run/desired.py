# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The options of both sections, from a spec file or from the last accepted configuration."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.root_config import read_root_file
from ...engine.state_files import StateFiles
from ...errors import Refused
from ...formats.coercion import to_list
from ...trust.acceptance import why_signature_required
from ...trust.accepted_spec import ACCEPTED_STATE_FILE, JOIN_RECORD_FILE, parse
from ...trust.config import is_config_empty, read_pins
from ...trust.envelope import parse_desired_state, parse_envelope
from ..exit_status import UsageError
from .accepted_input import KEPT_DEVICES, KEPT_HOST, agent_limit
from .options import HOLDS_OPTIONS, SECTION_OPTIONS

SECTIONS = ("host", "devices")


class Sections(NamedTuple):
    """The options of each section, or None to skip it. `why` names their source, or explains why there are none."""

    host: Mapping[str, Any] | None
    devices: Mapping[str, Any] | None
    why: str = ""


def from_spec(spec: Mapping[str, Any]) -> Sections:
    """Return the sections of an unsigned spec. Raises UsageError."""
    unknown = sorted(set(spec) - set(SECTIONS))
    if unknown or not spec:
        error = f"has an unknown section {unknown[0]!r}" if unknown else "has no sections"
        raise UsageError(f"The spec {error}. Use host (a mapping of units to their settings), devices, or both.")
    host, devices = spec.get("host"), spec.get("devices") and to_list(spec["devices"])
    if "host" in spec and not isinstance(host, dict):
        raise UsageError("host in the spec must be a mapping of units to their settings. Use {} to remove all units.")
    if "devices" in spec and not (isinstance(devices, list) and all(isinstance(each, dict) for each in devices)):
        raise UsageError("devices in the spec must be a list of assignments. Use [] to release all holds.")
    return Sections(
        {**SECTION_OPTIONS, "units": host} if "host" in spec else None,
        {**HOLDS_OPTIONS, "assignments": devices} if "devices" in spec else None,
    )


def from_signed_spec(envelope: Mapping[str, Any]) -> Sections:
    """Return the sections that a signed spec has. The pass verifies the spec before it uses any content."""

    try:
        spec = parse_desired_state(parse_envelope(envelope).body)
    except Refused as error:
        raise UsageError(error.message) from None
    return Sections(
        None if spec.host is None else {**SECTION_OPTIONS, "signed_spec": envelope},
        None if spec.devices is None else {**HOLDS_OPTIONS, "signed_spec": envelope},
    )


# -- the last accepted configuration


def accepted_config(host: Host) -> Sections:
    """Return the last accepted configuration. Raises Refused or StepFailed if it cannot be read.

    A signed spec is only parsed here. The pass that applies it verifies it.
    """
    records = StateFiles(host)
    accepted = records.asked()
    memory = _required_spec_record(host)
    if memory is None:
        units = accepted.get("units", records.applied() or None)
        assignments = accepted.get("devices", {}).get("assignments")
        why = (
            "This host has no accepted configuration yet."
            if units is None and assignments is None
            else "last accepted configuration"
        )
        return Sections(
            None if units is None else _host_options({"units": units}, accepted),
            None if assignments is None else _devices_options({}, accepted),
            why,
        )
    if memory.envelope is None:
        return Sections(None, None, "This host requires a signed spec and has not accepted one yet.")

    spec = parse_desired_state(parse_envelope(memory.envelope).body)
    signed = {"signed_spec": memory.envelope, "generation": None}
    node_id = spec.node_id if accepted.get("host", {}).get("node_id") else None  # re-enrolling changes the id
    return Sections(
        None if spec.host is None else _host_options({**signed, "node_id": node_id}, accepted),
        None if spec.devices is None else _devices_options({**signed, "assignments": None, "node_id": None}, accepted),
        f"signed spec of generation {spec.generation}",
    )


def _required_spec_record(host: Host) -> Any:
    """Return the record of accepted signed specs if the host requires signatures, otherwise None."""
    root = None if is_config_empty(host) else read_pins(host)
    if not root:
        return None

    memory = parse(read_root_file(host, ACCEPTED_STATE_FILE))
    return memory if why_signature_required(root, read_root_file(host, JOIN_RECORD_FILE), memory) else None


def _host_options(spec: Mapping[str, Any], accepted: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the options of host_section, with the lowest disruption allowed for the section or any unit."""
    stored = _select(accepted.get("host", {}), KEPT_HOST)
    return {**SECTION_OPTIONS, **stored, **spec, "max_disruption": agent_limit(accepted), "unattended": True}


def _devices_options(spec: Mapping[str, Any], accepted: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the options of cdi_holds."""
    stored = _select(accepted.get("devices", {}), KEPT_DEVICES)
    return {**HOLDS_OPTIONS, **stored, **spec, "unattended": True}


def _select(options: Mapping[str, Any], names: Iterable[str]) -> dict[str, Any]:
    return {name: options.get(name) for name in names}

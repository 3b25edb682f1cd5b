# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The options of both sections, from a spec file or from the last accepted configuration."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.root_config import read_root_file
from ...engine.state_files import StateFiles
from ...engine.unit_names import ORDER
from ...errors import Refused
from ...formats.coercion import to_list
from ...trust.config import MANAGED_OUTSIDE, is_config_empty, manages_units, read_pins
from ...trust.envelope import parse_desired_state, parse_envelope
from ..exit_status import UsageError
from ..options import HoldsOptions, Origin, SectionOptions

SECTIONS = ("host", "devices")


class Sections(NamedTuple):
    """The options of each section, or None to skip it. `why` names their source, or explains why there are none."""

    host: SectionOptions | None
    devices: HoldsOptions | None
    why: str = ""
    is_partial: bool = False  # the host has units or holds whose signed spec it did not keep, as in release 1.2.0


def from_spec(spec: Mapping[str, Any]) -> Sections:
    """Return the sections of an unsigned spec. Raises UsageError."""
    unknown = sorted(set(spec) - set(SECTIONS))
    if unknown or not spec:
        error = f"has an unknown section {unknown[0]!r}" if unknown else "has no sections"
        raise UsageError(f"The spec {error}. Use host (a mapping of units to their settings), devices, or both.")
    host = spec.get("host")
    devices = spec.get("devices") and to_list(spec["devices"])
    if "host" in spec and not isinstance(host, dict):
        raise UsageError("host in the spec must be a mapping of units to their settings. Use {} to remove all units.")
    if "devices" in spec and not (isinstance(devices, list) and all(isinstance(each, dict) for each in devices)):
        raise UsageError("devices in the spec must be a list of assignments. Use [] to release all holds.")
    return Sections(
        SectionOptions(units=host, node_spec="given") if "host" in spec else None,
        HoldsOptions(assignments=devices, node_spec="given") if "devices" in spec else None,
    )


def from_signed_spec(envelope: Mapping[str, Any]) -> Sections:
    """Return the sections that a signed spec has. The pass verifies the spec before it uses any content."""

    try:
        spec = parse_desired_state(parse_envelope(envelope).body)
    except Refused as error:
        raise UsageError(error.message) from None
    return Sections(
        None if spec.host is None else SectionOptions(signed_spec=envelope),
        None if spec.devices is None else HoldsOptions(signed_spec=envelope),
    )


def signed_units(envelope: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a signed spec's settings by unit, unverified. Raises Refused."""
    return parse_desired_state(parse_envelope(envelope).body).host or {}


def unit_names(options: SectionOptions | None) -> list[str]:
    """Return the units of a section in their order, unverified if it is signed. Raises Refused."""
    if options is None:
        return []
    units = options.units if options.signed_spec is None else signed_units(options.signed_spec)
    return [unit for unit in ORDER if unit in (units or ())]


# -- the last accepted configuration


def accepted_config(host: Host) -> Sections:
    """Return the last accepted configuration. Raises Refused or StepFailed if it cannot be read.

    A signed spec is only parsed here. The pass that applies it verifies it.
    """
    sections = _accepted_sections(host)
    return sections if manages_units(host) else Sections(None, sections.devices, MANAGED_OUTSIDE)


def _accepted_sections(host: Host) -> Sections:
    records = StateFiles(host)
    asked = records.asked()
    section = SectionOptions(**asked.host._asdict())._replace(max_disruption=asked.agent_limit, origin=Origin.AGENT)
    holds = HoldsOptions(**asked.devices._asdict(), origin=Origin.AGENT)
    memory = _required_spec_record(host)
    if memory is None:
        units = None if not records.applied() and asked.units is None else records.enforced_units()
        why = (
            "This host has no accepted configuration yet."
            if units is None and holds.assignments is None
            else "last accepted configuration"
        )
        return Sections(
            None if units is None else section._replace(units=units),
            None if holds.assignments is None else holds,
            why,
        )
    return _signed_sections(memory, section, holds, records)


def _signed_sections(memory: Any, section: SectionOptions, holds: HoldsOptions, records: StateFiles) -> Sections:
    """Return the sections of the signed specs that the host has kept, with the remembered options."""
    if memory.envelope is None:
        return Sections(None, None, "This host requires a signed spec and has not accepted one yet.")

    spec = parse_desired_state(parse_envelope(memory.envelope).body)
    node_id = spec.node_id if section.node_id else None  # re-enrolling changes the id
    with_units = memory.earlier if spec.host is None else memory.envelope
    with_holds = memory.earlier if spec.devices is None else memory.envelope
    why = f"signed spec of generation {spec.generation}"
    lacks_units = with_units is None and bool(records.applied())
    lacks_holds = with_holds is None and bool(holds.assignments)
    if memory.earlier is not None:
        why += f", and an earlier one for {'host' if spec.host is None else 'devices'}"
    elif lacks_units:
        why += ". No signed spec has the applied units, so nothing repairs them. Sign one with host."
    elif lacks_holds:
        why += ". No signed spec has the holds, so nothing repairs them. Sign one with devices."
    return Sections(
        with_units and section._replace(signed_spec=with_units, generation=None, node_id=node_id),
        with_holds and holds._replace(signed_spec=with_holds, generation=None, assignments=None, node_id=None),
        why,
        is_partial=lacks_units or lacks_holds,
    )


def _required_spec_record(host: Host) -> Any:
    """Return the record of accepted signed specs if the host requires signatures, otherwise None."""
    root = None if is_config_empty(host) else read_pins(host)
    if not root:
        return None
    from ...trust.acceptance import why_signature_required
    from ...trust.accepted_spec import ACCEPTED_STATE_FILE, JOIN_RECORD_FILE, parse

    memory = parse(read_root_file(host, ACCEPTED_STATE_FILE))
    return memory if why_signature_required(root, read_root_file(host, JOIN_RECORD_FILE), memory) else None

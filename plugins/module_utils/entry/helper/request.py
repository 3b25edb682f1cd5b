# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse and validate a request to `bcd helper`: one strict JSON object with the protocol, an op and its fields.

An unknown field is refused, never ignored, because a newer client may mean it as a restriction. There is no field
for a path, or for anything that root observes or decides itself, such as busy GPUs or allowed clusters.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, NamedTuple, Union

from ...converge.node_spec.agreement import without_nulls
from ...converge.option_records import from_params
from ...converge.options import DECLARATIONS, HoldsOptions, SectionOptions, SingleUnitRequest
from ...converge.policy import section_policy
from ...engine.settings import strict
from ...errors import Refused
from ...formats.redaction import redact
from ...formats.strict_json import excerpt, parse
from ...holds.assignment import FIELDS
from ...holds.assignment import UNIT as SECTION
from ...holds.slices import NAME
from ...installation import PROTOCOL, VERSION, VERSION_MISMATCH_FIX
from ...operations.helper_client.fields import PROTOCOL_FIELD, request_options
from ...trust.envelope import UNIT_NAME

ID = re.compile(r"[A-Za-z0-9_]{1,80}")
FILE_KINDS = ("cdi", "allocation-env", "k8s-token")
MAX_FILE_LENGTH = 256 * 1024  # characters; the CDI spec of a fully partitioned GPU board needs a tenth
MAX_UNITS = 64  # unit names in one list
MAX_ENTRIES = 4096  # of assignments, passthrough or instances; 16 GPUs of 48 slots need 768
MAX_NAME_LENGTH = 256  # characters of node_id, site or label
MAX_GENERATION = 2**63 - 1
TYPE_NAMES = {
    str: "a string",
    int: "an integer",
    bool: "true or false",
    list: "a list",
    dict: "an object",
    type(None): "null",
}

TEXT = str
NUMBER = int
FLAG = bool
OBJECT = dict
NULL = type(None)


class UnitRequest(NamedTuple):
    """host.unit: the request of a unit's module, and the parts of its context other than the token."""

    unit: str
    options: SingleUnitRequest
    check: bool
    node_id: str | None = None
    site: str | None = None
    force_leave: bool = False


class SectionRequest(NamedTuple):
    """host.section: the options of host_section, or of host_plan if `plans` is set, without secrets."""

    options: SectionOptions
    plans: bool
    check: bool


class DevicesRequest(NamedTuple):
    """devices: the options of cdi_holds."""

    options: HoldsOptions
    check: bool


class QueryRequest(NamedTuple):
    """host.info, host.status or host.doctor, which only read, or host.health, which saves its findings."""

    op: str
    check: bool = False
    expected_gpus: int | None = None
    expected_rdma_ports: int | None = None
    expected_rdma_rate: int | None = None


class FileRequest(NamedTuple):
    """file.write: write a file at a path that the helper derives. Content of None deletes it."""

    kind: str
    id: str | None
    content: str | None


class SliceRequest(NamedTuple):
    """slice.apply, or slice.remove if `limits` is None."""

    slice: str
    limits: Mapping[str, Any] | None


Request = Union[UnitRequest, SectionRequest, DevicesRequest, QueryRequest, FileRequest, SliceRequest]


def _option_types(record: type) -> dict[str, tuple[type, ...]]:
    return {name: (it.kind, NULL) if it.default is None else (it.kind,) for name, it in request_options(record).items()}


RECORDS: dict[str, type] = {"host.unit": SingleUnitRequest, "host.section": SectionOptions, "devices": HoldsOptions}
# An omitted option has its default. `settings` is no such option, because null removes the unit.
OPTIONAL = {
    "host.unit": {*request_options(SingleUnitRequest), "node_id", "site", "force_leave"} - {"settings"},
    "host.section": set(request_options(SectionOptions)),
    "devices": set(request_options(HoldsOptions)),
    "host.doctor": {"expected_rdma_ports", "expected_rdma_rate"},
    "host.health": {"expected_gpus"},
}
# The fields of each op, and the exact types that their values may have.
OPS: dict[str, dict[str, tuple[type, ...]]] = {
    "host.unit": {
        "unit": (TEXT,),
        **_option_types(SingleUnitRequest),
        "check": (FLAG,),
        "node_id": (TEXT, NULL),
        "site": (TEXT, NULL),
        "force_leave": (FLAG,),
    },
    "host.section": {**_option_types(SectionOptions), "plans": (FLAG,), "check": (FLAG,)},
    "devices": {**_option_types(HoldsOptions), "check": (FLAG,)},
    "host.info": {},
    "host.status": {},
    "host.doctor": {"expected_rdma_ports": (NUMBER,), "expected_rdma_rate": (NUMBER,)},
    "host.health": {"check": (FLAG,), "expected_gpus": (NUMBER,)},
    "file.write": {"kind": (TEXT,), "id": (TEXT, NULL), "content": (TEXT, NULL)},
    "slice.apply": {"slice": (TEXT,), "limits": (OBJECT,)},
    "slice.remove": {"slice": (TEXT,)},
}


def parse_request(data: bytes) -> Request:
    """Parse the bytes of a connection into a request. Raises Refused."""
    try:
        fields = parse(data)
    except ValueError as error:
        raise Refused(f"The request is not valid JSON: {error}. To fix this, {VERSION_MISMATCH_FIX}.") from None
    if not isinstance(fields, dict):
        raise Refused(
            f"The request must be a JSON object, not {_type_name(fields)}. To fix this, {VERSION_MISMATCH_FIX}."
        )
    if fields.pop(PROTOCOL_FIELD, None) != PROTOCOL:
        raise Refused(
            f"The request is from another major release than bcd helper {VERSION}, which has other defaults, so "
            f"nothing was changed. Use the collection {PROTOCOL}.x, or {VERSION_MISMATCH_FIX}."
        )
    return _build_request(_check_fields(fields))


# -- fields


def _check_fields(fields: dict[str, Any]) -> dict[str, Any]:
    """Return the fields if none is missing, unknown or of the wrong type. Raises Refused."""
    op = fields.get("op")
    if not isinstance(op, str) or op not in OPS:
        problem = f"has an unknown op {quote(op)}" if "op" in fields else "has no op"
        raise Refused(
            f"The request {problem}. bcd helper {VERSION} supports {', '.join(OPS)}. To fix this, "
            f"{VERSION_MISMATCH_FIX}."
        )
    table = OPS[op]
    problems = [f"unknown field {quote(name)}" for name in fields if name != "op" and name not in table]
    for name, types in table.items():
        if name not in fields:
            problems += [] if name in OPTIONAL.get(op, ()) else [f"missing field {name}"]
        elif type(fields[name]) not in types:
            problems.append(
                f"{name} must be {' or '.join(TYPE_NAMES[kind] for kind in types)}, not {_type_name(fields[name])}"
            )
    if problems:
        raise Refused(
            f"Invalid {op} request for bcd helper {VERSION}: {'; '.join(problems[:5])}. To fix this, "
            f"{VERSION_MISMATCH_FIX}."
        )
    return fields


def _build_request(fields: dict[str, Any]) -> Request:
    op = fields.pop("op")
    options = request_options(RECORDS[op]) if op in RECORDS else {}
    choices = {"kind": FILE_KINDS, **{name: it.spec["choices"] for name, it in options.items() if "choices" in it.spec}}
    for name in choices.keys() & fields.keys():
        if fields[name] not in (*choices[name], None):  # OPS has already decided which may be null
            raise Refused(f"{op}: Invalid {name} {quote(fields[name])}: use one of {', '.join(choices[name])}.")
    for name in fields.keys() & {"node_id", "site", "label"}:
        if len(fields[name] or "") > MAX_NAME_LENGTH:
            raise Refused(f"{op}: {name} is too long: use at most {MAX_NAME_LENGTH} characters.")
    if not 0 <= (fields.get("generation") or 0) <= MAX_GENERATION:
        raise Refused(f"{op}: Invalid generation {fields['generation']}: use 0 to {MAX_GENERATION}.")
    _check_declarations(op, fields)
    if op == "host.unit":
        return _unit(fields)
    if op == "host.section":
        return _section(fields)
    if op == "devices":
        return _devices(fields)
    if op == "file.write":
        return _file(fields)
    if op in ("slice.apply", "slice.remove"):
        return _slice(fields)
    return QueryRequest(op, **fields)


def op_name(parsed: Request) -> str:
    """Return the request's op."""
    if isinstance(parsed, QueryRequest):
        return parsed.op
    if isinstance(parsed, SliceRequest):
        return "slice.remove" if parsed.limits is None else "slice.apply"
    names = {UnitRequest: "host.unit", SectionRequest: "host.section", DevicesRequest: "devices"}
    return names.get(type(parsed), "file.write")


def _check_unit_names(units: list[Any]) -> None:
    for unit in units:
        if not isinstance(unit, str) or not UNIT_NAME.fullmatch(unit):
            raise Refused(
                f"Invalid unit name {quote(unit)}: use up to 64 lower-case letters, digits or hyphens, with no "
                "leading hyphen."
            )


def _check_lengths(op: str, fields: dict[str, Any], names: tuple[str, ...], limit: int) -> None:
    """Raise Refused if a list exceeds the limit, which bounds the work and the state that a request can cause."""
    for name in names:
        if len(fields.get(name) or ()) > limit:
            raise Refused(f"{op}: {name} has {len(fields[name])} entries, and the limit is {limit}.")


def _check_declarations(op: str, fields: dict[str, Any]) -> None:
    _check_lengths(op, fields, DECLARATIONS, MAX_ENTRIES)
    for name in fields.keys() & DECLARATIONS:
        if not all(isinstance(it, str) and len(it) <= MAX_NAME_LENGTH for it in fields[name] or ()):
            raise Refused(f"{op}: Invalid {name}: use a list of names of at most {MAX_NAME_LENGTH} characters.")


def _unit(fields: dict[str, Any]) -> UnitRequest:
    _check_unit_names([fields["unit"]])
    options = from_params(SingleUnitRequest, fields)
    if options.remove and (fields.get("exclusive") or options.settings is None):
        raise Refused(
            "host.unit: remove needs settings, and no exclusive: true. To remove the whole unit, send only "
            "settings: null."
        )
    others = {name: value for name, value in fields.items() if name not in SingleUnitRequest._fields}
    return UnitRequest(options=options, **others)


def _section(fields: dict[str, Any]) -> SectionRequest:
    op = "host.section"
    _check_lengths(op, fields, ("units", "wire_units", "known", "only"), MAX_UNITS)
    plans = fields.pop("plans")
    check = fields.pop("check")
    options = from_params(SectionOptions, fields)
    if options.units is not None and options.wire_units is not None:
        raise Refused(f"{op}: units and wire_units are mutually exclusive.")
    if not (options.has_section or section_policy(options).needs_control_plane):
        raise Refused(f"{op}: One of units, wire_units or signed_spec is required.")
    for entry in options.wire_units or ():
        if not isinstance(entry, dict) or set(entry) != {"unit", "settings"}:
            raise Refused(
                f"{op}: Invalid wire_units entry {quote(entry)}: use an object with the keys unit and settings."
            )
    named = [entry["unit"] for entry in options.wire_units or ()]
    _check_unit_names([*(options.units or ()), *named, *(fields.get("known") or ()), *(options.only or ())])
    return SectionRequest(options, plans, check)


def _devices(fields: dict[str, Any]) -> DevicesRequest:
    """Validate the nested options, as a module's argument spec does under Ansible."""

    check = fields.pop("check")
    _check_lengths("devices", fields, ("passthrough", "instances"), MAX_ENTRIES)
    if all(
        fields.get(name) is None for name in ("assignments", "acknowledge", "signed_spec", "passthrough", "instances")
    ):
        raise Refused("devices: One of assignments, acknowledge, signed_spec, passthrough or instances is required.")
    if not all(isinstance(event, str) for event in fields.get("acknowledge") or ()):
        raise Refused("devices: acknowledge must be a list of event ids, as strings.")
    names = {field.wire for field in FIELDS}
    options = without_nulls({name: value for name, value in fields.items() if name in names})
    _check_env(options)
    strict(SECTION, FIELDS, options)
    return DevicesRequest(from_params(HoldsOptions, {**fields, **options}), check)


def _check_env(options: Mapping[str, Any]) -> None:
    """Raise Refused if an env is not a list of strings. The message omits the value, which may be a secret."""
    for index, assignment in enumerate(options.get("assignments", ())):
        env = assignment.get("env", []) if isinstance(assignment, dict) else []
        if not isinstance(env, list) or not all(isinstance(line, str) for line in env):
            raise Refused(f"devices: assignments[{index}].env must be a list of KEY=VALUE strings.")


def _file(fields: dict[str, Any]) -> FileRequest:
    needs_id = fields["kind"] != "k8s-token"
    if needs_id != (fields["id"] is not None):
        raise Refused(f"file.write: Kind {fields['kind']} {'requires an id' if needs_id else 'takes no id'}.")
    if needs_id and not ID.fullmatch(fields["id"]):
        raise Refused(f"file.write: Invalid id {quote(fields['id'])}: use up to 80 letters, digits or underscores.")
    if len(fields["content"] or "") > MAX_FILE_LENGTH:
        raise Refused(f"file.write: content exceeds the limit of {MAX_FILE_LENGTH} characters.")
    return FileRequest(**fields)


def _slice(fields: dict[str, Any]) -> SliceRequest:

    if not NAME.fullmatch(fields["slice"]):
        raise Refused(f"Invalid slice name {quote(fields['slice'])}: use bcd-alloc-<id>.slice.")
    return SliceRequest(fields["slice"], fields.get("limits"))


# -- messages


def _type_name(value: Any) -> str:
    return TYPE_NAMES.get(type(value), "a floating-point number")


def quote(value: Any) -> str:
    """Return a client's value for use in a message: redacted, escaped and shortened."""
    return excerpt(ascii(redact(value)))

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The options of a run, each declared once. option_records.py and policy.py derive everything else from these."""

# Python 3.9 evaluates the records' annotations, and has no `X | None`.
# ruff: noqa: UP045

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import Enum
from typing import Annotated, Any, Literal, NamedTuple, Optional

from ..engine.codes import Limit
from ..engine.secret import RunContext
from .option_records import Option

FailOn = Literal["terminal", "failed", "progressing", "never"]
Entries = Optional[Sequence[Mapping[str, Any]]]

ANY_DISRUPTION: Limit = "gpu"
PRIVATE = Option(private=True)
Patterns = Annotated[Optional[Sequence[str]], PRIVATE]
DECLARATIONS = ("servers", "jobs", "ignore_lost")

WIRE_UNIT = {"unit": {"type": "str", "required": True}, "settings": {"type": "raw", "required": True}}
ASSIGNMENT: dict[str, dict[str, Any]] = {
    "allocation_id": {"type": "str", "required": True},
    "reservation_id": {"type": "str"},
    "binding": {"type": "str", "required": True},
    "devices": {
        "type": "list",
        "elements": "dict",
        "required": True,
        "options": {
            "id": {"type": "str", "required": True},
            "device_class": {"type": "str"},
        },
    },
    "limits": {
        "type": "dict",
        "options": {
            "cpus": {"type": "str"},
            "mems": {"type": "str"},
            "cpu_millis": {"type": "int"},
            "memory_bytes": {"type": "int"},
            "hugepages_2mi": {"type": "int"},
            "hugepages_1gi": {"type": "int"},
        },
    },
    "env": {"type": "list", "elements": "str", "no_log": True},
    "instance_id": {"type": "str"},
}
# With state: absent, an allocation_id is enough. The pass demands the rest otherwise.
HOLD = {
    **ASSIGNMENT,
    "binding": {"type": "str"},
    "devices": {
        "type": "list",
        "elements": "dict",
        "options": {
            "id": {"type": "str"},
            "count": {"type": "int"},
            "profile": {"type": "str"},
            "device_class": {"type": "str"},
        },
    },
    "expires": {"type": "raw"},
}
REJECTED = {"allocation_id": {"type": "str", "required": True}, "problem": {"type": "str", "required": True}}
PLANNED_CHANGE = {"unit": {"type": "str", "required": True}, "gpu": {"type": "str"}, "waits": {"type": "bool"}}
PASSTHROUGH = {"gpu": {"type": "str", "required": True}, "instance": {"type": "str", "required": True}}
INSTANCE = {"id": {"type": "str", "required": True}, "memory_bytes": {"type": "int"}, "hugepages": {"type": "bool"}}


class Origin(Enum):
    """The source of a run's input. Only code on the host sets it: it is no option of a module or a request."""

    OPERATOR = "operator"  # new input, from a module, a helper request or a spec file
    HELPER = "helper"  # new assignments from an account without root, which must not be able to fill the disk
    AGENT = "agent"  # the last accepted input, also where `status` or the CLI use it as the agent would
    ROLLOUT = "rollout"  # accepted input that a reboot completes or a rollback restores

    @property
    def is_replay(self) -> bool:
        """Whether the host has accepted the input before, so that it is not checked for its age or remembered."""
        return self in (Origin.AGENT, Origin.ROLLOUT)


class SectionOptions(NamedTuple):
    """The options of host_section and host_plan, which document the public ones."""

    units: Optional[Mapping[str, Any]] = None
    wire_units: Annotated[Entries, Option(spec={"options": WIRE_UNIT})] = None
    known: Optional[Sequence[str]] = None
    generation: Optional[int] = None
    allow_older_generation: bool = False
    max_disruption: Limit = ANY_DISRUPTION
    signed_spec: Optional[Mapping[str, Any]] = None
    force_leave: bool = False
    ignore_rollout: bool = False
    keep_units: Optional[bool] = None
    spare_driver: Optional[bool] = None
    target: Annotated[Literal["host", "image"], Option(local=True)] = "host"
    secrets: Annotated[Optional[Mapping[str, Any]], Option(local=True, spec={"no_log": True})] = None
    node_id: Optional[str] = None
    site: Optional[str] = None
    only: Optional[Sequence[str]] = None
    # The pass is `declined`, and stores nothing, unless this unit was applied with the same settings and has no drift.
    if_converged: Annotated[Optional[Literal["mig-layout"]], PRIVATE] = None
    fail_on: Optional[FailOn] = None
    fail_on_secrets: Annotated[bool, Option(spec={"no_log": False})] = False
    label: Optional[str] = None
    complete: bool = False
    # The units come from a NodeSpec; or the site sends complete specs but this run has none, or only overrides.
    node_spec: Annotated[Optional[Literal["given", "expected", "overrides"]], PRIVATE] = None
    take_over: bool = False
    writer: Annotated[Optional[Literal["fleet", "inventory"]], PRIVATE] = None
    writer_name: Annotated[Optional[str], PRIVATE] = None
    # The part of the units that a play lays over the inventory's, or the inventory over a play's, and its bcd_writer.
    overridden_units: Annotated[Optional[Mapping[str, Any]], PRIVATE] = None
    overridden_by: Annotated[Optional[str], PRIVATE] = None
    # By unit, a list of partial settings. Their entries go unless the section lists them. Null selects a whole key.
    removed_settings: Annotated[Optional[Mapping[str, Any]], PRIVATE] = None
    planned_releases: Annotated[Optional[Sequence[str]], PRIVATE] = None
    # For `reboot_now`, the variables bcd_maintenance_* of these names. Maintenance itself asks when it is time.
    servers: Patterns = None
    jobs: Patterns = None
    ignore_lost: Patterns = None
    finds_work: Annotated[bool, PRIVATE] = True
    origin: Origin = Origin.OPERATOR

    @property
    def has_section(self) -> bool:
        """Whether any option gives a section, even an empty one."""
        return any(source is not None for source in (self.units, self.wire_units, self.signed_spec))


class HoldsOptions(NamedTuple):
    """The options of cdi_holds, which documents the public ones."""

    assignments: Annotated[Entries, Option(spec={"options": HOLD})] = None
    generation: Optional[int] = None
    allow_older_generation: bool = False
    passthrough: Annotated[Entries, Option(spec={"options": PASSTHROUGH, "no_log": False})] = None
    instances: Annotated[Entries, Option(spec={"options": INSTANCE})] = None
    max_cdi_version: Optional[str] = None
    slot_count: Optional[int] = None
    acknowledge: Optional[Sequence[str]] = None
    signing_key: Annotated[Optional[str], Option(spec={"no_log": False})] = None
    node_id: Optional[str] = None
    signed_spec: Optional[Mapping[str, Any]] = None
    ignore_rollout: bool = False
    fail_on: Optional[FailOn] = None
    complete: bool = False
    # The invalid assignments of a NodeSpec. Each fails, and its hold stays.
    rejected: Annotated[Entries, Option(private=True, spec={"options": REJECTED})] = None
    # As for a section. An acknowledgement is a complete spec that acknowledges events and omits both sections. It
    # releases the holds only on a host without units, and only with a new generation.
    node_spec: Annotated[Optional[Literal["given", "expected", "acknowledgement"]], PRIVATE] = None
    take_over: bool = False
    # In check mode, the units that would change first. A new hold that depends on one neither binds nor fails.
    planned_changes: Annotated[Entries, Option(private=True, spec={"options": PLANNED_CHANGE})] = None
    describe_node: Annotated[bool, Option(local=True, private=True)] = False  # return the `node`'s holds and conditions
    describe_units: Annotated[bool, Option(local=True, private=True)] = True  # with the units', which takes a plan
    state: Literal["present", "absent"] = "present"
    exclusive: bool = False
    writer: Annotated[Optional[Literal["inventory", "task"]], PRIVATE] = None  # the role always sets it
    writer_name: Annotated[Optional[str], PRIVATE] = None
    origin: Origin = Origin.OPERATOR


class SingleUnitRequest(NamedTuple):
    """A request for one unit. `settings` is None to remove it, and may be {} beside a signed spec.

    The settings are added to those that are managed already, or with `remove` removed from them. If `exclusive` is
    true they replace those, and if it is false, sections that replace the units' settings spare them.
    """

    settings: Optional[Mapping[str, Any]] = None
    signed_spec: Optional[Mapping[str, Any]] = None
    max_disruption: Limit = ANY_DISRUPTION
    given: Annotated[RunContext, Option(local=True)] = RunContext()
    exclusive: Optional[bool] = None
    remove: bool = False
    spare_driver: Optional[bool] = None
    servers: Patterns = None  # these three as for a section
    jobs: Patterns = None
    ignore_lost: Patterns = None

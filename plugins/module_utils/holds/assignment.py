# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declare and validate the devices section: allocations, each with its devices and host resources."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from ..engine.settings import Field, strict
from ..errors import Refused
from ..nvidia.cdi.versions import VERSIONS
from ..nvidia.gpu import GPU, MIG, is_gpu

SLOT = "gpu.slot"  # a device class, like GPU and MIG
NUMBER = r"(0|[1-9][0-9]{0,8})"  # no leading zeros, so that a device has only one id
MIG_ID = re.compile(rf"([^/]+)/gi{NUMBER}/ci{NUMBER}")
SLOT_ID = re.compile(rf"([^/]+)/s{NUMBER}")

UNIT = "devices"  # the section's name in results, follow-ups and messages
HOLD = "BINDING_HOLD"
KUBERNETES = "BINDING_KUBERNETES"
BINDINGS = (HOLD, KUBERNETES)
DEFAULT_SLOT_COUNT = 48  # per shared GPU, unless slot_count overrides it
REQUEST_KEYS = frozenset(("count", "profile"))
MAX_COUNT = 4096
MAX_EXPIRES = 10**9  # seconds
MAX_NUMBER = 2**63 - 1  # systemd, the kernel and bcd's file names accept no larger number


class Device(NamedTuple):
    """A requested device: its atom id (see `nvidia.gpu`) and its class, "gpu", "gpu.mig" or "gpu.slot"."""

    id: str
    device_class: str = "gpu"


class Request(NamedTuple):
    """Devices that the host chooses. Without a profile, the class "gpu.mig" means any MIG device."""

    number: int
    device_class: str = "gpu"
    profile: str = ""


class Limits(NamedTuple):
    """The host resources booked with the devices; None means no limit. The cpulists keep their given spelling."""

    cpus: str | None = None  # a cpulist
    mems: str | None = None  # a list of NUMA nodes
    cpu_millis: int | None = None  # thousandths of one CPU
    memory_bytes: int | None = None
    hugepages_2mi: int | None = None  # pages
    hugepages_1gi: int | None = None  # pages


class Assignment(NamedTuple):
    """One allocation of the section. This host may not support its binding or have its devices."""

    allocation: str
    binding: str = HOLD
    devices: tuple[Device, ...] = ()
    reservation: str = ""
    limits: Limits | None = None  # None: devices only
    env: tuple[str, ...] = ()  # "KEY=VALUE" lines for the env file
    requests: tuple[Request, ...] = ()  # beside `devices`, until the host has chosen
    expires: int = 0  # the seconds for which the hold waits for its workload; 0 for a reservation


class Instance(NamedTuple):
    """A virtual machine that the control plane runs on this host."""

    id: str
    memory_bytes: int = 0
    hugepages: bool = False  # backed by huge pages


class PlannedChange(NamedTuple):
    """A unit that would change the host before the holds are bound. `gpu` is "" for any GPU."""

    unit: str
    gpu: str = ""
    waits: bool = False  # the change would not take place in this run


class Section(NamedTuple):
    """The complete desired set of holds. Any hold that neither `assignments` nor `rejected` names is released."""

    assignments: tuple[Assignment, ...] = ()
    generation: int = 0
    passthrough: Mapping[str, str] = {}  # GPU UUID -> the instance that has or will have it through VFIO
    instances: tuple[Instance, ...] = ()
    ceiling: str | None = None  # the highest CDI version to write
    slots: int = DEFAULT_SLOT_COUNT
    node_id: str = ""
    acknowledge: frozenset[str] = frozenset()  # ids of acknowledged events
    ignore_rollout: bool = False
    complete: bool = False  # it comes from a complete spec
    rejected: Mapping[str, str] = {}  # allocation -> why its assignment is invalid
    planned: tuple[PlannedChange, ...] = ()
    # The allocations that are assigned or leaving, by source. One that an earlier release bound may be in neither.
    from_spec: frozenset[str] = frozenset()  # a NodeSpec's, whose hold is never edited
    guarded: frozenset[str] = frozenset()  # the others: their running work is spared, and a container must get its GPU
    of_tasks: frozenset[str] = frozenset()  # those of `guarded` that only a task releases
    listed: frozenset[str] = frozenset()  # those that this run's own input has
    only_releases: bool = False  # a unit is about to change the devices
    reads_journal: bool = True  # otherwise a hook adds the events that the plan needs
    time: int = 0  # at the start of the pass, from which `expires` counts
    replicas: int | None = None  # of gpu-sharing, unless slot_count is set

    def is_from_spec(self, allocation: str) -> bool:
        """Return whether a NodeSpec has brought the allocation."""
        return allocation in self.from_spec or (self.complete and allocation not in self.guarded)


LIMITS_FIELDS = (
    Field("cpus", "cpus", (str,)),
    Field("mems", "mems", (str,)),
    Field("cpu_millis", "cpu_millis", (int,)),
    Field("memory_bytes", "memory_bytes", (int,)),
    Field("hugepages_2mi", "hugepages_2mi", (int,)),
    Field("hugepages_1gi", "hugepages_1gi", (int,)),
)
NAMED_DEVICE = (Field("id", "id", (str,)), Field("device_class", "device_class", (str,)))
ANY_DEVICE = (*NAMED_DEVICE, Field("count", "count", (int,)), Field("profile", "profile", (str,)))
SHARED_FIELDS = (
    Field("allocation_id", "allocation_id", (str,)),
    Field("reservation_id", "reservation_id", (str,)),
    Field("binding", "binding", (str,)),
    Field("limits", "limits", (dict,), LIMITS_FIELDS),
    Field("env", "env", (list,)),
    Field("instance_id", "instance_id", (str,)),  # accepted for BINDING_INSTANCE, and ignored
)
SPEC_ASSIGNMENT = (*SHARED_FIELDS, Field("devices", "devices", (list,), NAMED_DEVICE))
ASSIGNMENT_FIELDS = (
    *SHARED_FIELDS,
    Field("devices", "devices", (list,), ANY_DEVICE),
    Field("expires", "expires", (int, str, float, bool)),  # any scalar, so that `check` can say what it takes
)
INSTANCE_FIELDS = (
    Field("id", "id", (str,)),
    Field("memory_bytes", "memory_bytes", (int,)),
    Field("hugepages", "hugepages", (bool,)),
)
REJECTED_FIELDS = (Field("allocation_id", "allocation_id", (str,)), Field("problem", "problem", (str,)))
PLANNED_FIELDS = (Field("unit", "unit", (str,)), Field("gpu", "gpu", (str,)), Field("waits", "waits", (bool,)))
FIELDS = (
    Field("assignments", "assignments", (list,), ASSIGNMENT_FIELDS),
    Field("generation", "generation", (int,)),
    Field("passthrough", "passthrough", (list,), (Field("gpu", "gpu", (str,)), Field("instance", "instance", (str,)))),
    Field("instances", "instances", (list,), INSTANCE_FIELDS),
    Field("max_cdi_version", "max_cdi_version", (str,)),
    Field("slot_count", "slot_count", (int,)),
    Field("acknowledge", "acknowledge", (list,)),
    Field("node_id", "node_id", (str,)),
    Field("ignore_rollout", "ignore_rollout", (bool,)),
    Field("complete", "complete", (bool,)),
    Field("rejected", "rejected", (list,), REJECTED_FIELDS),
    Field("planned_changes", "planned_changes", (list,), PLANNED_FIELDS),
)
# A NodeSpec's control plane places and releases by itself.
SPEC_FIELDS = (FIELDS[0]._replace(fields=SPEC_ASSIGNMENT), *FIELDS[1:])
REQUIRED = {
    "assignments": ("allocation_id", "binding", "devices"),
    "passthrough": ("gpu", "instance"),
    "instances": ("id",),
    "rejected": ("allocation_id", "problem"),
    "planned_changes": ("unit",),
}
ALLOCATION = re.compile(r"[A-Za-z0-9_]{1,80}")
# Variables that bcd sets. BCD_DEVICE_ID is the edit of a device that has none in NVIDIA's spec.
RESERVED_VARIABLES = frozenset(
    (
        "BCD_ALLOCATION_ID",
        "BCD_CGROUP_PARENT",
        "CUDA_MPS_PIPE_DIRECTORY",
        "BCD_RESERVATION_ID",
        "NVIDIA_VISIBLE_DEVICES",
        "BCD_DEVICE_ID",
    )
)


class InvalidDevices(Refused):
    """An entry of `devices` is malformed. Whoever knows the host's devices adds them to the message."""


def passthrough_name(gpu: str) -> str:
    """Return the name of an entry of `passthrough`. The space keeps it distinct from allocation ids."""
    return f"passthrough {gpu}"


def check(given: Mapping[str, Any], fields: tuple[Field, ...] = FIELDS) -> Section:
    """Validate the settings in wire form and return the section. Raise Refused, listing the errors.

    An unsupported binding, class or device is not a settings error: it fails only its assignment. Errors never show
    an env line, which may contain a secret.
    """
    env_errors = list(_env_errors(given))
    if env_errors:
        raise _refused(env_errors)
    wire = strict(UNIT, fields, given)
    errors = [
        *_missing_key_errors(wire, "id" if fields is SPEC_FIELDS else "id or count"),
        *_number_errors(wire),
        *_text_errors(wire),
    ]
    if not errors:
        errors = [*_duplicate_errors(wire), *_passthrough_errors(wire), *_version_errors(wire)]
    if errors:
        raise _refused(errors)
    if errors := list(_request_errors(wire)):
        raise InvalidDevices(_refused(errors).message)
    return Section(
        tuple(map(_parse_assignment, wire["assignments"])),
        wire.get("generation", 0),
        {entry["gpu"]: entry["instance"] for entry in wire.get("passthrough", [])},
        tuple(
            Instance(one["id"], one.get("memory_bytes", 0), one.get("hugepages", False))
            for one in wire.get("instances", ())
        ),
        wire.get("max_cdi_version"),
        wire.get("slot_count", DEFAULT_SLOT_COUNT),
        wire.get("node_id", ""),
        frozenset(wire.get("acknowledge", [])),
        wire.get("ignore_rollout", False),
        wire.get("complete", False),
        {entry["allocation_id"]: entry["problem"] for entry in wire.get("rejected", ())},
        tuple(PlannedChange(**entry) for entry in wire.get("planned_changes", ())),
    )


def _passthrough_errors(wire: Mapping[str, Any]) -> Iterator[str]:
    for at, entry in enumerate(wire.get("passthrough", ())):
        if not is_gpu(entry["gpu"]):
            yield f"Invalid passthrough[{at}].gpu {entry['gpu']!r}: use a GPU UUID, or select GPUs of the driver."


def _refused(errors: list[str]) -> Refused:
    return Refused(f"{UNIT}: {' '.join(errors)}")


def _parse_assignment(given: Mapping[str, Any]) -> Assignment:
    limits = given.get("limits")
    return Assignment(
        given["allocation_id"],
        given["binding"],
        tuple(Device(entry["id"], entry.get("device_class") or "gpu") for entry in given["devices"] if "id" in entry),
        given.get("reservation_id", ""),
        None if limits is None else Limits(**{key: value or None for key, value in limits.items()}),
        tuple(given.get("env", ())),
        tuple(_parse_request(entry) for entry in given["devices"] if "id" not in entry),
        given.get("expires", 0),
    )


def _parse_request(entry: Mapping[str, Any]) -> Request:
    profile = entry.get("profile", "").lower()
    return Request(entry.get("count", 1), entry.get("device_class") or (MIG if profile else GPU), profile)


def _request_errors(wire: Mapping[str, Any]) -> Iterator[str]:
    for at, entry in enumerate(wire["assignments"]):
        for number, device in enumerate(entry["devices"]):
            if device.keys() & REQUEST_KEYS and (error := _request_error(device)):
                yield f"assignments[{at}].devices[{number}] {error}."


def _request_error(device: Mapping[str, Any]) -> str:
    request = _parse_request(device)
    if "id" in device:
        return "has both an id and count or profile: either name the device, or let the host choose"
    if not 1 <= request.number <= MAX_COUNT:
        return f"has an invalid count: use 1 to {MAX_COUNT}"
    if device.get("profile") == "":
        return "has an empty profile: use one such as 2g.20gb"
    if request.device_class not in (GPU, MIG, SLOT):
        return f"has the invalid device_class {request.device_class!r}: use {GPU}, {MIG} or {SLOT}"
    if request.profile and request.device_class != MIG:
        return f"has a profile, which the class {request.device_class} lacks: omit one of them"
    return ""


def _env_errors(given: Mapping[str, Any]) -> Iterator[str]:
    """Yield the errors in the env lists. The rest of the settings has not been type-checked yet."""
    assignments = given.get("assignments")
    for at, entry in enumerate(assignments if isinstance(assignments, list) else ()):
        env = entry.get("env", []) if isinstance(entry, Mapping) else []
        if not isinstance(env, list):
            yield f"assignments[{at}].env must be a list of KEY=VALUE strings."
            continue
        for number, line in enumerate(env):
            error = _env_line_error(line)
            if error:
                yield f"assignments[{at}].env[{number}] {error}."


def _env_line_error(line: Any) -> str:
    if not isinstance(line, str):
        return "must be a string: put it in quotes"
    if line.splitlines() != [line] or "\0" in line:
        return "must be a single line"
    if any("\ud800" <= character <= "\udfff" for character in line):
        return "contains an unpaired surrogate, which UTF-8 cannot encode"
    key, equals, _value = line.partition("=")
    if not equals or not key.strip():
        return "must have the form KEY=VALUE"
    reserved = sorted(RESERVED_VARIABLES & set(key.split()))
    return f"sets {reserved[0]}, which is reserved for bcd" if reserved else ""


def _missing_key_errors(wire: Mapping[str, Any], device_keys: str) -> Iterator[str]:
    if "assignments" not in wire:
        yield "assignments is required."
    for field, keys in REQUIRED.items():
        for at, entry in enumerate(wire.get(field, ())):
            yield from (f"{field}[{at}] has no {key}." for key in keys if key not in entry)
    for at, entry in enumerate(wire.get("assignments", ())):
        if entry.get("devices") == []:
            yield f"assignments[{at}] has no devices: list at least one."
        yield from (
            f"assignments[{at}].devices[{n}] has no {device_keys}."
            for n, d in enumerate(entry.get("devices", ()))
            if d.keys().isdisjoint(("id", *REQUEST_KEYS))
        )


def _number_errors(wire: Mapping[str, Any]) -> Iterator[str]:
    numbers = [("generation", wire.get("generation", 0))]
    for at, entry in enumerate(wire.get("assignments", ())):
        limits = entry.get("limits", {}).items()
        numbers += [(f"assignments[{at}].limits.{key}", value) for key, value in limits if isinstance(value, int)]
    numbers += [
        (f"instances[{at}].memory_bytes", entry.get("memory_bytes", 0))
        for at, entry in enumerate(wire.get("instances", ()))
    ]
    yield from (
        f"Invalid {name} {value}: it cannot be negative." for name, value in numbers if -MAX_NUMBER <= value < 0
    )
    for at, entry in enumerate(wire.get("assignments", ())):
        expires = entry.get("expires", 1)
        if isinstance(expires, bool) or not isinstance(expires, int) or not 1 <= expires <= MAX_EXPIRES:
            yield f"Invalid assignments[{at}].expires {expires!r}: use seconds, or a duration such as 10m, 1h30m or 2d."
    slots = wire.get("slot_count", DEFAULT_SLOT_COUNT)
    numbers.append(("slot_count", slots))
    yield from (f"{name} does not fit in 63 bits." for name, value in numbers if abs(value) > MAX_NUMBER)
    if -MAX_NUMBER <= slots < 1:
        yield f"Invalid slot_count {wire['slot_count']}: use 1 or more."


def _text_errors(wire: Mapping[str, Any]) -> Iterator[str]:
    """Yield errors for invalid allocation ids, and for text that cannot be written to a file verbatim."""
    for at, entry in enumerate(wire.get("assignments", ())):
        where = f"assignments[{at}]"
        if "allocation_id" in entry and not ALLOCATION.fullmatch(entry["allocation_id"]):
            yield (
                f"Invalid {where}.allocation_id {entry['allocation_id']!r}: use up to 80 letters, digits or "
                "underscores."
            )
        yield from _unprintable(where, {key: entry.get(key, "") for key in ("reservation_id", "binding")})
        for number, device in enumerate(entry.get("devices", ())):
            yield from _unprintable(f"{where}.devices[{number}]", device)
    for field in ("passthrough", "instances"):
        for at, entry in enumerate(wire.get(field, ())):
            yield from _unprintable(f"{field}[{at}]", entry)
    yield from _unprintable("", {"node_id": wire.get("node_id", "")})
    for at, event in enumerate(wire.get("acknowledge", ())):
        if not isinstance(event, str):
            yield f"Invalid acknowledge[{at}] {event!r}: use an event id."


def _unprintable(where: str, texts: Mapping[str, Any]) -> Iterator[str]:
    for key, text in texts.items():
        if isinstance(text, str) and not text.isprintable():
            yield f"{where}{'.' if where else ''}{key} {text!r} contains unprintable characters."


def _duplicate_errors(wire: Mapping[str, Any]) -> Iterator[str]:
    for name in _repeated(entry["allocation_id"] for entry in (*wire["assignments"], *wire.get("rejected", ()))):
        yield f"Allocation {name} is listed twice."
    for gpu in _repeated(entry["gpu"] for entry in wire.get("passthrough", ())):
        yield f"passthrough lists {gpu} twice."


def _repeated(names: Iterable[str]) -> list[str]:
    seen: set[str] = set()
    repeated: dict[str, None] = {}
    for name in names:
        if name in seen:
            repeated[name] = None
        seen.add(name)
    return list(repeated)


def _version_errors(wire: Mapping[str, Any]) -> Iterator[str]:
    ceiling = wire.get("max_cdi_version")
    if ceiling is not None and ceiling not in VERSIONS:
        yield f"Invalid max_cdi_version {ceiling!r}: use one of {', '.join(VERSIONS)}."

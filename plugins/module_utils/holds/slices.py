# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probe and plan a hold's systemd slice and its cgroup v2 limits.

Limits are set as systemd runtime properties, so a reboot clears them and restore.py sets them again. systemd has no
property for huge pages, so bcd enables that controller down the tree and writes its limits directly.

The result is judged by the kernel's files, never by an exit status. They are compared as values, because the kernel
rounds memory down to a page and normalizes CPU lists.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import NamedTuple

from ..engine.host import Host
from ..engine.plan import PlanBuilder
from ..engine.step import Effect, Step, command_line, fail, run, set_value
from ..errors import NotKnownYet, Refused, StepFailed
from ..formats.cpulist import parse, render
from ..system.systemd.steps import control, revert_command, set_property_command, slices_query
from .assignment import Limits
from .state import Slice

ROOT = "/sys/fs/cgroup"
PARENT = f"{ROOT}/bcd.slice/bcd-alloc.slice"  # a "-" in a slice's name is a level of the tree
TREE = (ROOT, f"{ROOT}/bcd.slice", PARENT)  # top down: a controller is enabled in this order
CONTROLLERS_FILE = f"{ROOT}/cgroup.controllers"  # exists only in cgroup v2
CONTROL = "/run/systemd/system.control"  # where systemd keeps properties set at runtime, until the next boot
NAME = re.compile(r"bcd-alloc-([A-Za-z0-9_]{1,80})\.slice", re.ASCII)
LIST_SLICES = slices_query("bcd-alloc-*.slice")
MAX_CPULIST_LENGTH = 1024  # characters
MAX_PAGE_SIZE = 65536  # the largest supported page size, to which the kernel may round memory limits down
HUGEPAGE_SIZES = (
    ("2MB", 2048, "hugepages_2mi"),
    ("1GB", 1048576, "hugepages_1gi"),
)  # cgroup name, KiB, field of Limits
EMPTY_EVENTS = "populated 0\nfrozen 0\n"  # cgroup.events of a new slice
# The cgroup files that are probed.
FILES = (
    *("cpuset.cpus", "cpuset.cpus.effective", "cpuset.mems", "cpuset.mems.effective"),
    *("cpu.max", "memory.max", "memory.high"),
    *(f"hugetlb.{size}.{what}" for size, _kib, _limit in HUGEPAGE_SIZES for what in ("max", "current")),
)


class Property(NamedTuple):
    """A systemd property and the cgroup file that reflects it: `AllowedCPUs=0-3`, cpuset.cpus, "0-3"."""

    name: str
    value: str
    controller: str
    file: str
    shown: str  # the predicted content of the file, for check mode


def slice_name(allocation: str) -> str:
    """Return the name of a hold's slice. Raise Refused for an invalid allocation id."""
    name = f"bcd-alloc-{allocation}.slice"
    if not NAME.fullmatch(name):
        raise Refused(f"Invalid slice name {name!r}: use an allocation_id of up to 80 letters, digits or underscores.")
    return name


def cgroup_path(allocation: str) -> str:
    """Return the directory of the slice's cgroup."""
    return f"{PARENT}/{slice_name(allocation)}"


def cpulist_error(limits: Limits | None) -> str:
    """Describe the first invalid CPU or node list in the limits, or return ""."""
    for option, text in (("cpus", limits.cpus), ("mems", limits.mems)) if limits else ():
        if text and len(text) > MAX_CPULIST_LENGTH:
            return (
                f"{option} has {len(text)} characters: use a list of at most {MAX_CPULIST_LENGTH}, such as 0-15,32-47."
            )
        try:
            empty = bool(text) and not parse(text or "")
        except ValueError as error:
            return f"Invalid {option}: {error}. Use a list such as 0-15,32-47."
        if empty:
            return f"{option} {text!r} is an empty list. Use a list such as 0-15,32-47, or omit it."
    return ""


def plan_limits(
    builder: PlanBuilder, allocation: str, limits: Limits, current: Slice | None, controllers: Mapping[str, str]
) -> None:
    """Add the steps that give the slice its limits to the current group, if any are needed.

    `controllers` comes from `read_controllers`. The last step is a barrier, so the slice is probed again before the
    group continues. Raise a retryable StepFailed for invalid limits.
    """
    invalid = cpulist_error(limits)
    if invalid:
        raise StepFailed(f"Cannot create {slice_name(allocation)}. {invalid}")
    properties = _properties(limits)
    huge = {size: count * kib * 1024 for size, kib, count in _hugepage_limits(limits)}
    error = _missing_support(allocation, properties, bool(huge), controllers)
    if error:
        builder.add(fail(f"Create {slice_name(allocation)}", error))
        return
    observed = current or Slice()
    error = _unsupported_page_size(allocation, huge, observed, controllers)
    steps = [*_start_steps(allocation, properties, observed), *_hugepage_steps(allocation, huge, observed, controllers)]
    if not error and steps:
        builder.add(*steps[:-1], steps[-1]._replace(barrier=True))
        return
    error = error or _ineffective_cpuset(allocation, limits, observed)
    if error:
        builder.add(fail(f"Check the limits of {slice_name(allocation)}", error))


def _missing_support(
    allocation: str, properties: tuple[Property, ...], huge: bool, controllers: Mapping[str, str]
) -> str:
    """Describe the cgroup support that the slice needs and the host lacks, or return ""."""
    if CONTROLLERS_FILE not in controllers:
        return (
            f"{slice_name(allocation)} needs cgroup v2, but {CONTROLLERS_FILE} is missing. Boot this host with "
            "systemd.unified_cgroup_hierarchy=1, or remove the limits."
        )
    needed = dict.fromkeys([prop.controller for prop in properties] + (["hugetlb"] if huge else []))
    absent = [controller for controller in needed if controller not in controllers[CONTROLLERS_FILE].split()]
    if not absent:
        return ""
    return (
        f"{slice_name(allocation)} needs the cgroup controller {' and '.join(absent)}, which {CONTROLLERS_FILE} "
        "does not list. Boot a kernel that has it enabled, or remove the limits that need it."
    )


def _start_steps(allocation: str, properties: tuple[Property, ...], observed: Slice) -> list[Step]:
    """Start the slice if necessary, and set all its properties at once if any of them differs."""
    differing = [prop for prop in properties if not _matches(prop, observed.files.get(prop.file))]
    steps = []
    if not observed.active and observed.drop_ins:  # an earlier slice's properties would apply again
        steps.append(_revert(allocation))
    if not observed.active:
        appears = Effect("file", f"{cgroup_path(allocation)}/cgroup.events", EMPTY_EVENTS)
        asked = Effect("program", command_line(LIST_SLICES), f"{slice_name(allocation)} is started")
        steps.append(control("start", slice_name(allocation), effects=(appears, asked)))
    if differing:
        given = tuple(f"{prop.name}={prop.value}" for prop in properties)
        previous = (
            ", ".join(f"{prop.file} {_describe_content(observed.files.get(prop.file))}" for prop in differing)
            if observed.active
            else ""
        )
        effects = tuple(
            effect
            for prop in properties
            for effect in (
                *_property_effects(f"{cgroup_path(allocation)}/{prop.file}", prop),
                Effect("file", f"{CONTROL}/{slice_name(allocation)}.d/50-{prop.name}.conf"),
            )
        )
        steps.append(
            run(
                set_property_command(slice_name(allocation), given),
                f"Set {' '.join(given)} on {slice_name(allocation)}" + (f" (now: {previous})" if previous else ""),
                effects=effects,
            )
        )
    return steps


def _property_effects(path: str, wanted: Property) -> tuple[Effect, ...]:
    """Predict a property's cgroup files, including the effective CPUs and nodes."""
    files = (path, f"{path}.effective") if wanted.controller == "cpuset" else (path,)
    return tuple(Effect("file", file, wanted.shown + "\n") for file in files)


def _hugepage_steps(
    allocation: str, huge: Mapping[str, int], observed: Slice, controllers: Mapping[str, str]
) -> list[Step]:
    """Enable the hugetlb controller down to the slice, and write its limits in bytes."""
    steps = []
    for directory in TREE if huge else ():
        path = f"{directory}/cgroup.subtree_control"
        enabled = controllers.get(path, "").split()
        if "hugetlb" not in enabled:
            shown = " ".join([*enabled, "hugetlb"]) + "\n"
            steps.append(
                set_value(
                    path,
                    "+hugetlb",
                    f"Enable huge page limits below {directory}",
                    effects=(Effect("file", path, shown),),
                )
            )
    for size, limit in huge.items():
        file = f"hugetlb.{size}.max"
        if _number(observed.files.get(file)) != limit:
            previous = f" (now: {_describe_content(observed.files.get(file))})" if observed.active else ""
            action = f"Limit {slice_name(allocation)} to {limit} bytes of {size} pages{previous}"
            steps.append(set_value(f"{cgroup_path(allocation)}/{file}", str(limit), action))
    return steps


def _unsupported_page_size(
    allocation: str, huge: Mapping[str, int], observed: Slice, controllers: Mapping[str, str]
) -> str:
    """Describe a page size that has no limit file although the controller is enabled, or return ""."""
    limited = observed.active and "hugetlb" in controllers.get(f"{PARENT}/cgroup.subtree_control", "").split()
    absent = [size for size in huge if limited and observed.files.get(f"hugetlb.{size}.max") is None]
    if not absent:
        return ""
    size = absent[0]
    return (
        f"{slice_name(allocation)} has no hugetlb.{size}.max because this kernel does not support {size} pages. "
        "Remove that limit."
    )


def _ineffective_cpuset(allocation: str, limits: Limits, observed: Slice) -> str:
    """Describe effective CPUs or nodes outside the slice's list, as when its parent has none of them; else ""."""
    for what, file, text in (("CPUs", "cpuset.cpus", limits.cpus), ("nodes", "cpuset.mems", limits.mems)):
        effective = observed.files.get(f"{file}.effective")
        set_as_given = text and parse(observed.files.get(file) or "") == parse(text)
        if text and set_as_given and effective is not None and not set(parse(effective)) <= set(parse(text)):
            return (
                f"{slice_name(allocation)} can use {what} {effective.strip()} although its {file} is {text}. "
                "Check that those are online and allowed for bcd.slice and bcd-alloc.slice."
            )
    return ""


def plan_stop(builder: PlanBuilder, allocation: str, current: Slice | None) -> None:
    """Plan to stop an empty slice and revert its properties. A slice with processes is left alone.

    systemd keeps the runtime properties of a stopped slice, and would apply them to the next slice of that name.
    They are reverted without the usual daemon-reload.
    """
    if current is None or current.populated:
        return
    if current.active:
        effects = (
            Effect("gone", cgroup_path(allocation)),
            Effect("program", command_line(LIST_SLICES), f"{slice_name(allocation)} is stopped"),
        )
        action = f"Stop empty slice {slice_name(allocation)}"
        builder.add(control("stop", slice_name(allocation), action, disruption="none", effects=effects))
    if current.drop_ins:
        builder.add(_revert(allocation))


def _revert(allocation: str) -> Step:
    """Return the step that removes the slice's runtime properties. A running slice's cgroup would keep the values."""
    return run(
        revert_command(slice_name(allocation)),
        f"Reset the limits of {slice_name(allocation)}",
        effects=(Effect("gone", f"{CONTROL}/{slice_name(allocation)}.d"),),
    )


def _properties(limits: Limits) -> tuple[Property, ...]:
    """Return the systemd properties for the limits that are set."""
    properties = []
    for option, key, text in (("AllowedCPUs", "cpus", limits.cpus), ("AllowedMemoryNodes", "mems", limits.mems)):
        if text:
            properties.append(Property(option, render(parse(text)), "cpuset", f"cpuset.{key}", render(parse(text))))
    if limits.cpu_millis:
        percent = -(-limits.cpu_millis // 10)
        properties.append(Property("CPUQuota", f"{percent}%", "cpu", "cpu.max", f"{percent * 1000} 100000"))
    if limits.memory_bytes:
        high = limits.memory_bytes * 9 // 10
        for option, file, limit in (("MemoryMax", "max", limits.memory_bytes), ("MemoryHigh", "high", high)):
            properties.append(Property(option, str(limit), "memory", f"memory.{file}", str(limit)))
    return tuple(properties)


def _hugepage_limits(limits: Limits) -> tuple[tuple[str, int, int], ...]:
    """Return the cgroup size name, the size in KiB and the page count of each huge page limit."""
    return tuple((size, kib, count) for size, kib, field in HUGEPAGE_SIZES if (count := getattr(limits, field)))


def _matches(wanted: Property, text: str | None) -> bool:
    """Return whether a cgroup file reflects the property."""
    if text is None:
        return False
    if wanted.controller == "cpuset":
        try:
            return parse(text) == parse(wanted.value)
        except ValueError:
            return False
    if wanted.controller == "cpu":
        quota, _space, period = text.strip().partition(" ")
        known = quota.isdecimal() and period.isdecimal()
        return known and int(quota) * 100 == int(wanted.value[:-1]) * int(period)
    shown = _number(text)
    return shown is not None and 0 <= int(wanted.value) - shown < MAX_PAGE_SIZE


def _number(text: str | None) -> int | None:
    """Parse a byte count; return None for "max" or a missing file."""
    return int(text) if text is not None and text.strip().isdecimal() else None


def _describe_content(text: str | None) -> str:
    return "missing" if text is None else text.strip() or "empty"


def read_slices(host: Host) -> Mapping[str, Slice]:
    """Return the hold slices that have a cgroup or leftover runtime properties, by allocation.

    systemd is queried once for all of them, and only if there is a cgroup.
    """
    cgroups = _allocations(host, PARENT, "")
    with_drop_ins = _allocations(host, CONTROL, ".d")
    active = _active_slices(host) if cgroups else frozenset()
    return {
        allocation: _read_slice(host, allocation, allocation in with_drop_ins, active)
        if allocation in cgroups
        else Slice(drop_ins=True)
        for allocation in sorted(cgroups | with_drop_ins)
    }


def read_controllers(host: Host) -> Mapping[str, str]:
    """Read the available controllers and those enabled down to the slices, by path. Missing files are omitted."""
    paths = (CONTROLLERS_FILE, *(f"{directory}/cgroup.subtree_control" for directory in TREE))
    shown = {path: host.read(path) for path in paths}
    return {path: text for path, text in shown.items() if text is not None}


def is_populated(text: str | None) -> bool:
    """Return whether cgroup.events shows a process in or below the cgroup. Unrecognized text counts as populated."""
    return text is not None and "populated 0" not in text.splitlines()


def _allocations(host: Host, directory: str, suffix: str) -> frozenset[str]:
    """Return the allocations whose slice names, with this suffix, appear in a directory."""
    named = (NAME.fullmatch(entry.removesuffix(suffix)) for entry in host.names(directory) if entry.endswith(suffix))
    return frozenset(entry.group(1) for entry in named if entry)


def _active_slices(host: Host) -> frozenset[str] | None:
    """Return the names of the active slices, or None if a planned step makes them unknown. The cgroups then decide."""
    try:
        answer = host.ask(LIST_SLICES)
    except NotKnownYet:
        return None
    if answer.rc:
        output = " ".join(f"{answer.out} {answer.err}".split()) or "no output"
        raise StepFailed(
            f"{' '.join(LIST_SLICES)} exited with {answer.rc} ({output}). Check that systemd is responding."
        )
    return frozenset(line.split(maxsplit=1)[0] for line in answer.out.splitlines() if line.strip())


def _read_slice(host: Host, allocation: str, drop_ins: bool, active: frozenset[str] | None) -> Slice:
    name = f"bcd-alloc-{allocation}.slice"
    directory = f"{PARENT}/{name}"
    return Slice(
        active=active is None or name in active,
        populated=is_populated(host.read(f"{directory}/cgroup.events")),
        files={file: host.read(f"{directory}/{file}") for file in FILES},
        drop_ins=drop_ins,
    )

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Name the types of Slurm's devices as the option `types` says, or else as the site did before bcd managed the node.

Jobs, limits and accounting refer to these names. So the site's are read only once, and then kept in the state file
under "<PCI address> <product>/<default type>", which outlasts a replaced GPU and a MIG layout that comes back.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ...engine.host import Host
from ...errors import Refused
from ...system.slurm.conf import conf_lines, configured_gres, in_hostlist, line_fields, parse_gres
from ...system.slurm.model import SlurmNode
from .devices import Choice, Resource, default_type
from .record import TYPE_NAME, Record

ALL = "all"
MIG_PROFILE = re.compile(r"\dg\.\d+gb")


class Site(NamedTuple):
    """A node's own GPU types: their counts in its Gres, and the device files and type of each line of its gres.conf."""

    counts: Mapping[str, int] = {}
    lines: tuple[tuple[str, str], ...] = ()


def check_types(given: Mapping[Any, Any]) -> dict[str, str]:
    """Return the option `types` with its keys spelled like the default types. Raises Refused."""
    for key, name in given.items():
        if type(name) not in (str, int) or not TYPE_NAME.fullmatch(str(name)):
            raise Refused(f"Invalid type name {name!r} for {key!r} in types: use letters, digits and _ . + @ / -.")
    return {
        "/".join(map(default_type, str(key).split("/"))).removeprefix("nvidia_"): str(name)
        for key, name in given.items()
    }


def read_site(host: Host, path: str, slurm_conf: str, node: SlurmNode | None) -> Site:
    """Read the node's types. Without an answer from slurmctld, the node has the host's name."""
    name = node.name if node else (host.read("/proc/sys/kernel/hostname") or "").strip().partition(".")[0]
    gres = configured_gres(host, slurm_conf, name) or (node.gres if node else "")
    lines = tuple(
        (fields.get("file") or fields.get("files") or fields.get("multiplefiles", ""), fields.get("type", ""))
        for fields in map(line_fields, conf_lines(host, path))
        if fields.get("name", "").lower() == "gpu" and in_hostlist(name, fields.get("nodename", name))
    )
    return Site({name: count for name, count in parse_gres(gres).items() if TYPE_NAME.fullmatch(name)}, lines)


def adopt(goal: Record, site: Site, given: Sequence[Resource], others: Sequence[Resource], has_block: bool) -> Record:
    """Return the goal with the site's names for these devices. Raises Refused if they are ambiguous."""
    devices = (*given, *others)
    names = _names_by_file(site, devices)
    if list(site.counts) == [""] and not (has_block and names):  # Slurm then ignores the types of gres.conf
        return goal._replace(adopted={ALL: ""})
    used = {*names.values(), *(_chosen(goal, device) for device in given)}
    unused = Counter({name: count for name, count in site.counts.items() if name and name not in used})
    for name in sorted(unused, key=len, reverse=True):
        if found := _detected(name, unused[name], [device for device in devices if _key(device) not in names]):
            names.update(dict.fromkeys(map(_key, found), name))
            del unused[name]
    unnamed = [device for device in given if _key(device) not in names and _chosen(goal, device) is None]
    names.update(_names_by_count({name: unused[name] for name in unused if not MIG_PROFILE.search(name)}, unnamed))
    return goal._replace(adopted=names, order=tuple(filter(None, site.counts)))


def _names_by_file(site: Site, devices: Sequence[Resource]) -> dict[str, str]:
    """Slurm ignores the case of a line's type, and a line whose type is not in the node's Gres."""
    spellings = {name.lower(): name for name in site.counts if name}
    return {
        _key(device): spellings.get(name.lower(), name)
        for files, name in site.lines
        if name and TYPE_NAME.fullmatch(name) and (name.lower() in spellings or not spellings)
        for device in devices
        if ("nvidia-caps" in files) == _is_mig(device)
        and any(in_hostlist(file, files) for file in device.files[1:] or device.files)
    }


def _detected(name: str, count: int, devices: Sequence[Resource]) -> list[Resource]:
    """Return the devices that AutoDetect gives this type: those whose product and profile contain it.

    A product's name goes to its MIG devices only if the count says so, or a job for a whole GPU would get a part.
    """
    part = default_type(name)
    found = [device for device in devices if part in _detected_name(device)]
    if not found and MIG_PROFILE.search(name):  # sites also write a short product before the profile
        mig = (device for device in devices if _is_mig(device) and part.endswith(f"_{device.type}"))
        found = [device for device in mig if part.removesuffix(f"_{device.type}") in f"nvidia_{device.product}"]
    if len(found) != count:
        found = [device for device in found if not _is_mig(device) or MIG_PROFILE.search(name)]
    return sorted(found, key=lambda device: len(device.product + device.type))[:count]


def _detected_name(device: Resource) -> str:
    profile = device.type if _is_mig(device) else ""
    return f"nvidia_{device.product}_{profile}"


def _names_by_count(counts: Mapping[str, int], devices: Sequence[Resource]) -> dict[str, str]:
    """Match the types that say nothing about their devices, if only one match is possible."""
    kinds = Counter(map(_kind, devices))
    whole = {_kind(device) for device in devices if not _is_mig(device)}
    if list(counts.values()) == [len(devices)]:
        by_kind = dict.fromkeys(kinds, next(iter(counts)))
    elif len(counts) == len(whole) == 1:
        by_kind = dict(zip(whole, counts))
    else:
        names = _by_unique_count(counts)
        by_kind = {kind: names[count] for count, kind in _by_unique_count(kinds).items() if count in names}
    if kinds.keys() - by_kind.keys() and (left := [name for name in counts if name not in by_kind.values()]):
        products = ", ".join(sorted({kind.partition("/")[2] for kind in kinds.keys() - by_kind.keys()}))
        raise Refused(
            f"Cannot tell which GPUs have the types {', '.join(left)} of the node's Gres. Name {products} in the "
            "option types."
        )
    return {_key(device): by_kind[_kind(device)] for device in devices if _kind(device) in by_kind}


def _by_unique_count(counts: Mapping[str, int]) -> dict[int, str]:
    """Return the name for each count that only one name has."""
    occurrences = Counter(counts.values())
    return {count: name for name, count in counts.items() if occurrences[count] == 1}


def rename(goal: Record, choice: Choice) -> Choice:
    """Return the choice with the goal's type names, in the order of the site's Gres."""
    names = [_name(goal, device) for device in choice.given]
    if any(names):  # Slurm takes a node's GPUs all with a type or all without
        names = [name or device.type for device, name in zip(choice.given, names)]
    given = [device._replace(type=name) for device, name in zip(choice.given, names)]
    rank = {name: at for at, name in enumerate(goal.order)}
    return choice._replace(
        given=tuple(sorted(given, key=lambda device: (rank.get(device.type, len(rank)), device.type, device.numbers)))
    )


def unmatched_keys(types: Mapping[str, str], devices: Sequence[Resource]) -> list[str]:
    """Return the keys of the option `types` that name none of the devices."""
    return sorted(types.keys() - {ALL, *(key for device in devices for key in (_kind(device), device.type))})


def _name(goal: Record, device: Resource) -> str:
    of_kind = (name for key, name in goal.adopted.items() if key.endswith(f" {_kind(device)}"))
    names = (_chosen(goal, device), goal.adopted.get(_key(device)), *of_kind, goal.adopted.get(ALL))
    return next((name for name in names if name is not None), device.type)


def _chosen(goal: Record, device: Resource) -> str | None:
    return next((goal.types[key] for key in (_kind(device), device.type, ALL) if key in goal.types), None)


def _key(device: Resource) -> str:
    return f"{device.pci} {_kind(device)}"


def _kind(device: Resource) -> str:
    return f"{device.product}/{device.type}"


def _is_mig(device: Resource) -> bool:
    return device.id != device.uuid

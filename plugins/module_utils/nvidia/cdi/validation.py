# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Validate a CDI spec by the rules of the reference library.

Runtimes drop a whole file for one violation, such as an unknown key, a device without edits, or a cdiVersion that is
too low for the content. Every spec is therefore validated before it is installed.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

from .versions import VERSIONS

DEVICE_NAME = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9_.:-]*[A-Za-z0-9])?")
NODE_TYPES = ("", "b", "c", "u", "p")
UINT32 = (0, 2**32 - 1)
INT64 = (-(2**63), 2**63 - 1)

# The keys of each object and the types of their values. A leading ! marks a required key.
SPEC_FIELDS = {
    "cdiVersion": "!str",
    "kind": "!str",
    "annotations": "texts",
    "devices": "!list",
    "containerEdits": "dict",
}
DEVICE_FIELDS = {"name": "!str", "annotations": "texts", "containerEdits": "!dict"}
EDITS_FIELDS = {
    "env": "strings",
    "deviceNodes": "dicts",
    "netDevices": "dicts",
    "hooks": "dicts",
    "mounts": "dicts",
    "intelRdt": "dict",
    "additionalGids": "uint32s",
}
NODE_FIELDS = {
    "path": "!str",
    "hostPath": "str",
    "type": "str",
    "major": "int64",
    "minor": "int64",
    "fileMode": "uint32",
    "permissions": "str",
    "uid": "uint32",
    "gid": "uint32",
}
NET_DEVICE_FIELDS = {"hostInterfaceName": "!str", "name": "!str"}
MOUNT_FIELDS = {"hostPath": "!str", "containerPath": "!str", "options": "strings", "type": "str"}
HOOK_FIELDS = {"hookName": "!str", "path": "!str", "args": "strings", "env": "strings", "timeout": "int64"}
RDT_FIELDS = {
    "closID": "str",
    "l3CacheSchema": "str",
    "memBwSchema": "str",
    "enableCMT": "bool",
    "enableMBM": "bool",
    "schemata": "strings",
    "enableMonitoring": "bool",
}

TYPE_NAMES = {
    "str": "a string",
    "bool": "a boolean",
    "int64": "a 64-bit integer",
    "uint32": "an unsigned 32-bit integer",
    "list": "a list",
    "dict": "a mapping",
    "texts": "a mapping of strings",
    "strings": "a list of strings",
    "dicts": "a list of mappings",
    "uint32s": "a list of unsigned 32-bit integers",
}
Spec = Mapping[str, Any]

NAME = re.compile(r"[A-Za-z](?:[A-Za-z0-9_.-]*[A-Za-z0-9])?")  # a vendor or class name
HOOKS = ("prestart", "createRuntime", "createContainer", "startContainer", "poststart", "poststop")


def spec_errors(spec: Any) -> list[str]:
    """Return the reasons for which the reference library would reject the spec; empty if it is valid."""
    if not isinstance(spec, Mapping):
        return ["the spec is not a mapping"]
    errors = list(_field_errors("the spec", spec, SPEC_FIELDS))
    if errors:
        return errors
    errors += _kind_errors(spec["kind"])
    names: set[str] = set()
    for at, device in enumerate(spec["devices"]):
        if not isinstance(device, Mapping):
            errors.append(f"device {at} is not a mapping")
            continue
        errors += _device_errors(at, device)
        name = device.get("name")
        if isinstance(name, str) and name in names:
            errors.append(f"device {name} is defined twice")
        names.add(str(name))
    if not spec["devices"]:
        errors.append("the spec has no devices")
    errors += _edits_errors("the top-level containerEdits", spec.get("containerEdits", {}))
    return errors or _version_errors(spec)


def minimum_version(spec: Spec) -> str:
    """Return the lowest cdiVersion that can express a valid spec."""
    needed = []
    for part in (spec, *spec["devices"]):
        needed.append(_minimum_edits_version(part.get("containerEdits") or {}))
        if part.get("annotations"):
            needed.append("0.6.0")
    if "." in spec["kind"].partition("/")[2]:
        needed.append("0.6.0")
    if any(device["name"][:1].isdigit() for device in spec["devices"]):
        needed.append("0.5.0")
    return max(needed, key=VERSIONS.index)


def _minimum_edits_version(edits: Mapping[str, Any]) -> str:
    rdt = edits.get("intelRdt") or {}
    if edits.get("netDevices") or "schemata" in rdt or "enableMonitoring" in rdt:
        return "1.1.0"
    if rdt or edits.get("additionalGids"):
        return "0.7.0"
    if any(node.get("hostPath") for node in edits.get("deviceNodes") or ()):
        return "0.5.0"
    if any(mount.get("type") for mount in edits.get("mounts") or ()):
        return "0.4.0"
    return "0.3.0"


def _kind_errors(kind: str) -> Iterator[str]:
    vendor, slash, name = kind.partition("/")
    if not slash or not NAME.fullmatch(vendor) or not NAME.fullmatch(name):
        yield f"kind {kind!r} is not of the form vendor/class"


def _version_errors(spec: Spec) -> list[str]:
    given = spec["cdiVersion"]
    needed = minimum_version(spec)
    if given not in VERSIONS:
        return [f"cdiVersion {given!r} is unknown"]
    if VERSIONS.index(given) < VERSIONS.index(needed):
        return [f"cdiVersion is {given}, but the content requires {needed}"]
    return []


def _device_errors(at: int, device: Mapping[str, Any]) -> list[str]:
    errors = list(_field_errors(f"device {at}", device, DEVICE_FIELDS))
    if errors:
        return errors
    name = device["name"]
    if not DEVICE_NAME.fullmatch(name):
        errors.append(f"device {at} has the invalid name {name!r}")
    if not any(device["containerEdits"].values()):
        errors.append(f"device {name} has empty containerEdits")
    return errors + _edits_errors(f"device {name}", device["containerEdits"])


def _edits_errors(where: str, edits: Mapping[str, Any]) -> list[str]:
    errors = list(_field_errors(where, edits, EDITS_FIELDS))
    if errors:
        return errors
    errors += _env_errors(where, edits.get("env", ()))
    for node in edits.get("deviceNodes", ()):
        errors += _node_errors(where, node)
    for mount in edits.get("mounts", ()):
        errors += _field_errors(f"a mount of {where}", mount, MOUNT_FIELDS)
    for hook in edits.get("hooks", ()):
        errors += _hook_errors(where, hook)
    for net in edits.get("netDevices", ()):
        errors += _field_errors(f"a network device of {where}", net, NET_DEVICE_FIELDS)
    for key in NET_DEVICE_FIELDS:
        names = [str(net.get(key)) for net in edits.get("netDevices", ())]
        errors += [f"{key} {name} appears twice in {where}" for name in sorted(set(names)) if names.count(name) > 1]
    if "intelRdt" in edits:
        errors += _field_errors(f"intelRdt of {where}", edits["intelRdt"], RDT_FIELDS)
        closid = edits["intelRdt"].get("closID", "")
        if isinstance(closid, str) and (closid in (".", "..") or len(closid) >= 4096 or set(closid) & {"/", "\n"}):
            errors.append(f"{where} has the invalid closID {closid[:40]!r}")
    return errors


def _env_errors(where: str, lines: Any) -> Iterator[str]:
    for line in lines:
        if line.find("=") < 1:
            yield f"an entry in the environment of {where} is not of the form NAME=value"


def _node_errors(where: str, node: Mapping[str, Any]) -> list[str]:
    errors = list(_field_errors(f"a device node of {where}", node, NODE_FIELDS))
    if not errors and node.get("type", "") not in NODE_TYPES:
        errors.append(f"device node {node['path']} of {where} has the invalid type {node['type']!r}")
    if not errors and set(node.get("permissions", "")) - set("rwm"):
        errors.append(f"device node {node['path']} of {where} has the invalid permissions {node['permissions']!r}")
    return errors


def _hook_errors(where: str, hook: Mapping[str, Any]) -> list[str]:
    errors = list(_field_errors(f"a hook of {where}", hook, HOOK_FIELDS))
    if not errors and hook["hookName"] not in HOOKS:
        errors.append(f"a hook of {where} has the invalid name {hook['hookName']!r}")
    return errors or list(_env_errors(f"a hook of {where}", hook.get("env", ())))


def _field_errors(where: str, given: Mapping[str, Any], fields: Mapping[str, str]) -> Iterator[str]:
    """Yield an error for each unknown key, missing key and value of the wrong type."""
    for key in given:
        if key not in fields:
            yield f"{where} has the unknown key {key!r}"
    for key, wanted in fields.items():
        kind = wanted.lstrip("!")
        if key not in given:
            if wanted != kind:
                yield f"{where} has no {key}"
        elif not _has_type(given[key], kind):
            yield f"{key} of {where} is not {TYPE_NAMES[kind]}"
        elif wanted == "!str" and not given[key]:
            yield f"{key} of {where} is empty"


def _has_type(value: Any, kind: str) -> bool:
    if kind == "texts":
        return isinstance(value, Mapping) and all(_has_type(text, "str") for text in (*value, *value.values()))
    if kind.endswith("s"):
        return isinstance(value, list) and all(
            _has_type(element, kind[:-1].replace("string", "str")) for element in value
        )
    if kind in ("uint32", "int64"):
        low, high = UINT32 if kind == "uint32" else INT64
        return isinstance(value, int) and not isinstance(value, bool) and low <= value <= high
    return isinstance(value, {"str": str, "dict": Mapping, "list": list, "bool": bool}[kind])

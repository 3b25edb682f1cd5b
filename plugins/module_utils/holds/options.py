# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Normalize the options of cdi_holds.

Normalization does not read the host, so its result can be sent to the helper. Nulls are kept and mean "not given": a
null or blank `assignments` must never become the empty list, which can release holds.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any

from ..engine.settings import Field
from ..errors import Refused
from ..formats.coercion import normalize_keys, to_bool, to_cpu_list, to_int, to_list, to_text
from ..formats.duration import to_seconds
from ..formats.gpu_selector import selector_advice
from ..nvidia.gpu import MIG
from .assignment import FIELDS, MIG_ID, SLOT, SLOT_ID, UNIT

SIZE = re.compile(r"([0-9]{1,19}(?:\.[0-9]{1,9})?) ?([KMGT])i?B?", re.IGNORECASE)
UUID = re.compile(r"(GPU|MIG)(-[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}(?:/.*)?)", re.IGNORECASE)


BY_TYPE: dict[type, Callable[[Any], Any]] = {str: to_text, int: to_int, bool: to_bool, list: to_list}


def normalize_options(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options in their canonical form; raises Refused for an ambiguous key or device id."""
    normalized = _normalize_fields(options, FIELDS, UNIT)
    if options.get("signed_spec") is None:  # beside a signed spec, devices must be spelled as they were signed
        for assignment in _mappings(normalized.get("assignments")):
            for device in _mappings(assignment.get("devices")):
                device.update(_canonical_device(device))
    for entry in _mappings(normalized.get("passthrough")):
        if "gpu" in entry:
            entry["gpu"] = _canonical_device({"id": entry["gpu"]}).get("id", entry["gpu"])
    return normalized


def check_env_types(options: Mapping[str, Any]) -> None:
    """Raise Refused for a normalized `env` that is no list of strings.

    Ansible would treat each of its values as a secret, and mask a value such as 0 throughout its own error.
    """
    for assignment in _mappings(options.get("assignments")):
        env = assignment.get("env") or []
        if not isinstance(env, list) or not all(isinstance(line, str) for line in env):
            raise Refused(
                f"The env of {assignment.get('allocation_id', 'an assignment')} must be a list of KEY=VALUE strings, "
                "such as env: [RANK=0, WORLD_SIZE=8]."
            )


def _normalize_fields(given: Mapping[Any, Any], fields: tuple[Field, ...], where: str) -> dict[Any, Any]:
    by_name = {field.option: field for field in fields}
    normalized = dict(normalize_keys(given, by_name, where))
    for name, value in normalized.items():
        if name in by_name:
            normalized[name] = _normalize_value(value, by_name[name], f"{where}: {name}")
    return normalized


def _normalize_value(value: Any, field: Field, where: str) -> Any:
    if not field.fields:
        return (BY_OPTION.get(field.option) or BY_TYPE[field.types[0]])(value)

    def nested(item: Any) -> Any:
        if field.option == "devices" and not (isinstance(item, Mapping) or item is None or _is_mapping_text(item)):
            item = {"id": item}
        return _normalize_fields(item, field.fields, where) if isinstance(item, Mapping) else item

    if list not in field.types:
        return nested(value)
    items = to_list(value)
    if isinstance(value, str) and any(map(_is_mapping_text, items)):
        return value
    return [nested(item) for item in items] if isinstance(items, list) else value


def _is_mapping_text(value: Any) -> bool:
    """Whether Ansible would parse the value into a mapping, as it does "id=GPU-..."."""
    return isinstance(value, str) and ("=" in value or "{" in value)


def _mappings(items: Any) -> list[dict[str, Any]]:
    return [item for item in items if isinstance(item, dict)] if isinstance(items, list) else []


def _canonical_device(device: Mapping[str, Any]) -> dict[str, str]:
    """Return the keys that change: a UUID in nvidia-smi's case, and the class that the id implies."""
    name = device.get("id")
    if isinstance(name, float):
        raise Refused(f"Invalid device id {name}. {selector_advice(name)}")
    if not isinstance(name, str):
        return {}
    if match := UUID.fullmatch(name):
        name = match[1].upper() + match[2].lower()
    if device.get("device_class") in (None, ""):
        if MIG_ID.fullmatch(name):
            return {"id": name, "device_class": MIG}
        if SLOT_ID.fullmatch(name):
            return {"id": name, "device_class": SLOT}
    return {"id": name}


def _to_bytes(value: Any) -> Any:
    """Return 64G, 64Gi and 64GiB as bytes. Suffixes are powers of 1024, as for systemd's MemoryMax."""
    match = SIZE.fullmatch(to_text(value)) if isinstance(value, str) else None
    if not match:
        return to_int(value)

    from fractions import Fraction

    return int(Fraction(match[1]) * 1024 ** ("KMGT".index(match[2].upper()) + 1))


def _to_env(value: Any) -> Any:
    """Split a string at commas as Ansible does, but only if each part is a KEY=VALUE: "IDS=0,1" is one line."""
    if not isinstance(value, str):
        return value
    if value.lstrip().startswith("["):
        return to_list(value)
    parts = value.split(",")
    return parts if all("=" in part for part in parts) else [value]


def _to_cpus(value: Any) -> Any:
    """Leave a valid list as it is, even with white space around it, so that it equals the record of its hold."""
    cpus = to_cpu_list(value)
    return value if isinstance(value, str) and cpus == value.strip() else cpus


def _number_to_text(value: Any) -> Any:
    """Leave a string as it is, because records and signed events already have its bytes."""
    return value if isinstance(value, str) else to_text(value)


BY_OPTION: dict[str, Callable[[Any], Any]] = {
    "cpus": _to_cpus,
    "mems": _to_cpus,
    "memory_bytes": _to_bytes,
    "env": _to_env,
    "expires": to_seconds,
    "reservation_id": _number_to_text,
    "node_id": _number_to_text,
}

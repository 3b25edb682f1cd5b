# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A hold's state file, `/var/lib/bcd-hostconfig/holds/<allocation>.json`.

It is the complete description of the hold. The CDI spec has only part of it, especially for runtimes that reject
annotations.
"""

from __future__ import annotations

from typing import Any

from ..engine.state_format import Fields, StateFile, has_shape
from ..nvidia.claims import RECORD, RECORDS
from ..nvidia.gpu import is_atom
from .assignment import BINDINGS, Device, Limits
from .state import BINDING, BOUND, Expiry, Held

DAMAGED_SUFFIX = ".unreadable"  # the suffix of the copy of a damaged record
SHAPE = {
    "allocation_id": str,
    "reservation_id": str,
    "binding": str,
    "generation": int,
    "devices": [{"id": str, "device_class": str}],
    "env": [str],
    "since": int,
    "state": str,
    "expiry": ({"seconds": int, "start": int, "boot_id": str}, None),
}


def record_path(allocation: str) -> str:
    return f"{RECORDS}/{allocation}.json"


def _encode(held: Held) -> Fields:
    record: Fields = {
        "allocation_id": held.allocation,
        "reservation_id": held.reservation,
        "binding": held.binding,
        "generation": held.generation,
        "devices": [{"id": device.id, "device_class": device.device_class} for device in held.devices],
    }
    if held.limits is not None:
        given = held.limits._asdict()
        record["limits"] = {key: given[key] for key in given if given[key] is not None}
    if held.expiry is not None:
        record["expiry"] = held.expiry._asdict()
    return {**record, "env": list(held.env), "since": held.since, "state": held.state}


def _decode(record: Fields) -> Held:
    limits = record.get("limits")
    expiry = record.get("expiry")
    return Held(
        record["allocation_id"],
        tuple(Device(device["id"], device["device_class"]) for device in record["devices"]),
        record["binding"],
        record["reservation_id"],
        record["generation"],
        None if limits is None else Limits(**limits),
        tuple(record["env"]),
        record["since"],
        record["state"],
        expiry=None if expiry is None else Expiry(*(expiry[key] for key in Expiry._fields)),
    )


def _is_valid(record: Fields) -> bool:
    limits = record.get("limits", {})
    return (
        record["state"] in (BINDING, BOUND)
        and record["binding"] in BINDINGS
        and bool(record["devices"])
        and all(is_atom(device["id"]) for device in record["devices"])
        and isinstance(limits, dict)
        and all(_is_limit(key, value) for key, value in limits.items())
    )


def _is_limit(key: str, value: Any) -> bool:
    if key in ("cpus", "mems"):
        return has_shape(value, str)
    return key in Limits._fields and has_shape(value, int)


HOLD_FILES = StateFile(
    RECORDS,
    names=f"(?s){RECORD.pattern}",
    shape=SHAPE,
    is_valid=_is_valid,
    decode=_decode,
    encode=_encode,
    if_lost="the hold is then recovered from its CDI spec",
)


def parse(path: str, text: str) -> Held:
    """Return the hold with its `record_text`. Raise a non-retryable StepFailed if that is damaged."""
    return HOLD_FILES.at(path).parse(text)._replace(record_text=text)

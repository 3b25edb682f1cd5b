# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read and write the wire format of protocol buffers, without a schema. Malformed input raises ValueError."""

from __future__ import annotations

from collections.abc import Iterator


def field(number: int, value: bytes | str | int) -> bytes:
    """Encode a message, a string or an integer of 0 or more as one field. A message is its fields, concatenated."""
    if isinstance(value, int):
        return _encode_varint(number << 3) + _encode_varint(value)
    data = value.encode() if isinstance(value, str) else value
    return _encode_varint(number << 3 | 2) + _encode_varint(len(data)) + data


def _encode_varint(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + _encode_varint(value >> 7)


def fields_by_number(message: bytes) -> dict[int, list[bytes]]:
    """Group a message's length-delimited fields by field number."""
    fields: dict[int, list[bytes]] = {}
    for number, value in _fields(message):
        fields.setdefault(number, []).append(value)
    return fields


def values_of(message: bytes, wanted: int) -> Iterator[bytes]:
    """Yield every value of one length-delimited field."""
    return (value for number, value in _fields(message) if number == wanted)


def text_of(fields: dict[int, list[bytes]], number: int) -> str:
    """Return a string field, or "" if it is missing."""
    return fields[number][-1].decode() if number in fields else ""


def _fields(message: bytes) -> Iterator[tuple[int, bytes]]:
    """Yield the number and value of each length-delimited field, and skip other wire types."""
    at = 0
    end = len(message)
    while at < end:
        key, at = _varint(message, at)
        wire_type = key & 7
        if wire_type == 0:
            at = _varint(message, at)[1]
            continue
        if wire_type not in (1, 2, 5) or not key >> 3:
            raise ValueError("an invalid protocol buffer")
        if wire_type == 2:
            size, at = _varint(message, at)
        else:
            size = 8 if wire_type == 1 else 4
        if at + size > end:
            raise ValueError("a truncated protocol buffer")
        if wire_type == 2:
            yield key >> 3, message[at : at + size]
        at += size


def _varint(message: bytes, at: int) -> tuple[int, int]:
    value = shift = 0
    while at < len(message) and shift < 70:
        byte = message[at]
        value |= (byte & 0x7F) << shift
        at = at + 1
        shift = shift + 7
        if byte < 0x80:
            return value, at
    raise ValueError("a truncated protocol buffer")

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Split ASCII-armoured OpenPGP public keys by fingerprint, and armour one again (RFC 9580).

Signatures are not verified here. The package manager does that, and uses a subkey only if its primary key signed it.
"""

from __future__ import annotations

import base64
import hashlib
import math
import re
from collections.abc import Iterator

BEGIN, END = (f"-----{word} PGP PUBLIC KEY BLOCK-----" for word in ("BEGIN", "END"))
BLOCK = re.compile(rf"{BEGIN}\r?\n(?:[!-9;-~]+: .*\n)*\r?\n([A-Za-z0-9+/=\r\n]+){END}\s*")
PRIMARY_KEY = 6
PARTS_OF_A_KEY = (2, 13, 14, 17)  # the packet types of a signature, a user ID, a subkey and a user attribute
SIGNATURE = 2
SUBKEY = 14
BINDINGS = (0x10, 0x11, 0x12, 0x13, 0x18)  # the types of the signatures that bind a user ID or a subkey
CREATED, LIFETIME, ISSUER, FLAGS, ISSUER_FINGERPRINT = 2, 9, 16, 27, 33  # the types of a signature's subpackets
MAY_SIGN = 2  # among the flags
DAMAGED = "is truncated or damaged"
CRC_START = 0xB704CE
CRC_POLYNOMIAL = 0x1864CFB


def read_keys(text: str) -> dict[str, bytes]:
    """Return the packets of each primary key in the text, by its upper-case fingerprint.

    Raises ValueError with the end of a sentence, such as "is empty", unless the text is only blocks of public keys.
    """
    if not text.startswith(BEGIN):
        first = text.strip().partition("\n")[0].strip()
        raise ValueError(f"begins with {first[:60]!r}" if first else "is empty")
    keys: dict[str, bytearray] = {}
    offset = 0
    while offset < len(text):
        block = BLOCK.match(text, offset)
        if block is None:
            raise ValueError(DAMAGED)
        offset = block.end()
        current = None
        for kind, body, packet in _packets(_decode(block[1])):
            if kind == PRIMARY_KEY:
                current = keys[_fingerprint(body)] = bytearray(packet)
            elif current is None:
                raise ValueError(DAMAGED)
            elif kind in PARTS_OF_A_KEY:  # any other packet, such as a compressed one, could hide a key
                current += packet
    return {fingerprint: bytes(packets) for fingerprint, packets in keys.items()}


def signing_expiries(packets: bytes) -> list[float]:
    """Return the Unix time, or infinity, at which each signing key expires in a value of `read_keys`.

    Only signatures of version 4 are read, so a key of another version never expires.
    """
    keys: list[tuple[bytes, list[dict[int, bytes]]]] = []
    for kind, body, _packet in _packets(packets):
        if kind in (PRIMARY_KEY, SUBKEY):
            keys.append((body, []))
        elif kind == SIGNATURE:
            keys[-1][1].append(_read_binding(body, primary=keys[0][0]))
    expiries = []
    signing = []
    for body, bindings in keys:
        newest = max([{}, *bindings], key=lambda binding: binding.get(CREATED, b""))
        lifetime = _number(newest.get(LIFETIME, b""))
        expiries.append(_number(body[1:5]) + lifetime if lifetime else math.inf)
        if FLAGS not in newest or _number(newest[FLAGS][:1]) & MAY_SIGN:
            signing.append(min(expiries[0], expiries[-1]))  # a subkey ends with its primary key
    return signing


def _read_binding(signature: bytes, primary: bytes) -> dict[int, bytes]:
    """Return the signed subpackets of a binding that names the primary key as its issuer, or else {}."""
    if signature[:1] != b"\x04" or _number(signature[1:2]) not in BINDINGS:
        return {}
    signed, rest = _subpackets(signature[4:])
    unsigned, _rest = _subpackets(rest)
    issuer = signed.get(ISSUER_FINGERPRINT) or signed.get(ISSUER) or unsigned.get(ISSUER, b"")
    return signed if issuer[-8:].hex().upper() == _fingerprint(primary)[-16:] else {}


def _subpackets(data: bytes) -> tuple[dict[int, bytes], bytes]:
    """Return the subpackets of the area at the start of the data, by type, and the bytes after it."""
    end = 2 + _number(data[:2])
    area = data[2:end]
    found = {}
    while area:
        if area[0] == 255:
            start, size = 5, _number(area[1:5])
        elif area[0] >= 192:
            start, size = 2, ((area[0] - 192) << 8) + _number(area[1:2]) + 192
        else:
            start, size = 1, area[0]
        subpacket = area[start : start + size]
        found[_number(subpacket[:1]) & 0x7F] = subpacket[1:]
        area = area[start + size :]
    return found, data[end:]


def _number(data: bytes) -> int:
    return int.from_bytes(data, "big")


def armour(packets: bytes) -> str:
    """Return the packets as one block, with the checksum that rpm requires."""
    crc = CRC_START
    for byte in packets:
        crc ^= byte << 16
        for _bit in range(8):
            crc = (crc << 1) ^ (CRC_POLYNOMIAL if crc & 0x800000 else 0)
    lines = re.findall(".{1,64}", base64.b64encode(packets).decode())
    return "\n".join((BEGIN, "", *lines, "=" + base64.b64encode(crc.to_bytes(3, "big")).decode(), END, ""))


def _decode(body: str) -> bytes:
    lines = body.split()
    if lines and re.fullmatch(r"=[A-Za-z0-9+/]{4}", lines[-1]):
        lines.pop()
    try:
        return base64.b64decode("".join(lines), validate=True)
    except ValueError:
        raise ValueError(DAMAGED) from None


def _packets(data: bytes) -> Iterator[tuple[int, bytes, bytes]]:
    """Yield each packet's type, body and whole bytes. There must be at least one."""
    start = 0
    while True:
        kind, header_size, body_size = _header(data[start : start + 6].ljust(6, b"\0"))
        end = start + header_size + body_size
        if end > len(data):
            raise ValueError(DAMAGED)
        yield kind, data[start + header_size : end], data[start:end]
        if end == len(data):
            return
        start = end


def _header(head: bytes) -> tuple[int, int, int]:
    """Return a packet's type and the sizes of its header and body. Keys have no partial or indeterminate lengths."""
    if head[0] & 0xC0 == 0x80 and head[0] & 3 != 3:  # the legacy format
        size = 1 + (1 << (head[0] & 3))
        return (head[0] >> 2) & 0x0F, size, int.from_bytes(head[1:size], "big")
    if head[0] & 0xC0 != 0xC0 or 224 <= head[1] < 255:
        raise ValueError(DAMAGED)
    kind = head[0] & 0x3F
    if head[1] == 255:
        return kind, 6, int.from_bytes(head[2:], "big")
    return (kind, 2, head[1]) if head[1] < 192 else (kind, 3, ((head[1] - 192) << 8) + head[2] + 192)


def _fingerprint(body: bytes) -> str:
    """Return the fingerprint of a version 4 or 6 key. Any other version gets one that no tool shows."""
    if body[:1] == b"\x04" and len(body) < 1 << 16:
        digest = hashlib.sha1(b"\x99" + len(body).to_bytes(2, "big") + body, usedforsecurity=False)
    else:
        digest = hashlib.sha256(b"\x9b" + len(body).to_bytes(4, "big") + body)
    return digest.hexdigest().upper()

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Split ASCII-armoured OpenPGP public keys by fingerprint, and armour one again (RFC 9580).

Signatures are not verified here. The package manager does that, and uses a subkey only if its primary key signed it.
"""

from __future__ import annotations

import base64
import hashlib
import re
from collections.abc import Iterator

BEGIN, END = (f"-----{word} PGP PUBLIC KEY BLOCK-----" for word in ("BEGIN", "END"))
BLOCK = re.compile(rf"{BEGIN}\r?\n(?:[!-9;-~]+: .*\n)*\r?\n([A-Za-z0-9+/=\r\n]+){END}\s*")
PRIMARY_KEY = 6
PARTS_OF_A_KEY = (2, 13, 14, 17)  # the packet types of a signature, a user ID, a subkey and a user attribute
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

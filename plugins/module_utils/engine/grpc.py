# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A minimal gRPC client: one unary call over a Unix socket, so that hosts need no gRPC library.

It speaks HTTP/2 with prior knowledge (RFC 9113) and HPACK (RFC 7541), with one call per connection. Its settings
disable the dynamic header table and server push and set the largest window, so it needs no header state and no flow
control.
"""

from __future__ import annotations

import errno
import socket
import time
from urllib.parse import unquote

from ..errors import StepFailed, Unreadable

LIMIT = 64 * 1024 * 1024  # bytes of a response: about 100 times the size of a list of 20,000 pods
MAX_FRAME_BYTES = 16_384  # the protocol's default, which the client's settings do not raise
STREAM_ID_MASK = 2**31 - 1

# Flow control, in bytes.
DEFAULT_WINDOW = 65_535
MAX_WINDOW = 2**31 - 1

# Frame types.
DATA = 0
HEADERS = 1
RESET = 3
SETTINGS = 4
PING = 6
GOAWAY = 7
WINDOW_UPDATE = 8
CONTINUATION = 9

# Frame flags.
END_STREAM = 0x1
ACK = 0x1
END_HEADERS = 0x4
PADDED = 0x8
PRIORITY = 0x20

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
# SETTINGS_HEADER_TABLE_SIZE 0, ENABLE_PUSH 0, INITIAL_WINDOW_SIZE
CLIENT_SETTINGS = b"\x00\x01\x00\x00\x00\x00\x00\x02\x00\x00\x00\x00\x00\x04" + MAX_WINDOW.to_bytes(4, "big")

# Entries of the static table.
POST = b"\x83"  # :method: POST
HTTP = b"\x86"  # :scheme: http

# The :status entries of the static table, by index. grpc-status and grpc-message are not in that table.
STATUSES = {8: "200", 9: "204", 10: "206", 11: "304", 12: "400", 13: "404", 14: "500"}
# HPACK's Huffman code is canonical, so the symbols for each code length in bits define it. Printable ASCII is enough
# for a status and its percent-encoded message.
HUFFMAN = (
    (5, "012aceiost"),
    (6, " %-./3456789=A_bdfghlmnpru"),
    (7, ":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz"),
    (8, "&*,;XZ"),
    (10, '!"()?'),
    (11, "'+|"),
    (12, "#>"),
    (13, "\0$@[]~"),
    (14, "^}"),
    (15, "<`{"),
    (19, "\\"),
)


class BadResponse(Exception):
    """The peer sent an error or an invalid response. The argument is a clause for the message."""


def unary(path: str, method: str, message: bytes, timeout: float) -> bytes:
    """Call a method such as "/v1.PodResourcesLister/List" and return the response. Both messages are unframed.

    `timeout` bounds the whole call, in seconds. Raises Unreadable if this account may not connect, and StepFailed
    for any other result than the status OK.
    """
    deadline = time.monotonic() + timeout
    try:
        with socket.socket(socket.AF_UNIX) as peer:
            peer.settimeout(timeout)
            peer.connect(path)
            return _call(_Stream(peer, deadline), method, message)
    except socket.timeout:
        raise StepFailed(
            f"{path} did not respond to {method} within {timeout:g} seconds. Check the server's log."
        ) from None
    except OSError as error:
        problem = f"Cannot call {method} on {path}: {error.strerror or error}. Check that the server is running."
        if error.errno in (errno.EACCES, errno.EPERM):
            raise Unreadable(problem, denied=True) from None
        raise StepFailed(problem) from None
    except BadResponse as error:
        raise StepFailed(f"{method} failed on {path}: {error}. Check the server's log.") from None


class _Stream:
    """A connection whose reads and writes share one deadline."""

    def __init__(self, peer: socket.socket, deadline: float) -> None:
        self._peer = peer
        self._deadline = deadline
        self._buffer = bytearray()

    def send(self, data: bytes) -> None:
        self._set_timeout()
        try:
            self._peer.sendall(data)
        except (BrokenPipeError, ConnectionResetError):
            return  # the peer may have sent a response before it closed

    def frame(self) -> tuple[int, int, int, bytes]:
        """Return the type, flags, stream ID and payload of the next frame."""
        head = self._read(9)
        size = int.from_bytes(head[:3], "big")
        if size > MAX_FRAME_BYTES:
            raise BadResponse("the response is not HTTP/2")
        return head[3], head[4], int.from_bytes(head[5:9], "big") & STREAM_ID_MASK, self._read(size)

    def _read(self, size: int) -> bytes:
        while len(self._buffer) < size:
            self._set_timeout()
            try:
                chunk = self._peer.recv(65_536)
            except ConnectionResetError:
                chunk = b""
            if not chunk:
                raise BadResponse("the server closed the connection")
            self._buffer += chunk
        taken = bytes(self._buffer[:size])
        del self._buffer[:size]
        return taken

    def _set_timeout(self) -> None:
        left = self._deadline - time.monotonic()
        if left <= 0:
            raise socket.timeout
        self._peer.settimeout(left)


def _call(stream: _Stream, method: str, message: bytes) -> bytes:
    """Send the request on stream 1, and read until the stream ends."""
    headers = (
        POST
        + HTTP
        + b"".join(
            _encode_header(name, value)
            for name, value in (
                (":path", method),
                (":authority", "localhost"),
                ("content-type", "application/grpc"),
                ("te", "trailers"),
                ("user-agent", "bcd"),
            )
        )
    )
    stream.send(
        PREFACE
        + _frame(SETTINGS, 0, 0, CLIENT_SETTINGS)
        + _frame(WINDOW_UPDATE, 0, 0, (MAX_WINDOW - DEFAULT_WINDOW).to_bytes(4, "big"))
        + _frame(HEADERS, END_HEADERS, 1, headers)
        + _frame(DATA, END_STREAM, 1, b"\0" + len(message).to_bytes(4, "big") + message)
    )
    body = bytearray()
    block = bytearray()
    response_headers = {}
    ended = False
    while True:
        kind, flags, stream_id, payload = stream.frame()
        if stream_id == 0:
            _handle_connection_frame(stream, kind, flags, payload)
        elif stream_id != 1:
            continue
        elif kind == RESET:
            raise BadResponse(f"the server reset the call with error code {int.from_bytes(payload[:4], 'big')}")
        elif kind == DATA:
            body += _unpadded(payload, flags)
            ended = bool(flags & END_STREAM)
        elif kind in (HEADERS, CONTINUATION):
            if kind == HEADERS:
                payload = _unpadded(payload, flags)
                ended = bool(flags & END_STREAM)
                payload = payload[5:] if flags & PRIORITY else payload
            block += payload
            if flags & END_HEADERS:
                response_headers.update(_decode_headers(bytes(block)))
                block.clear()
        if len(body) + len(block) > LIMIT:
            raise BadResponse(f"the response is larger than {LIMIT} bytes")
        if ended and not block:
            return _response_message(response_headers, bytes(body))


def _handle_connection_frame(stream: _Stream, kind: int, flags: int, payload: bytes) -> None:
    """Acknowledge SETTINGS and PING. Raise on GOAWAY, unless it is graceful and lets the call finish."""
    if kind == SETTINGS and not flags & ACK:
        stream.send(_frame(SETTINGS, ACK, 0, b""))
    elif kind == PING and not flags & ACK:
        stream.send(_frame(PING, ACK, 0, payload))
    elif kind == GOAWAY:
        last = int.from_bytes(payload[:4], "big") & STREAM_ID_MASK
        code = int.from_bytes(payload[4:8], "big")
        if code or not last:
            raise BadResponse(f"the server closed the connection with error code {code}")


def _response_message(response_headers: dict[str, str], body: bytes) -> bytes:
    """Return the single message of a response. Raises BadResponse unless the status is OK."""
    status = response_headers.get("grpc-status")
    if status != "0":
        if status is None:
            raise BadResponse(f"HTTP status {response_headers.get(':status', 'unknown')} without a gRPC status")

        detail = " ".join(unquote(response_headers.get("grpc-message", "")).split())[:300]
        raise BadResponse(f"gRPC status {status}{' (' + detail + ')' if detail else ''}")
    if len(body) < 5 or body[0] or int.from_bytes(body[1:5], "big") != len(body) - 5:
        raise BadResponse("the response message is truncated")
    return body[5:]


def _frame(kind: int, flags: int, stream_id: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3, "big") + bytes((kind, flags)) + stream_id.to_bytes(4, "big") + payload


def _unpadded(payload: bytes, flags: int) -> bytes:
    if not flags & PADDED:
        return payload
    if not payload or payload[0] >= len(payload):
        raise BadResponse("the response is not HTTP/2")
    return payload[1 : len(payload) - payload[0]]


# HPACK


def _encode_header(name: str, value: str) -> bytes:
    """Encode a never-indexed header without Huffman coding. Name and value must be shorter than 127 bytes."""
    return b"\x10" + b"".join(bytes((len(text),)) + text for text in (name.encode(), value.encode()))


def _decode_headers(block: bytes) -> dict[str, str]:
    """Decode a header block. Names from the static table, other than :status, are returned as "#<index>"."""
    headers: dict[str, str] = {}
    offset = 0
    try:
        while offset < len(block):
            first = block[offset]
            if first & 0xE0 == 0x20:  # a size update for the disabled dynamic table
                offset = _decode_integer(block, offset, 5)[1]
                continue
            indexed = bool(first & 0x80)
            index, offset = _decode_integer(block, offset, _index_bits(first))
            if index > 61:
                raise BadResponse("the response refers to a header table that does not exist")
            name = ":status" if index in STATUSES else f"#{index}"
            if indexed:
                headers[name] = STATUSES.get(index, "")
                continue
            if not index:
                name, offset = _decode_string(block, offset)
            headers[name], offset = _decode_string(block, offset)
    except IndexError:
        raise BadResponse("the response headers are truncated") from None
    return headers


def _index_bits(first: int) -> int:
    """Return how many bits of a header field's first byte belong to its index."""
    if first & 0x80:  # an indexed field
        return 7
    if first & 0x40:  # a literal that is added to the table
        return 6
    return 4


def _decode_integer(block: bytes, offset: int, bits: int) -> tuple[int, int]:
    """Decode an integer with a prefix of `bits` bits, and return it with the offset after it."""
    prefix_max = (1 << bits) - 1
    value = block[offset] & prefix_max
    offset = offset + 1
    if value < prefix_max:
        return value, offset
    for shift in (0, 7, 14, 21):
        value += (block[offset] & 0x7F) << shift
        offset += 1
        if block[offset - 1] < 0x80:
            return value, offset
    raise BadResponse("a number in the response headers is too large")


def _decode_string(block: bytes, offset: int) -> tuple[str, int]:
    coded = block[offset] & 0x80
    size, offset = _decode_integer(block, offset, 7)
    if offset + size > len(block):
        raise IndexError
    raw = block[offset : offset + size]
    return (_decode_huffman(raw) if coded else raw.decode("latin-1")), offset + size


def _decode_huffman(raw: bytes) -> str:
    """Decode a Huffman-coded string, up to the first symbol that is not printable ASCII."""
    codes: dict[tuple[int, int], str] = {}
    code = before = 0
    for length, symbols in HUFFMAN:
        code <<= length - before
        for symbol in symbols:
            codes[length, code] = symbol
            code += 1
        before = length
    text = ""
    code = 0
    length = 0
    for byte in raw:
        for bit in range(7, -1, -1):
            code = code << 1 | byte >> bit & 1
            length = length + 1
            symbol = codes.get((length, code), "")
            if symbol:
                text = text + symbol
                code = 0
                length = 0
    return text

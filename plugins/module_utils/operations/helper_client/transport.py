# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The helper's Unix socket protocol, one request and one response per connection, and peer credentials."""

from __future__ import annotations

import errno
import grp
import pwd
import socket
import struct
from typing import NamedTuple

from ...errors import StepFailed, Unreadable

CONNECT_TIMEOUT = 10.0  # seconds
SEND_TIMEOUT = 120.0  # seconds for the server to read the request
MAX_REQUEST_BYTES = 2 * 1024 * 1024  # bytes
MAX_RESPONSE_BYTES = 256 * 1024 * 1024  # bytes
SO_PEERGROUPS = 59  # SO_PEERGROUPS of asm-generic/socket.h, since Linux 4.13: the socket module has no name for it
MAX_OPTION_BYTES = 1024  # Python's limit for a socket option; enough for 256 groups
CREDENTIALS = struct.Struct("3i")
STATUS_HINT = "Check systemctl status bcd-helper.socket"
DISCONNECT_ERRORS = (errno.ECONNRESET, errno.EPIPE)


class Peer(NamedTuple):
    """A peer's credentials at connection time. `groups` holds the supplementary groups, or None if they are unknown."""

    pid: int
    uid: int
    gid: int
    groups: frozenset[int] | None = None


def peer_of(connection: socket.socket) -> Peer:
    """Return the credentials of the process at the other end. Raises OSError."""
    pid, uid, gid = CREDENTIALS.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, CREDENTIALS.size))
    try:
        raw = connection.getsockopt(socket.SOL_SOCKET, SO_PEERGROUPS, MAX_OPTION_BYTES)
    except OSError:  # an older kernel, or more groups than fit
        return Peer(pid, uid, gid)
    return Peer(pid, uid, gid, frozenset(struct.unpack(f"{len(raw) // 4}I", raw)))


def is_member(peer: Peer, group: str) -> bool:
    """Return whether the peer was in the group when it connected. If its groups are unknown, use the group database."""

    try:
        entry = grp.getgrnam(group)
        if peer.gid == entry.gr_gid:
            return True
        if peer.groups is not None:
            return entry.gr_gid in peer.groups
        account = pwd.getpwuid(peer.uid)
    except KeyError:
        return False
    return account.pw_gid == entry.gr_gid or account.pw_name in entry.gr_mem


def exchange(path: str, data: bytes, limit: int = MAX_RESPONSE_BYTES, owner: int = 0) -> bytes:
    """Send the data and return the whole response, or b"" if there is none. The response has no timeout.

    Nothing is sent unless the server runs as the uid `owner`. Raises Unreadable if this account may not connect, and
    StepFailed if the connection or the send fails or the response exceeds `limit` bytes.
    """
    with socket.socket(socket.AF_UNIX) as server:
        # With SO_SNDTIMEO, connect waits while the backlog is full. With settimeout it would fail at once.
        server.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", int(CONNECT_TIMEOUT), 0))
        try:
            server.connect(path)
        except OSError as error:
            raise _connect_error(path, error) from None
        try:
            uid = peer_of(server).uid
            if uid != owner:
                raise StepFailed(
                    f"{path} is served by uid {uid} instead of uid {owner}, so no request was sent. Remove the socket "
                    "as root and restart bcd-helper.socket.",
                    retryable=False,
                )
            _send(server, data)
            server.settimeout(None)
            return _receive(server, path, limit)
        except OSError as error:
            reason = error.strerror or str(error)
            raise StepFailed(f"The request to {path} failed: {reason}. {STATUS_HINT} and retry.") from None


def _connect_error(path: str, error: OSError) -> StepFailed:
    if error.errno in (errno.EACCES, errno.EPERM):
        return Unreadable(
            f"Cannot connect to {path}: {error.strerror}. Add this account to the socket's group.", denied=True
        )
    if error.errno == errno.ENOENT:
        return StepFailed(f"{path} does not exist. Start bcd-helper.socket as root and retry.")
    if error.errno == errno.ECONNREFUSED:
        return StepFailed(f"Nothing is listening on {path}. {STATUS_HINT}, start it as root and retry.")
    if error.errno == errno.EAGAIN:
        return StepFailed(f"{path} was busy for {CONNECT_TIMEOUT:g} seconds. Retry when other requests have finished.")
    return StepFailed(f"Cannot connect to {path}: {error.strerror or error}. {STATUS_HINT} and retry.")


def _send(server: socket.socket, data: bytes) -> None:
    """Send the data and shut down the writing side. Tolerate an early close: the server may have sent the reason."""
    server.settimeout(SEND_TIMEOUT)
    try:
        server.sendall(data)
        server.shutdown(socket.SHUT_WR)
    except OSError as error:
        if error.errno not in (*DISCONNECT_ERRORS, errno.ENOTCONN):
            raise


def _receive(server: socket.socket, path: str, limit: int) -> bytes:
    response = bytearray()
    while True:
        try:
            chunk = server.recv(65_536)
        except ConnectionResetError:  # the server closed without reading the whole request
            chunk = b""
        if not chunk:
            return bytes(response)
        response += chunk
        if len(response) > limit:
            raise StepFailed(f"The response from {path} exceeds {limit} bytes. {STATUS_HINT}.", retryable=False)

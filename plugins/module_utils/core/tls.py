# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A TLS connection to a server whose authority is known, of which only the resolver can outlast a deadline.

The library's `ssl` and `socket` give names to some hundred constants when they are imported, which was a fifth of a
worker's idle pass. All that verifies is in the C modules below them, and those are called here. They are no public
interface, so a Python newer than the tests have tried goes through the library.
"""

from __future__ import annotations

import _socket
import _ssl
import io
import sys
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

IS_TRIED = sys.version_info < (3, 14)
PARTIAL_CHAIN = 0x80000  # OpenSSL's X509_V_FLAG_PARTIAL_CHAIN, for which Python 3.9 has no name
SSLError = _ssl.SSLError


def left(end: float) -> float:
    """The seconds until `end` of the monotonic clock; raises as a read does that comes to nothing."""
    seconds = end - time.monotonic()
    if seconds <= 0:
        raise _socket.timeout("timed out")
    return seconds


def trusting(ca: str) -> Any:
    """A context that wants a certificate for the server's name, signed by one of these (PEM). Raises SSLError."""
    if IS_TRIED:
        context = _ssl._SSLContext(_ssl.PROTOCOL_TLS_CLIENT)
    else:
        import ssl

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_mode, context.check_hostname = _ssl.CERT_REQUIRED, True
    # Not X509_STRICT, which the default context has from 3.13 on: the authorities of older clusters lack what it wants.
    context.verify_flags |= PARTIAL_CHAIN  # as the kubelet has it: a cluster's authority may be an intermediate one
    # As bytes a bundle would be DER, and as text its notes could be in no language but English.
    context.load_verify_locations(cadata=ca.encode("ascii", "replace").decode())
    return context


def identify(context: Any, certificate: str) -> None:
    """Have the context show our certificate, where a file with it and its key is named. Raises OSError."""
    if certificate:
        context.load_cert_chain(certificate, password="")  # else a terminal is asked for that of a locked key


class Connection(io.RawIOBase):
    """To a server that the context believes. All raises OSError; a name that can be none, ValueError."""

    _bare: Any = None

    def __init__(self, host: str, port: int, context: Any, end: float) -> None:
        super().__init__()
        self._end = end
        self._bare = _connected(host.encode("ascii"), port, end)  # for a text, Python would import the codec of IDNA
        try:
            self._wire = self._wrapped(context, host)
            self._bare.settimeout(left(end))
            self._wire.do_handshake()
        except BaseException:
            self.close()
            raise

    def _wrapped(self, context: Any, name: str) -> Any:
        if IS_TRIED:
            return context._wrap_socket(self._bare, server_side=False, server_hostname=name)
        import socket

        self._bare = socket.socket(fileno=self._bare.detach())
        self._bare = context.wrap_socket(self._bare, server_hostname=name, do_handshake_on_connect=False)
        return self._bare

    def send(self, data: bytes) -> None:
        """All of it."""
        while data:
            self._bare.settimeout(left(self._end))
            data = data[self._wire.write(data) :]

    def readable(self) -> bool:
        """For io.BufferedReader."""
        return True

    def readinto(self, buffer: Any) -> int:
        """How many bytes have come; 0 at the end, which many servers do not announce."""
        self._bare.settimeout(left(self._end))
        try:
            return int(self._wire.read(len(buffer), buffer))
        except SSLError as fault:
            if fault.errno != _ssl.SSL_ERROR_EOF:
                raise
            return 0

    def close(self) -> None:
        """End it."""
        if self._bare is not None:
            self._bare.close()
        super().close()


class _Socket(_socket.socket):
    """One that can be referred to weakly, as `_ssl` does."""


def _connected(name: bytes, port: int, end: float) -> _Socket:
    """A socket to the first address of the name that takes it; raises what the last one did."""
    last = OSError("its name has no address")
    for family, kind, protocol, _canonical, address in _socket.getaddrinfo(name, port, 0, _socket.SOCK_STREAM):
        bare = None
        try:
            bare = _Socket(family, kind, protocol)
            bare.settimeout(left(end))
            bare.connect(address)
            return bare
        except OSError as fault:
            last = fault
            if bare is not None:
                bare.close()
    raise last

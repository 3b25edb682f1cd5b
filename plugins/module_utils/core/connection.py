# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""TLS connections, direct or through an HTTP or SOCKS5 proxy, on which only name resolution can outlast a deadline."""

from __future__ import annotations

import http.client
import socket
import ssl
import time
from base64 import b64encode
from typing import Any
from urllib.parse import SplitResult, unquote, urlsplit

PROXY_PORTS = {"http": 80, "socks5": 1080}


def remaining(deadline: float) -> float:
    """Return the seconds left until a deadline on the monotonic clock, or raise a timeout."""
    seconds = deadline - time.monotonic()
    if seconds <= 0:
        raise socket.timeout("timed out")
    return seconds


def connect(host: str, port: int, context: ssl.SSLContext, name: str, proxy: str, deadline: float) -> ssl.SSLSocket:
    """Connect to a server whose certificate must be valid for `name`. Errors never quote the proxy's password."""
    via = _parse_proxy(proxy) if proxy else None
    plain = (
        _dial(str(via.hostname), via.port or PROXY_PORTS[via.scheme], deadline) if via else _dial(host, port, deadline)
    )
    # wrap_socket detaches it, so this closes it only on failure.
    with plain:  # pylint: disable=not-context-manager
        if via:
            (_socks_tunnel if via.scheme == "socks5" else _http_tunnel)(plain, via, host, port)
        context.sslsocket_class = _bounded(ssl.SSLSocket, deadline)
        plain.settimeout(remaining(deadline))
        return context.wrap_socket(plain, server_hostname=name)


def _bounded(base: Any, deadline: float) -> Any:
    """Return a socket class whose reads share one deadline. A plain timeout restarts with every byte received."""

    def recv_into(self: socket.socket, *args: Any) -> Any:
        self.settimeout(remaining(deadline))
        return base.recv_into(self, *args)

    return type("BoundedSocket", (base,), {"recv_into": recv_into})


def _dial(host: str, port: int, deadline: float) -> socket.socket:
    addresses = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    error = OSError(f"{host} has no address")
    for index, (family, kind, protocol, _name, address) in enumerate(addresses):
        plain: socket.socket | None = None
        try:
            plain = _bounded(socket.socket, deadline)(family, kind, protocol)
            # An address that drops packets must leave time for the others.
            plain.settimeout(remaining(deadline) / (len(addresses) - index))
            plain.connect(address)
            return plain
        except OSError as failure:
            error = failure
            if plain is not None:
                plain.close()
    raise error


def _parse_proxy(proxy: str) -> SplitResult:
    try:
        via = urlsplit(proxy)
        if via.scheme in PROXY_PORTS and via.hostname and via.port != 0:
            return via
    except ValueError:  # its text can quote part of the password
        pass
    raise ValueError("the proxy must be an http:// or socks5:// URL")


def _credentials(via: SplitResult) -> tuple[bytes, bytes]:
    return unquote(via.username or "").encode(), unquote(via.password or "").encode()


def _http_tunnel(plain: socket.socket, via: SplitResult, host: str, port: int) -> None:
    # HTTPConnection.set_tunnel would dial without the deadline, and omits the brackets of IPv6 on Python 3.9.
    target = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    lines = [f"CONNECT {target} HTTP/1.1", f"Host: {target}"]
    if via.username:
        lines.append("Proxy-Authorization: Basic " + b64encode(b":".join(_credentials(via))).decode())
    plain.sendall("\r\n".join([*lines, "", ""]).encode())
    with http.client.HTTPResponse(plain, method="CONNECT") as response:
        response.begin()
        if response.status != 200:
            raise OSError(f"the proxy {via.hostname} answered {response.status} {response.reason}")


def _socks_tunnel(plain: socket.socket, via: SplitResult, host: str, port: int) -> None:
    """Ask a SOCKS5 proxy to resolve the host and connect to it (RFC 1928, with the login of RFC 1929)."""

    def counted(value: bytes) -> bytes:
        return bytes([len(value)]) + value

    with plain.makefile("rb") as replies:

        def exchange(request: bytes, size: int) -> bytes:
            plain.sendall(request)
            reply = replies.read(size)
            if len(reply) < size:
                raise OSError(f"the proxy {via.hostname} closed the connection")
            return reply

        method = exchange(b"\x05" + counted(b"\x00\x02" if via.username else b"\x00"), 2)[1]
        if method == 2 and via.username:
            method = exchange(b"\x01" + b"".join(map(counted, _credentials(via))), 2)[1]
        if method:
            raise OSError(f"the proxy {via.hostname} refused the login")
        reply = exchange(b"\x05\x01\x00\x03" + counted(host.encode()) + port.to_bytes(2, "big"), 5)
        if reply[1]:
            raise OSError(f"the proxy {via.hostname} could not connect (SOCKS reply {reply[1]})")
        # Skip the rest of the bound address (IPv4, IPv6 or a counted name) and its port.
        replies.read({1: 3, 4: 15}.get(reply[3], reply[4]) + 2)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""HTTPS requests that are bounded in time and size, verify certificates and never fall back to plain HTTP."""

from __future__ import annotations

import http.client
import re
import socket
import ssl
import tempfile
import time
from base64 import b64encode
from contextlib import ExitStack
from typing import Any, TypeVar
from urllib.parse import SplitResult, unquote, urljoin, urlsplit

from ..errors import StepFailed, TooLarge
from .observations import Answer
from .proxy import is_exempt

Socket = TypeVar("Socket", bound=socket.socket)

USER_AGENT = "bcd"  # also the field manager under which an API server notes the changes
LIMIT = 8 * 1024 * 1024  # bytes of a response body
MAX_REDIRECTS = 10
MAX_RETRIES = 10
REDIRECTS = (301, 302, 303, 307, 308)
PARTIAL_CHAIN = 0x80000  # X509_V_FLAG_PARTIAL_CHAIN, which Python 3.9 does not name
AUTHORITY = re.compile(r"(?:[A-Za-z0-9._-]+|\[[0-9A-Za-z:.%]+\])(?::0*[1-9][0-9]{0,4})?")

PROXY_PORTS = {"http": 80, "socks5": 1080}


def get(url: str, timeout: float, ca: str = "", certificate: str = "", **options: str) -> Answer:
    """Return the status, body and reason of the response, or raise StepFailed if there is none.

    `timeout` bounds the whole call in seconds, with redirects and the waits that Retry-After asks for.
    `ca` is the PEM bundle to trust; without it, the host's trust store applies.
    `certificate` is the path of a client certificate, which also holds its key unless an option names one.

    The options are `key` (a path), `certificate_data` and `key_data` (PEM in place of a path), `token` (a bearer
    token), `server_name` (the name to verify in place of the URL's), `proxy` (a URL) and `no_proxy` (the hosts that are
    reached directly). The environment's proxy variables are never read.

    The options `method`, `body` and `content_type` make a request that changes something. It follows no redirect, and
    a POST is not repeated.
    """
    deadline = time.monotonic() + timeout
    if not url.startswith("https://"):
        raise StepFailed(f"Invalid address {url}: use https://.")
    if "@" in url.split("/")[2]:
        raise StepFailed(f"Invalid address for {url.rpartition('@')[2]}: remove the user name and password.")
    try:
        context = _context(ca)
        _load_client_certificate(context, certificate, options)
        return _follow(url, context, options, deadline)
    except (OSError, ValueError, http.client.HTTPException) as error:
        detail = " ".join(str(getattr(error, "strerror", None) or error).split())[:300]
        fix = "the server and client certificates" if isinstance(error, ssl.SSLError) else "the address and the network"
        raise StepFailed(f"Request to {url} failed: {detail}. Check {fix}.") from None


def _context(ca: str) -> ssl.SSLContext:
    if not ca:
        return ssl.create_default_context()
    # Not the default context: from Python 3.13 it has X509_STRICT, which the CAs of older clusters fail.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = max(context.minimum_version, ssl.TLSVersion.TLSv1_2)
    context.verify_flags |= PARTIAL_CHAIN  # a cluster's CA may be an intermediate
    context.load_verify_locations(cadata=ca.encode("ascii", "replace").decode())  # comments may not be ASCII
    return context


def _load_client_certificate(context: ssl.SSLContext, certificate: str, options: dict[str, str]) -> None:
    with ExitStack() as files:

        def path_of(pem: str) -> str:
            """OpenSSL loads keys by path only. This file has no name, so it cannot be left behind."""
            if not pem:
                return ""
            file = files.enter_context(tempfile.TemporaryFile(buffering=0))
            file.write(pem.encode())
            return f"/proc/self/fd/{file.fileno()}"

        certificate = path_of(options.get("certificate_data", "")) or certificate
        key = path_of(options.get("key_data", "")) or options.get("key")
        if certificate:
            try:
                context.load_cert_chain(certificate, key, password="")  # never prompt on a terminal
            except OSError as error:
                raise ssl.SSLError(0, f"cannot load the client certificate and key ({error.strerror})") from None


def _follow(url: str, context: ssl.SSLContext, options: dict[str, str], deadline: float) -> Answer:
    """Repeat the request as redirects and Retry-After ask."""
    redirects = retries = 0
    method = options.get("method", "GET")
    while True:
        target = _split(url)
        is_direct = is_exempt(str(target.hostname), target.port or 443, options.get("no_proxy", ""))
        proxy = "" if is_direct else options.get("proxy", "")
        answer, headers = _request(target, context, options, proxy, deadline)
        delay = _retry_delay(answer.rc, headers.get("Retry-After"))
        if delay is not None and method != "POST" and retries < MAX_RETRIES and time.monotonic() + delay < deadline:
            retries += 1
            time.sleep(delay)
        elif method == "GET" and answer.rc in REDIRECTS and headers.get("Location"):
            redirects += 1
            if redirects > MAX_REDIRECTS:
                raise ValueError(f"more than {MAX_REDIRECTS} redirects")
            url = urljoin(url, headers["Location"])
            if not url.startswith("https://"):
                raise ValueError(f"it redirects to {url}, which is not https")
            if urlsplit(url).netloc != target.netloc:  # the token and the server name belong to the first server
                options = {name: options.get(name, "") for name in ("proxy", "no_proxy")}
        else:
            return answer


def _split(url: str) -> SplitResult:
    if not (url.isascii() and url.isprintable()) or " " in url:
        raise ValueError("invalid character in the address")
    target = urlsplit(url)
    if not AUTHORITY.fullmatch(target.netloc):
        raise ValueError("invalid host or port")
    return target


def _retry_delay(status: int, retry_after: str | None) -> int | None:
    """Return the seconds to wait before repeating a request, or None if the server does not ask for that."""
    if status != 429 and not (status >= 500 and retry_after):
        return None
    return int(retry_after) if retry_after and re.fullmatch(r"[0-9]{1,9}", retry_after) else 1


def _request(
    target: SplitResult, context: ssl.SSLContext, options: dict[str, str], proxy: str, deadline: float
) -> tuple[Answer, http.client.HTTPMessage]:
    host = str(target.hostname)
    port = target.port or 443
    headers = {"Host": target.netloc, "Accept": "*/*", "User-Agent": USER_AGENT, "Connection": "close"}
    token = options.get("token", "")
    if not (token.isascii() and token.isprintable()):  # http.client would quote it in its error
        raise ValueError("invalid character in the bearer token")
    if token:
        headers["Authorization"] = f"Bearer {token}"
    body = options.get("body", "").encode() or None
    if body:
        headers["Content-Type"] = options["content_type"]
    path = (target.path or "/") + (f"?{target.query}" if target.query else "")
    client = http.client.HTTPSConnection(host, port, context=context)
    with _connect(host, port, context, options.get("server_name") or host, proxy, deadline) as client.sock:
        client.request(options.get("method", "GET"), path, body, headers)
        with client.getresponse() as response:
            return Answer(response.status, _read_body(response, target.geturl()), response.reason), response.headers


def _read_body(response: http.client.HTTPResponse, url: str) -> str:
    coding = response.headers.get("Transfer-Encoding", "identity").lower()
    if coding not in ("identity", "chunked"):
        raise ValueError(f"unsupported transfer encoding {coding}")
    body = bytearray()
    while part := response.read1(65_536):
        body += part
        if len(body) > LIMIT:
            raise TooLarge(f"The response from {url} is larger than {LIMIT} bytes. Check the address.")
    if response.length:  # read1 does not report a truncated body
        raise ValueError(f"the response ends {response.length} bytes early")
    return body.decode("utf-8", "replace")


def _remaining(deadline: float) -> float:
    """Return the seconds left until a deadline on the monotonic clock, or raise a timeout."""
    seconds = deadline - time.monotonic()
    if seconds <= 0:
        raise socket.timeout("timed out")
    return seconds


def _connect(host: str, port: int, context: ssl.SSLContext, name: str, proxy: str, deadline: float) -> ssl.SSLSocket:
    """Open a TLS connection, directly or through a proxy, to a server whose certificate is valid for `name`.

    Only name resolution can outlast the deadline. Errors never quote the proxy's password.
    """
    via = _parse_proxy(proxy) if proxy else None
    plain = (
        _dial(str(via.hostname), via.port or PROXY_PORTS[via.scheme], deadline) if via else _dial(host, port, deadline)
    )
    # wrap_socket detaches it, so this closes it only on failure.
    with plain:  # pylint: disable=not-context-manager
        if via:
            (_socks_tunnel if via.scheme == "socks5" else _http_tunnel)(plain, via, host, port)
        context.sslsocket_class = _bounded(ssl.SSLSocket, deadline)
        plain.settimeout(_remaining(deadline))
        return context.wrap_socket(plain, server_hostname=name)


def _bounded(base: type[Socket], deadline: float) -> type[Socket]:
    """Return a socket class whose reads share one deadline. A plain timeout restarts with every byte received."""

    def recv_into(self: socket.socket, *args: Any) -> Any:
        self.settimeout(_remaining(deadline))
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
            plain.settimeout(_remaining(deadline) / (len(addresses) - index))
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
            raise OSError(f"the proxy {via.hostname} returned {response.status} {response.reason}")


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

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An HTTPS GET that is bounded in time and size, verifies certificates and never falls back to plain HTTP."""

from __future__ import annotations

import http.client
import re
import ssl
import tempfile
import time
import urllib.request
from contextlib import ExitStack
from urllib.parse import SplitResult, urljoin, urlsplit

from .connection import connect
from .errors import StepFailed, TooLarge
from .seen import Answer

LIMIT = 8 * 1024 * 1024  # bytes of a response body
MAX_REDIRECTS = 10
MAX_RETRIES = 10
REDIRECTS = (301, 302, 303, 307, 308)
PARTIAL_CHAIN = 0x80000  # X509_V_FLAG_PARTIAL_CHAIN, which Python 3.9 does not name
AUTHORITY = re.compile(r"(?:[A-Za-z0-9._-]+|\[[0-9A-Za-z:.%]+\])(?::0*[1-9][0-9]{0,4})?")


def get(url: str, timeout: float, ca: str = "", certificate: str = "", **options: str) -> Answer:
    """Return the status, body and reason of the response, or raise StepFailed if there is none.

    `timeout` bounds the whole call in seconds, with redirects and the waits that Retry-After asks for.
    `ca` is the PEM bundle to trust; without it, the host's trust store and proxy variables apply.
    `certificate` is the path of a client certificate, which also holds its key unless an option names one.

    The options are `key` (a path), `certificate_data` and `key_data` (PEM in place of a path), `token` (a bearer
    token), `server_name` (the name to verify in place of the URL's) and `proxy` (a URL).
    """
    deadline = time.monotonic() + timeout
    if not url.startswith("https://"):
        raise StepFailed(f"Invalid address {url}: use https://.")
    if "@" in url.split("/")[2]:
        raise StepFailed(f"Invalid address for {url.rpartition('@')[2]}: remove the user name and password.")
    try:
        context = _context(ca)
        _load_client_certificate(context, certificate, options)
        return _follow(url, context, options, deadline, use_environment=not ca)
    except (OSError, ValueError, http.client.HTTPException) as error:
        detail = " ".join(str(getattr(error, "strerror", None) or error).split())[:300]
        fix = "the server and client certificates" if isinstance(error, ssl.SSLError) else "the address and the network"
        raise StepFailed(f"{url} gives no answer: {detail}: check {fix}") from None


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


def _follow(
    url: str, context: ssl.SSLContext, options: dict[str, str], deadline: float, use_environment: bool
) -> Answer:
    """Repeat the request as redirects and Retry-After ask."""
    redirects = retries = 0
    while True:
        target = _split(url)
        proxy = options.get("proxy") or (_environment_proxy(target) if use_environment else "")
        answer, headers = _request(target, context, options, proxy, deadline)
        delay = _retry_delay(answer.rc, headers.get("Retry-After"))
        if delay is not None and retries < MAX_RETRIES and time.monotonic() + delay < deadline:
            retries += 1
            time.sleep(delay)
        elif answer.rc in REDIRECTS and headers.get("Location"):
            redirects += 1
            if redirects > MAX_REDIRECTS:
                raise ValueError(f"more than {MAX_REDIRECTS} redirects")
            url = urljoin(url, headers["Location"])
            if not url.startswith("https://"):
                raise ValueError(f"it redirects to {url}, which is not https")
            if urlsplit(url).netloc != target.netloc:  # the token and the server name belong to the first server
                options = {"proxy": options.get("proxy", "")}
        else:
            return answer


def _split(url: str) -> SplitResult:
    if not (url.isascii() and url.isprintable()) or " " in url:
        raise ValueError("invalid character in the address")
    target = urlsplit(url)
    if not AUTHORITY.fullmatch(target.netloc):
        raise ValueError("invalid host or port")
    return target


def _environment_proxy(target: SplitResult) -> str:
    proxy = urllib.request.getproxies().get("https", "")
    if not proxy or urllib.request.proxy_bypass(target.netloc):
        return ""
    # Like urllib, speak plain HTTP to a proxy that is given as https:// or without a scheme.
    return proxy if proxy.startswith("socks5://") else "http://" + proxy.split("://", 1)[-1]


def _retry_delay(status: int, retry_after: str | None) -> int | None:
    """Return the seconds to wait before repeating a request, or None if the server does not ask for that."""
    if status != 429 and not (status >= 500 and retry_after):
        return None
    return int(retry_after) if retry_after and re.fullmatch(r"[0-9]{1,9}", retry_after) else 1


def _request(
    target: SplitResult, context: ssl.SSLContext, options: dict[str, str], proxy: str, deadline: float
) -> tuple[Answer, http.client.HTTPMessage]:
    host, port = str(target.hostname), target.port or 443
    headers = {"Host": target.netloc, "Accept": "*/*", "User-Agent": "bcd", "Connection": "close"}
    token = options.get("token", "")
    if not (token.isascii() and token.isprintable()):  # http.client would quote it in its error
        raise ValueError("invalid character in the bearer token")
    if token:
        headers["Authorization"] = f"Bearer {token}"
    client = http.client.HTTPSConnection(host, port, context=context)
    with connect(host, port, context, options.get("server_name") or host, proxy, deadline) as client.sock:
        client.request("GET", (target.path or "/") + (f"?{target.query}" if target.query else ""), headers=headers)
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
            raise TooLarge(f"{url} answers with more than {LIMIT} bytes: check the address")
    if response.length:  # read1 does not report a truncated body
        raise ValueError(f"the response ends {response.length} bytes early")
    return body.decode("utf-8", "replace")

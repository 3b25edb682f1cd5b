# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The HTTPS client against local servers: certificates, limits, redirects, retries and proxies."""

from __future__ import annotations

import contextlib
import datetime
import http.server
import ipaddress
import socket
import ssl
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import https
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from tests.cluster.proxy import Proxy


def issued(name: str, signer: tuple[Any, Any] | None = None, signs: bool = False, age: int = 0) -> tuple[Any, Any]:
    """Return a key and a one-hour certificate that is `age` hours old. Without a signer, it is a CA."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
    now = datetime.datetime.now(datetime.timezone.utc) - datetime.timedelta(hours=age)
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(subject if signer is None else signer[1].subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(hours=1))
        .not_valid_after(now + datetime.timedelta(hours=1))
        .add_extension(x509.BasicConstraints(ca=signs or signer is None, path_length=None), critical=True)
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]), critical=False)
    )
    return key, builder.sign(key if signer is None else signer[0], hashes.SHA256())


def pem(certificate: Any) -> str:
    text: bytes = certificate.public_bytes(serialization.Encoding.PEM)
    return text.decode()


def both(path: Path, pair: tuple[Any, Any]) -> str:
    """A file with the certificate and its key."""
    form = (serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    path.write_text(pem(pair[1]) + pair[0].private_bytes(*form).decode())
    return str(path)


class Answers(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/drip":
            self.send_response(200)
            self.end_headers()
            for _byte in range(100):
                self.wfile.write(b".")
                self.wfile.flush()
                time.sleep(0.1)
            return
        if self.path in ("/slow-head", "/not-yet"):
            self._go_on(b"." if self.path == "/slow-head" else b"HTTP/1.1 100 Continue\r\n\r\n")
            return
        leads = {"/again": "/who", "/plain": "http://127.0.0.1/"}.get(self.path)
        self.send_response(302 if leads else 404 if self.path == "/missing" else 200)
        if leads:
            self.send_header("Location", leads)
        self.end_headers()
        who = self.connection.getpeercert() or {}
        self.wfile.write(b"." * 5000 if self.path == "/much" else repr(who.get("subject", "nobody")).encode())

    def _go_on(self, part: bytes) -> None:
        """Send headers that never end."""
        with contextlib.suppress(OSError):
            for _part in range(100):
                self.wfile.write(part)
                self.wfile.flush()
                time.sleep(0.1)

    def log_message(self, *_args: Any) -> None:
        """Do not log."""


class Site:
    """A local server for which a client certificate is optional."""

    def __init__(self, folder: Path) -> None:
        self.authority = issued("authority")
        self.ca = pem(self.authority[1])
        self.ours = both(folder / "ours.pem", issued("ours", self.authority))
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cadata=self.ca)
        context.verify_mode = ssl.CERT_OPTIONAL
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.load_cert_chain(both(folder / "server.pem", issued("server", self.authority)))
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Answers)
        self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        self.url = f"https://127.0.0.1:{self.server.server_address[1]}"
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()


class Raw:
    """A server that sends fixed bytes, and then closes the connection or waits for the client to close it."""

    def __init__(self, folder: Path, answer: bytes, ends: bool) -> None:
        authority = issued("authority")
        self.ca = pem(authority[1])
        self.answer, self.ends, self.asked = answer, ends, b""
        self.context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        self.context.load_cert_chain(both(folder / "server.pem", issued("server", authority)))
        self.socket = socket.create_server(("127.0.0.1", 0))
        self.place = f"127.0.0.1:{self.socket.getsockname()[1]}"
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        while True:
            try:
                bare, _peer = self.socket.accept()
            except OSError:
                return
            with contextlib.suppress(OSError), self.context.wrap_socket(bare, server_side=True) as wire:
                self.asked = wire.recv(65_536)
                wire.sendall(self.answer)
                if not self.ends:
                    wire.recv(1)


def raw(folder: Path, answer: bytes, ends: bool = True) -> Any:
    """Return the response to a GET from such a server, and the server."""
    made = Raw(folder, answer, ends)
    try:
        return https.get(f"https://{made.place}/a?b=c#d", 10, made.ca), made
    finally:
        made.socket.close()


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    made = Site(tmp_path_factory.mktemp("site"))
    yield made
    made.server.shutdown()
    made.server.server_close()


def test_the_client_certificate_is_sent(site: Site) -> None:
    answer = https.get(f"{site.url}/who", 10, site.ca, site.ours)
    assert answer.rc == 200
    assert "'ours'" in answer.out
    assert https.get(f"{site.url}/who", 10, site.ca).out == "'nobody'"


def test_error_statuses_are_returned_and_redirects_followed(site: Site) -> None:
    assert https.get(f"{site.url}/missing", 10, site.ca)[0::2] == (404, "Not Found")
    assert https.get(f"{site.url}/again", 10, site.ca, site.ours).rc == 200


@pytest.mark.parametrize("ca", ["", "another"])
def test_a_server_from_another_ca_is_rejected(site: Site, ca: str) -> None:
    with pytest.raises(StepFailed, match=r"Request to (?s:.+) failed: .*certificate verify failed"):
        https.get(f"{site.url}/who", 10, pem(issued("another")[1]) if ca else "")


def test_a_certificate_for_another_name_is_rejected(site: Site) -> None:
    with pytest.raises(StepFailed, match="not valid for 'localhost'"):
        https.get(site.url.replace("127.0.0.1", "localhost"), 10, site.ca)


def test_an_intermediate_ca_is_trusted_while_the_server_certificate_is_valid(tmp_path: Path) -> None:
    authority = issued("cluster", issued("company"), signs=True)
    server = Raw(tmp_path, b"HTTP/1.1 200 OK\r\n\r\n", ends=True)
    with server.socket:
        server.context.load_cert_chain(both(tmp_path / "new.pem", issued("server", authority)))
        assert https.get(f"https://{server.place}/", 10, pem(authority[1])).rc == 200
        server.context.load_cert_chain(both(tmp_path / "old.pem", issued("server", authority, age=2)))
        with pytest.raises(StepFailed, match="certificate has expired"):
            https.get(f"https://{server.place}/", 10, pem(authority[1]))


def test_the_next_address_is_tried_after_a_refused_connection(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    ports = (9, site.server.server_address[1])
    addresses = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", port)) for port in ports]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_asked, **_how: addresses)
    assert https.get(site.url, 10, site.ca).rc == 200


@pytest.mark.slow
def test_the_deadline_bounds_the_handshake(site: Site) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent, pytest.raises(StepFailed, match="timed out"):
        https.get(f"https://127.0.0.1:{silent.getsockname()[1]}/", 0.2, site.ca)


def test_a_redirect_to_plain_http_is_refused(site: Site) -> None:
    with pytest.raises(StepFailed, match=r"redirects to http://127\.0\.0\.1/, which is not https"):
        https.get(f"{site.url}/plain", 10, site.ca)


@pytest.mark.parametrize("path", ["drip", "slow-head", "not-yet"])
def test_the_deadline_bounds_the_whole_response(site: Site, path: str) -> None:
    with pytest.raises(StepFailed, match="timed out"):
        https.get(f"{site.url}/{path}", 0.5, site.ca)


@pytest.mark.parametrize("url", ["http://127.0.0.1/", "file:///etc/hostname", "gpu-01:6443"])
def test_only_https_urls_are_accepted(url: str) -> None:
    with pytest.raises(StepFailed, match="use https://"):
        https.get(url, 1)


def test_an_unusable_client_certificate_is_named_in_the_error(site: Site, tmp_path: Path) -> None:
    (tmp_path / "ours.pem").write_text("garbage")
    with pytest.raises(StepFailed, match="Check the server and client certificates"):
        https.get(f"{site.url}/who", 10, site.ca, str(tmp_path / "ours.pem"))
    with pytest.raises(StepFailed, match="Check the server and client certificates"):
        https.get(f"{site.url}/who", 10, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")


def test_an_encrypted_key_fails_without_a_prompt(site: Site, tmp_path: Path) -> None:
    key, certificate = issued("ours", site.authority)
    form = (serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8)
    locked = key.private_bytes(*form, serialization.BestAvailableEncryption(b"open sesame")).decode()
    (tmp_path / "ours.pem").write_text(pem(certificate) + locked)
    with pytest.raises(StepFailed, match="Check the server and client certificates"):
        https.get(f"{site.url}/who", 10, site.ca, str(tmp_path / "ours.pem"))


def test_a_ca_bundle_may_have_non_ascii_comments(site: Site) -> None:
    assert https.get(f"{site.url}/who", 10, f"# Zürich\n{site.ca}").rc == 200


def test_an_oversized_response_fails(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(https, "LIMIT", 4000)
    with pytest.raises(StepFailed, match="is larger than 4000 bytes"):
        https.get(f"{site.url}/much", 10, site.ca)


def test_a_proxy_of_the_environment_gets_no_credentials(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("https_proxy", "http://127.0.0.1:9")
    monkeypatch.setenv("no_proxy", "")
    assert https.get(f"{site.url}/who", 10, site.ca, site.ours).rc == 200


@pytest.mark.parametrize("certificate", ["/nonexistent/kubelet.pem", "broken"])
def test_an_unusable_certificate_is_reported(site: Site, tmp_path: Path, certificate: str) -> None:
    if certificate == "broken":
        (tmp_path / "broken.pem").write_text("no certificate")
        certificate = str(tmp_path / "broken.pem")
    with pytest.raises(StepFailed, match=r"Request to (?s:.+) failed"):
        https.get(f"{site.url}/who", 10, site.ca, certificate)


def test_an_unreachable_server_is_reported() -> None:
    with pytest.raises(StepFailed, match=r"https://127\.0\.0\.1:9/x failed: .*refused\. Check the address"):
        https.get("https://127.0.0.1:9/x", 5)


# Responses from a trusted server


CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"


@pytest.mark.parametrize(
    ("answer", "said"),
    [
        (b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nbody", "body"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", ""),
        (b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\ncontent-length:4\r\n\r\nbody", "body"),
        (CHUNKED + b"3;note=x\r\nbod\r\nB\r\ny of chunks\r\n0\r\n\r\n", "body of chunks"),
        (CHUNKED + b"0\r\n\r\n", ""),
    ],
)
def test_a_body_ends_at_its_declared_length(tmp_path: Path, answer: bytes, said: str) -> None:
    found, server = raw(tmp_path, answer, ends=False)
    assert found == (200, said, "OK")
    head = server.asked.split(b"\r\n")
    assert head[0] == b"GET /a?b=c HTTP/1.1"
    assert {f"Host: {server.place}".encode(), b"Connection: close"} <= {*head}


def test_a_body_without_a_length_ends_with_the_connection(tmp_path: Path) -> None:
    assert raw(tmp_path, b"HTTP/1.0 503 Service Unavailable\n\nbody")[0] == (503, "body", "Service Unavailable")
    assert raw(tmp_path, b"HTTP/1.1 404\r\n\r\n")[0] == (404, "", "")


@pytest.mark.parametrize(
    ("answer", "why"),
    [
        (b"", "closed connection"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 9", "ends 9 bytes early"),
        (b"SSH-2.0-OpenSSH_9.6\r\n", "SSH-2.0"),
        (b"HTTP/1.1 200 OK\r\n" + b"a: b\r\n" * 200 + b"\r\n", "more than 100 headers"),
        pytest.param(b"HTTP/1.1 200 " + b"K" * 70_000, "more than 65536 bytes", id="endless line"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nbody", "ends 5 bytes early"),
        (CHUNKED + b"4\r\nbo", "IncompleteRead"),
        (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", "encoding gzip, chunked"),
        (CHUNKED + b"4\r\nbody\r\n", "IncompleteRead"),
        (CHUNKED + b"zz\r\nbody\r\n", "IncompleteRead"),
        (b"HTTP/1.1 302 Found\r\nLocation: /a?b=c\r\nContent-Length: 0\r\n\r\n", "more than 10 redirects"),
    ],
)
def test_a_truncated_response_fails(tmp_path: Path, answer: bytes, why: str) -> None:
    with pytest.raises(StepFailed, match=f"Request to (?s:.+) failed: .*({why})"):
        raw(tmp_path, answer)


@pytest.mark.parametrize(
    ("url", "host", "port"),
    [
        ("k8s.example.com:6443", "k8s.example.com", 6443),
        ("k8s.example.com", "k8s.example.com", 443),
        ("[fd00::1]:6443", "fd00::1", 6443),
        ("[fd00::1]", "fd00::1", 443),
    ],
)
def test_host_and_port_are_parsed(site: Site, monkeypatch: pytest.MonkeyPatch, url: str, host: str, port: int) -> None:
    asked: list[Any] = []

    def refused(*address: Any, **_how: Any) -> Any:
        asked.append(address[:2])
        raise ConnectionRefusedError

    monkeypatch.setattr(socket, "getaddrinfo", refused)
    with pytest.raises(StepFailed):
        https.get(f"https://{url}/x", 5, site.ca)
    assert asked == [(host, port)]


@pytest.mark.parametrize(
    "place",
    ["", ":6443", "a:b", "user@host:1", "a b:1", "a:1\r\nx", "a\0b:1", "ä:1", "a:0", "a:65536", "a:" + "9" * 30],
)
def test_an_invalid_host_is_refused(site: Site, place: str) -> None:
    with pytest.raises(StepFailed, match=r"[Ii]nvalid|out of range"):
        https.get(f"https://{place}/x", 5, site.ca)


@pytest.mark.parametrize("path", ["a b", "a\r\nX-Y: 1", "ä"])
def test_a_path_cannot_inject_into_the_request(site: Site, path: str) -> None:
    with pytest.raises(StepFailed, match=r"Request to (?s:.+) failed"):
        https.get(f"{site.url}/{path}", 5, site.ca)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("head", "waits"),
    [
        ("429 Too Many Requests\r\nRetry-After: 2", [2] * 10),
        ("429 Too Many Requests", [1] * 10),
        ("429 Too Many Requests\r\nRetry-After: 3600", []),
        ("503 Service Unavailable\r\nRetry-After: 5", [5] * 10),
        ("503 Service Unavailable", []),
    ],
)
def test_retries_are_bounded_by_count_and_deadline(tmp_path, monkeypatch, head, waits):
    slept = []
    monkeypatch.setattr(https.time, "sleep", slept.append)
    answer, _server = raw(tmp_path, f"HTTP/1.1 {head}\r\n\r\n".encode())
    assert answer.rc == int(head[:3])
    assert [seconds for seconds in slept if seconds >= 1] == waits


def test_a_token_is_not_sent_to_another_server(tmp_path):
    second = Raw(tmp_path, b"HTTP/1.1 200 OK\r\n\r\n", ends=True)
    first = Raw(tmp_path, f"HTTP/1.1 302 Found\r\nLocation: https://{second.place}/\r\n\r\n".encode(), ends=True)
    first.context = second.context
    with first.socket, second.socket:
        assert https.get(f"https://{first.place}/", 10, second.ca, token="s3cret").rc == 200
    assert b"Authorization: Bearer s3cret" in first.asked
    assert b"s3cret" not in second.asked


@pytest.mark.parametrize(
    "options",
    [
        {"token": "s3cret\nmore"},
        {"proxy": "http://user:s3cret/@127.0.0.1:1"},
        {"proxy": "https://" + "user:s3cret@127.0.0.1:1"},
        {"certificate_data": "s3cret", "key_data": "s3cret"},
    ],
)
def test_errors_quote_no_secret(site, options):
    with pytest.raises(StepFailed) as error:
        https.get(site.url, 10, site.ca, **options)
    assert "s3cret" not in error.value.message


@pytest.mark.parametrize("scheme", ["http", "socks5"])
def test_a_proxy_gets_its_login(site, scheme):
    with Proxy(login="user:p@ss") as proxy:
        assert https.get(site.url, 10, site.ca, proxy=f"{scheme}://user:p%40ss@{proxy.address}").rc == 200
        assert proxy.targets == [site.url.removeprefix("https://")]
        with pytest.raises(StepFailed, match=r"the proxy 127\.0\.0\.1 (returned 407|refused the login)"):
            https.get(site.url, 10, site.ca, proxy=f"{scheme}://user:wrong@{proxy.address}")


@pytest.mark.slow
@pytest.mark.parametrize("scheme", ["http", "socks5"])
def test_the_deadline_bounds_a_silent_proxy(site, scheme):
    with socket.create_server(("127.0.0.1", 0)) as silent, pytest.raises(StepFailed, match="timed out"):
        https.get(site.url, 0.2, site.ca, proxy=f"{scheme}://127.0.0.1:{silent.getsockname()[1]}")


@pytest.mark.parametrize(("no_proxy", "tunnels"), [("", 1), ("127.0.0.1", 0)])
def test_only_a_download_uses_the_proxy_variables(site, monkeypatch, no_proxy, tunnels):
    monkeypatch.setattr(ssl, "create_default_context", lambda: https._context(site.ca))
    with Proxy() as proxy:
        monkeypatch.setenv("https_proxy", proxy.address)
        monkeypatch.setenv("no_proxy", no_proxy)
        monkeypatch.setattr(Host, "file", lambda _host, _path: None)
        assert Host().download(site.url, 10).rc == 200
        assert https.get(site.url, 10).rc == 200  # as for a cluster whose kubeconfig names no CA
    assert len(proxy.targets) == tunnels

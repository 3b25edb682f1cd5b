# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The gRPC client against a scripted HTTP/2 server."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import grpc
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotKnownYet, StepFailed, Unreadable
from tests.kubelet.grpc_server import Faults, Server
from tests.unit.fakes.fake_host import FakeHost

METHOD = "/v1.Echo/Say"
LARGE = bytes(range(256)) * (3 * 4096)  # 3 MiB: 48 times the default flow-control window


def echo(method: str, request: bytes) -> bytes | tuple[int, str]:
    if method == METHOD:
        return LARGE if request == b"large" else request
    return 12, "unknown method Say: it%27s not%0Athere"


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Server]:
    made = Server(tmp_path / "s", echo)
    yield made
    made.close()


def ask(server: Server, message: bytes = b"hello", method: str = METHOD, timeout: float = 20) -> bytes:
    return grpc.unary(str(server.path), method, message, timeout)


def refusal(server: Server, message: bytes = b"hello", method: str = METHOD, timeout: float = 20) -> str:
    with pytest.raises(StepFailed) as raised:
        ask(server, message, method, timeout)
    assert raised.value.retryable
    assert str(server.path) in raised.value.message
    return raised.value.message


@pytest.mark.parametrize("message", [b"", b"hello", b"large"])
def test_a_call_returns_the_response(server: Server, message: bytes) -> None:
    assert ask(server, message) == (LARGE if message == b"large" else message)
    assert server.calls == [(METHOD, message)]


@pytest.mark.parametrize(
    "faults",
    [
        Faults(padding=7),
        Faults(continued=True),
        Faults(farewell=(1, 0)),  # a graceful GOAWAY that lets this call finish
    ],
)
def test_valid_variations_of_a_response_are_accepted(server: Server, faults: Faults) -> None:
    server.faults = faults
    assert ask(server, b"large") == LARGE


def test_an_error_status_fails_with_its_message_on_one_line(server: Server) -> None:
    result = refusal(server, method="/v1.Echo/Shout")
    assert "gRPC status 12 (unknown method Say: it's not there)" in result


@pytest.mark.parametrize(
    ("faults", "said"),
    [
        (Faults(reset=7), "the server reset the call with error code 7"),
        (Faults(farewell=(0, 0)), "the server closed the connection with error code 0"),
        (Faults(farewell=(1, 11)), "the server closed the connection with error code 11"),
        (Faults(drop=True), "the server closed the connection"),
        (Faults(greeting=b""), "the server closed the connection"),
        (Faults(greeting=b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\n\r\n"), "the response is not HTTP/2"),
        (Faults(cut=1), "the response message is truncated"),
        (Faults(compressed=True), "the response message is truncated"),
        (Faults(no_status=True, http_status=14), "HTTP status 500 without a gRPC status"),
        (Faults(no_status=True), "HTTP status 200 without a gRPC status"),
        (Faults(table=True), "the response refers to a header table that does not exist"),
    ],
)
def test_an_invalid_response_fails(server: Server, faults: Faults, said: str) -> None:
    server.faults = faults
    assert said in refusal(server, b"large")


@pytest.mark.slow
@pytest.mark.parametrize("faults", [Faults(hang=True), Faults(hang_after=5), Faults(hang_after=100_000)])
def test_a_hanging_server_times_out(server: Server, faults: Faults) -> None:
    server.faults = faults
    assert f"did not respond to {METHOD} within 0.3 seconds" in refusal(server, b"large", timeout=0.3)


def test_an_oversized_response_fails(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(grpc, "LIMIT", 100_000)
    assert "the response is larger than 100000 bytes" in refusal(server, b"large")


def test_a_missing_socket_fails(tmp_path: Path) -> None:
    for path, result in (
        (tmp_path / "none", "No such file or directory"),
        (tmp_path / ("long" * 30), "AF_UNIX path too long"),
    ):
        with pytest.raises(StepFailed, match=result):
            grpc.unary(str(path), METHOD, b"", 5)


def test_a_stale_socket_fails(tmp_path: Path) -> None:
    left = Server(tmp_path / "s", echo)
    left.close()
    assert left.path.exists()
    assert "Connection refused" in refusal(left)


def test_a_denied_connection_is_unreadable(monkeypatch: pytest.MonkeyPatch) -> None:
    class Refused(socket.socket):
        def connect(self, _path: object) -> None:
            raise PermissionError(13, "Permission denied")

    monkeypatch.setattr(socket, "socket", Refused)
    with pytest.raises(Unreadable) as raised:
        Host().unary("/run/s", METHOD)
    assert raised.value.denied


# Through Host and PredictedHost


def test_calls_are_made_in_check_mode_too(server: Server) -> None:
    assert Host().unary(str(server.path), METHOD, b"a") == b"a"
    assert PredictedHost(Host()).unary(str(server.path), METHOD, b"b") == b"b"


def test_a_denied_call_is_unknown_in_unprivileged_check_mode() -> None:
    host = FakeHost()
    host.servers["/run/s"] = lambda method, message: method.encode() + message
    assert host.unary("/run/s", "/m", b"!") == b"/m!"
    host.unreadable.add("/run/s")
    with pytest.raises(Unreadable):
        PredictedHost(host).unary("/run/s", "/m")
    host.user = 1000
    with pytest.raises(NotKnownYet):
        PredictedHost(host).unary("/run/s", "/m")


# Headers: the examples of RFC 7541, appendix C, and the canonical code of its appendix B

CODED = {
    "www.example.com": "f1e3c2e5f23a6ba0ab90f4ff",
    "no-cache": "a8eb10649cbf",
    "custom-key": "25a849e95ba97d7f",
    "custom-value": "25a849e95bb8e8b4bf",
    "302": "6402",
    "private": "aec3771a4b",
    "Mon, 21 Oct 2013 20:13:21 GMT": "d07abe941054d444a8200595040b8166e082a62d1bff",
    "https://www.example.com": "9d29ad171863c78f0b97c8e9ae82ae43d3",
    "foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1": (
        "94e7821dd7f2e6c7b335dfdfcd5b3960d5af27087f3672c1ab270fb5291f9587316065c003ed4ee5b1063d5007"
    ),
    "~tilde [x] {y} `z` \\ ^ $ @ <>": "ffea4d448553ff7e7ff8a7ffef5ffea9fff7dfffd53fff829ffe29ff953ff4a7ffcffb",
}


@pytest.mark.parametrize("text", CODED)
def test_huffman_strings_are_decoded(text: str) -> None:
    assert grpc._decode_huffman(bytes.fromhex(CODED[text])) == text


def test_the_rfc_header_examples_are_decoded() -> None:
    # C.2.1 to C.2.3: literals; C.6.1's status, an integer of several bytes (C.1.2: 1337), a size update.
    assert grpc._decode_headers(bytes.fromhex("400a637573746f6d2d6b65790d637573746f6d2d686561646572")) == {
        "custom-key": "custom-header"
    }
    assert grpc._decode_headers(bytes.fromhex("100870617373776f726406736563726574")) == {"password": "secret"}
    assert grpc._decode_headers(bytes.fromhex("48033330328d20")) == {":status": "404"}
    assert grpc._decode_integer(bytes.fromhex("1f9a0a"), 0, 5) == (1337, 3)
    assert grpc._decode_integer(bytes.fromhex("0a"), 0, 5) == (10, 1)


@given(st.binary(max_size=60))
def test_an_arbitrary_header_block_is_decoded_or_refused(block: bytes) -> None:
    try:
        found = grpc._decode_headers(block)
    except grpc.BadResponse:
        return
    assert all(isinstance(text, str) for pair in found.items() for text in pair)

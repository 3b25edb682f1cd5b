# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The server keeps serving whatever one client does."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import socket
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from pathlib import Path
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.helper.server import Bounds, Server, Service
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.helper_client.transport import Peer

from .served import Served, answer, serving

QUICK = Bounds(
    max_request_bytes=10_000,
    read_timeout=1.0,
    write_timeout=1.0,
    max_processes=4,
    connections=8,
    grace_period=0.3,
    idle=30.0,
)


def echo(data: bytes, peer: Peer) -> bytes:
    """Echo the request and its sender. Some requests trigger an action first."""
    if data.startswith(b"sleep"):
        time.sleep(float(data.split()[1]))
    elif data == b"die":
        os.kill(os.getpid(), signal.SIGKILL)
    elif data == b"raise":
        raise MemoryError
    elif data == b"much":
        return json.dumps("x" * 5_000_000).encode()
    elif data.startswith(b"touch"):
        time.sleep(0.5)
        Path(data.split()[1].decode()).touch()
    return json.dumps({"data": data.decode(), "uid": peer.uid, "process": os.getpid()}).encode()


def refuses(why: str, retryable: bool, peer: Peer) -> bytes:
    return json.dumps({"msg": why, "retryable": retryable, "uid": peer.uid}).encode()


def server(
    bounds: Bounds = QUICK,
    admits: Callable[[Peer], str] = lambda _peer: "",
    answers: Callable[[bytes, Peer], bytes] = echo,
) -> AbstractContextManager[Served]:
    return serving(lambda listener: Server(listener, Service(admits, answers, refuses), bounds).run())


def test_each_request_has_a_process_of_its_own() -> None:
    with server() as found:
        one, other = found.ask(b"one"), found.ask(b"other")
    assert one["data"] == "one"
    assert other["data"] == "other"
    assert one["uid"] == os.getuid()
    assert len({one["process"], other["process"], found.process}) == 3
    assert found.status == 0


def test_a_rejected_peer_gets_the_reason_and_is_not_read() -> None:
    with server(admits=lambda peer: f"uid {peer.uid} is not served") as found:
        assert found.ask(b"die") == {"msg": f"uid {os.getuid()} is not served", "retryable": False, "uid": os.getuid()}


def test_an_oversized_request_is_refused_before_it_is_complete() -> None:
    with server() as found, found.connect() as client:
        client.sendall(b"x" * 10_001)
        assert answer(client)["msg"] == "The request exceeds 10000 bytes. Send a smaller request."


def test_a_request_of_the_maximum_size_is_accepted() -> None:
    with server() as found:
        assert len(found.ask(b"x" * 10_000)["data"]) == 10_000


@pytest.mark.slow
def test_a_trickling_client_does_not_extend_the_deadline() -> None:
    with server() as found, found.connect() as client:
        begun = time.monotonic()
        told: dict[str, Any] = {}
        for _byte in range(100):
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):
                client.send(b"x")
            client.settimeout(0.1)
            with contextlib.suppress(socket.timeout):
                told = answer(client)
                break
        assert told["msg"].startswith("The request was still incomplete after 1 seconds")
        assert told["retryable"] is True
        assert 0.9 < time.monotonic() - begun < 8


@pytest.mark.slow
def test_slow_clients_do_not_block_others() -> None:
    with server(QUICK._replace(read_timeout=20.0)) as found:
        slow = [found.connect() for _client in range(20)]
        for client in slow:
            client.send(b"x")
        begun = time.monotonic()
        assert found.ask(b"quick")["data"] == "quick"
        assert time.monotonic() - begun < 15
        told = answer(slow[0])
        assert told["msg"].startswith("All 8 connections are in use, and this request was still incomplete")
        assert told["retryable"] is True
        for client in slow:
            client.close()


@pytest.mark.slow
def test_a_hundred_clients_get_an_answer_each() -> None:
    with server(QUICK._replace(read_timeout=20.0, grace_period=20.0)) as found, ThreadPoolExecutor(100) as many:
        answers = list(many.map(lambda number: found.ask(f"{number}".encode()), range(100)))
    assert [found["data"] for found in answers] == [str(number) for number in range(100)]


@pytest.mark.slow
def test_concurrent_processes_are_limited() -> None:
    with server(QUICK._replace(max_processes=2)) as found, ThreadPoolExecutor(4) as many:
        begun = time.monotonic()
        list(many.map(lambda _number: found.ask(b"sleep 0.5"), range(4)))
        assert time.monotonic() - begun >= 1.0


@pytest.mark.parametrize("word", [b"die", b"raise"])
def test_a_dead_child_yields_an_error_response(word: bytes) -> None:
    with server() as found:
        told = found.ask(word)
        assert found.ask(b"next")["data"] == "next"
    how = "was killed by signal 9" if word == b"die" else "exited without responding"
    assert told["msg"] == (f"The process for this request {how}. Check journalctl -u bcd-helper.service and retry.")
    assert told["retryable"] is True


def test_an_incomplete_request_changes_nothing() -> None:
    with server() as found:
        for _client in range(30):
            with found.connect() as client:
                client.send(b"half")
        assert found.ask(b"next")["data"] == "next"


@pytest.mark.slow
def test_a_complete_request_runs_after_the_client_disconnects(tmp_path: Path) -> None:
    done = tmp_path / "done"
    with server() as found:
        with found.connect() as client:
            client.sendall(b"touch " + str(done).encode())
            client.shutdown(socket.SHUT_WR)
        assert found.ask(b"next")["data"] == "next"
    assert done.exists()


@pytest.mark.slow
def test_a_client_that_never_reads_is_disconnected() -> None:
    with server(QUICK._replace(max_processes=1)) as found, found.connect() as client:
        client.sendall(b"much")
        client.shutdown(socket.SHUT_WR)
        begun = time.monotonic()
        assert found.ask(b"next")["data"] == "next"
        assert time.monotonic() - begun < 15


@pytest.mark.slow
def test_a_long_response_is_sent_completely() -> None:
    with server(QUICK._replace(write_timeout=30.0)) as found:
        assert found.ask(b"much") == "x" * 5_000_000


@pytest.mark.slow
def test_the_server_exits_when_idle() -> None:
    with server(QUICK._replace(idle=0.5)) as found:
        assert found.ask(b"one")["data"] == "one"
        assert found.ended() == 0


@pytest.mark.slow
def test_the_server_does_not_exit_while_a_request_runs() -> None:
    with server(QUICK._replace(idle=0.2)) as found:
        assert found.ask(b"sleep 1")["data"] == "sleep 1"
        assert found.ended() == 0


@pytest.mark.slow
def test_sigterm_finishes_running_requests_and_accepts_no_more() -> None:
    with server(QUICK._replace(read_timeout=20.0)) as found, found.connect() as runs, found.connect() as half:
        runs.sendall(b"sleep 1")
        runs.shutdown(socket.SHUT_WR)
        half.send(b"half")
        time.sleep(0.3)
        os.kill(found.process, signal.SIGTERM)
        assert answer(half) == {
            "msg": "bcd helper is shutting down. Retry the request.",
            "retryable": True,
            "uid": os.getuid(),
        }
        assert answer(runs)["data"] == "sleep 1"
        assert found.ended() == 0


@pytest.mark.slow
def test_a_signal_that_does_not_interrupt_the_wait_still_stops_the_server() -> None:
    """As one that comes an instant before the wait begins: here another thread takes it."""

    def serve(listener: socket.socket) -> None:
        threading.Thread(target=time.sleep, args=(600,), daemon=True).start()
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
        Server(listener, Service(lambda _peer: "no", echo, refuses), QUICK._replace(idle=90.0)).run()

    with serving(serve) as found:
        assert found.ask(b"one")["msg"] == "no"
        time.sleep(0.3)
    assert found.status == 0


@pytest.mark.slow
def test_a_stopping_server_does_not_busy_wait() -> None:
    with server() as found, found.connect() as runs:
        runs.sendall(b"sleep 2")
        runs.shutdown(socket.SHUT_WR)
        time.sleep(0.3)
        os.kill(found.process, signal.SIGTERM)
        time.sleep(1)
        before = seconds_used(found.process)
        time.sleep(0.5)
        assert seconds_used(found.process) - before < 0.1
        assert answer(runs)["data"] == "sleep 2"


def seconds_used(process: int) -> float:
    """The processor time of a process, in seconds: the 14th and 15th field of proc_pid_stat(5)."""
    fields = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


@pytest.mark.slow
def test_a_signal_to_the_whole_group_ends_no_request() -> None:
    """Where a service is stopped by its control group, or at a terminal."""
    with server() as found, found.connect() as runs:
        runs.sendall(b"sleep 1")
        runs.shutdown(socket.SHUT_WR)
        time.sleep(0.5)
        for process in children(found.process):
            os.kill(process, signal.SIGTERM)
        assert answer(runs)["data"] == "sleep 1"


def children(process: int) -> list[int]:
    found = Path(f"/proc/{process}/task/{process}/children").read_text().split()
    assert found
    return [int(number) for number in found]


@pytest.mark.slow
def test_a_child_inherits_no_descriptor_of_another_request() -> None:
    def sockets(data: bytes, _peer: Peer) -> bytes:
        if data == b"wait":
            time.sleep(1)
        opened = (Path(f"/proc/self/fd/{name}") for name in os.listdir("/proc/self/fd"))
        return json.dumps(sum(os.readlink(one).startswith("socket:") for one in opened if one.is_symlink())).encode()

    with server(answers=sockets) as found:
        alone = found.ask(b"")
        with found.connect() as other, found.connect() as half:
            other.sendall(b"wait")
            other.shutdown(socket.SHUT_WR)
            half.send(b"x")
            time.sleep(0.3)
            assert found.ask(b"") == alone
    assert alone >= 1

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A forking Unix socket server: read all requests concurrently, and handle each in a child process.

A slow client blocks no other client, and a failed request does not affect the next. The size and duration of a
request, the number of connections and processes, and the idle time are all limited.
"""

from __future__ import annotations

import os
import select
import signal
import socket
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple, NoReturn

from ...operations.helper_client.transport import MAX_REQUEST_BYTES, Peer, peer_of

RESPONDING = b"a"  # a child writes this to its pipe before it sends the response
CHUNK_BYTES = 65_536


class Bounds(NamedTuple):
    """The limits of a server. Times are in seconds."""

    max_request_bytes: int = MAX_REQUEST_BYTES
    read_timeout: float = 10.0  # for the whole request
    write_timeout: float = 30.0  # for the whole response
    max_processes: int = 16
    connections: int = 64
    grace_period: float = 1.0  # before an incomplete request may be evicted for a waiting client
    idle: float = 60.0  # without a connection, before the server exits


BOUNDS = Bounds()


class Service(NamedTuple):
    """The callbacks of a server.

    `admits` returns the reason to reject a peer, or "". `answers` runs in a child process and returns the response
    to a complete request. `refuses` builds an error response from a reason and whether a retry may help.
    """

    admits: Callable[[Peer], str]
    answers: Callable[[bytes, Peer], bytes]
    refuses: Callable[[str, bool, Peer], bytes]


class _Request:
    """A connection and the bytes received on it so far."""

    def __init__(self, connection: socket.socket, peer: Peer, since: float) -> None:
        self.connection = connection
        self.peer = peer
        self.since = since
        self.data = bytearray()


class _Child(NamedTuple):
    """A child process and the request that it handles."""

    process: int
    request: _Request


class Server:
    """Serve a listening socket until it is idle or SIGTERM arrives. Running requests are allowed to finish."""

    def __init__(self, listener: socket.socket, service: Service, bounds: Bounds = BOUNDS) -> None:
        self._listener = listener
        self._service = service
        self._bounds = bounds
        self._reading: dict[int, _Request] = {}  # by the connection's descriptor, oldest first
        self._queued: deque[_Request] = deque()
        self._working: dict[int, _Child] = {}  # by the descriptor of a pipe that closes when the child exits
        self._wake = os.pipe()
        self._stopping = False
        self._last_active = time.monotonic()

    def run(self) -> None:
        """Run the event loop. Call this in the main thread."""
        self._listener.setblocking(False)
        # Without a wakeup descriptor, a signal that arrives just before select is handled only after select returns.
        os.set_blocking(self._wake[1], False)
        previous_wakeup = signal.set_wakeup_fd(self._wake[1])
        previous_handler = signal.signal(signal.SIGTERM, self._stop)
        try:
            while not self._should_exit():
                self._poll()
        finally:
            signal.signal(signal.SIGTERM, previous_handler)
            signal.set_wakeup_fd(previous_wakeup)
            for end in self._wake:
                os.close(end)

    def _stop(self, _signal: int, _frame: Any) -> None:
        self._stopping = True

    def _should_exit(self) -> bool:
        if self._stopping:
            self._stop_reading()
            return not self._working
        if self._connections():
            self._last_active = time.monotonic()
        return time.monotonic() - self._last_active >= self._bounds.idle

    def _connections(self) -> int:
        return len(self._reading) + len(self._queued) + len(self._working)

    def reject_all(self, reason: str) -> None:
        """Reject every waiting client with this reason. Call this instead of `run`."""
        self._listener.setblocking(False)
        with suppress(OSError):  # the backlog is empty
            while True:
                connection = self._listener.accept()[0]
                peer = peer_of(connection)
                self._refuse(_Request(connection, peer, 0.0), self._service.admits(peer) or reason, False)

    def _stop_reading(self) -> None:
        reason = "bcd helper is shutting down. Retry the request."
        for request in (*self._reading.values(), *self._queued):
            self._refuse(request, reason, True)
        self._reading.clear()
        self._queued.clear()

    # -- the event loop

    def _poll(self) -> None:
        sources: list[Any] = [*self._reading, *self._working, self._wake[0]]
        if self._can_accept():
            sources.append(self._listener)
        ready = select.select(sources, [], [], self._poll_timeout())[0]
        for source in ready:
            if source is self._listener:
                self._accept()
            elif source in self._reading:
                self._read(source)
            elif source in self._working:
                self._on_child_event(source)
            elif source == self._wake[0]:
                os.read(source, CHUNK_BYTES)
        now = time.monotonic()
        for descriptor, request in list(self._reading.items()):
            if now >= request.since + self._bounds.read_timeout:
                del self._reading[descriptor]
                reason = f"The request was still incomplete after {self._bounds.read_timeout:g} seconds."
                self._refuse(request, f"{reason} Send it at once, then shut down the socket for writing.", True)
        while self._queued and len(self._working) < self._bounds.max_processes and not self._stopping:
            self._start_child(self._queued.popleft())

    def _can_accept(self) -> bool:
        """Return whether a connection can be accepted, if necessary by evicting a slow one."""
        if self._stopping:
            return False
        return self._connections() < self._bounds.connections or self._evictable() is not None

    def _evictable(self) -> int | None:
        """Return the descriptor of the oldest incomplete request, if its grace period has expired."""
        first = next(iter(self._reading), None)
        if first is None or time.monotonic() < self._reading[first].since + self._bounds.grace_period:
            return None
        return first

    def _poll_timeout(self) -> float:
        """Return the seconds until the next deadline."""
        now = time.monotonic()
        deadlines = [request.since + self._bounds.read_timeout for request in self._reading.values()]
        if self._connections() >= self._bounds.connections:
            deadlines += [request.since + self._bounds.grace_period for request in self._reading.values()]
        if not self._connections():
            deadlines.append(self._last_active + self._bounds.idle)
        later = [moment - now for moment in deadlines if moment > now]
        return min(later, default=0.0 if deadlines else 60.0)

    def _accept(self) -> None:
        try:
            connection = self._listener.accept()[0]
        except OSError:  # the client has disconnected
            return
        self._last_active = time.monotonic()
        try:
            peer = peer_of(connection)
        except OSError:
            connection.close()
            return
        request = _Request(connection, peer, self._last_active)
        connection.setblocking(False)
        reason = self._service.admits(peer)
        if reason:
            self._refuse(request, reason, False)
            return
        slowest = self._evictable() if self._connections() >= self._bounds.connections else None
        if slowest is not None:
            many = f"All {self._bounds.connections} connections are in use"
            self._refuse(
                self._reading.pop(slowest), f"{many}, and this request was still incomplete. Send it at once.", True
            )
        self._reading[connection.fileno()] = request

    def _read(self, descriptor: int) -> None:
        request = self._reading[descriptor]
        try:
            chunk = request.connection.recv(CHUNK_BYTES)
        except BlockingIOError:
            return
        except OSError:  # the client has disconnected
            del self._reading[descriptor]
            request.connection.close()
            return
        request.data += chunk
        if not chunk:
            del self._reading[descriptor]
            self._queued.append(request)
        elif len(request.data) > self._bounds.max_request_bytes:
            del self._reading[descriptor]
            self._refuse(
                request,
                f"The request exceeds {self._bounds.max_request_bytes} bytes. Send a smaller request.",
                False,
            )

    def _refuse(self, request: _Request, reason: str, retryable: bool) -> None:
        """Send an error response and close the connection. The response fits in the socket's buffer."""
        with suppress(OSError):
            request.connection.setblocking(False)
            request.connection.send(self._service.refuses(reason, retryable, request.peer))
            request.connection.shutdown(socket.SHUT_WR)
        request.connection.close()

    # -- child processes

    def _start_child(self, request: _Request) -> None:
        read_end, write_end = os.pipe()
        try:
            process = os.fork()
        except OSError as error:
            os.close(read_end)
            os.close(write_end)
            self._refuse(request, f"Cannot start a process for the request: {error.strerror}. Retry the request.", True)
            return
        if not process:
            self._run_child(request, read_end, write_end)
        os.close(write_end)
        self._working[read_end] = _Child(process, request)

    def _run_child(self, request: _Request, read_end: int, write_end: int) -> NoReturn:
        """Handle the request in the child process, and exit whatever happens."""
        try:
            signal.signal(signal.SIGTERM, _ignore_signal)  # not SIG_IGN, which commands would inherit
            signal.set_wakeup_fd(-1)  # the descriptor is closed below, and its number may be reused
            self._listener.close()
            for other in (*self._reading.values(), *self._queued, *(work.request for work in self._working.values())):
                other.connection.close()
            for descriptor in (read_end, *self._wake, *self._working):
                os.close(descriptor)
            answer = self._service.answers(bytes(request.data), request.peer)
            os.write(write_end, RESPONDING)
            request.connection.settimeout(self._bounds.write_timeout)
            request.connection.sendall(answer)
            request.connection.shutdown(socket.SHUT_RDWR)
        finally:
            os._exit(0)

    def _on_child_event(self, descriptor: int) -> None:
        """Handle an event on a child's pipe: the child has started its response, or has exited."""
        if os.read(descriptor, 1):
            self._working[descriptor] = self._working[descriptor]._replace(request=self._close_connection(descriptor))
            return
        work = self._working.pop(descriptor)
        os.close(descriptor)
        status = os.waitpid(work.process, 0)[1]
        if work.request.connection.fileno() >= 0:
            how = (
                f"was killed by signal {os.WTERMSIG(status)}" if os.WIFSIGNALED(status) else "exited without responding"
            )
            reason = f"The process for this request {how}. Check journalctl -u bcd-helper.service and retry."
            self._refuse(work.request, reason, True)

    def _close_connection(self, descriptor: int) -> _Request:
        request = self._working[descriptor].request
        request.connection.close()
        return request


def _ignore_signal(_signal: int, _frame: Any) -> None:
    """Ignore the signal, so that a request that has started is answered."""

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Serve a resource or the DRA driver to the kubelet. Only this file uses grpcio, and only calls that 1.30 has."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from ...errors import Refused, StepFailed
from . import protocol
from .offer import Holds, Offer, grant

WORKERS = 8  # each ListAndWatch stream occupies one


def load_grpc() -> Any:
    """Import grpcio, which only this service needs. Raises StepFailed if it is missing."""
    os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"  # its fork handlers can hang a thread that starts a program
    try:
        import grpc
    except ImportError as error:
        raise StepFailed(
            f"The device plugin needs the Python package grpcio ({error}). Install python3-grpcio.", retryable=False
        ) from None
    return grpc


def _listen(grpc: Any, path: str, services: Mapping[str, Mapping[str, Any]]) -> Any:
    handlers = [grpc.method_handlers_generic_handler(name, methods) for name, methods in services.items()]
    server = grpc.server(ThreadPoolExecutor(WORKERS), handlers)
    try:
        is_bound = server.add_insecure_port(f"unix:{path}")  # older versions return 0 instead of raising
    except RuntimeError:
        is_bound = False
    if not is_bound:
        raise StepFailed(f"Cannot listen on {path}. Check that its directory is writable.")
    server.start()
    return server


def serve_calls(path: str, service: str, calls: Mapping[str, Callable[[bytes], bytes]]) -> Callable[[], None]:
    """Answer a service's unary calls on a socket, and return a function that stops that. Raises StepFailed."""
    grpc = load_grpc()
    methods = {
        name: grpc.unary_unary_rpc_method_handler(lambda request, _context, call=call: call(request))
        for name, call in calls.items()
    }
    server = _listen(grpc, path, {service: methods})
    return lambda: server.stop(0).wait()


class Server:
    """The DevicePlugin service on one socket.

    The offers may be seconds old, so each allocation calls `read_holds` and `recheck`. `start_error` returns why no
    container may start now, or ""; the kubelet then tries again later.
    """

    def __init__(
        self,
        path: str,
        read_holds: Callable[[], Holds],
        recheck: Callable[[tuple[Offer, ...]], tuple[Offer, ...]] = tuple,
        start_error: Callable[[], str] = str,
    ) -> None:
        self.path = path
        self.was_watched = False  # since the last start
        self._read_holds = read_holds
        self._recheck = recheck
        self._start_error = start_error
        self._grpc = load_grpc()
        self._server: Any = None
        self._offers: tuple[Offer, ...] = ()
        self._changed = threading.Condition()
        self._streams: set[object] = set()

    @property
    def is_watched(self) -> bool:
        """Whether the kubelet has a ListAndWatch stream open."""
        return bool(self._streams)

    def publish(self, offers: tuple[Offer, ...]) -> bool:
        """Set the devices that the streams report, and return whether they changed."""
        with self._changed:
            is_new = offers != self._offers
            self._offers = offers
            self._changed.notify_all()
        return is_new

    def start(self) -> None:
        """Listen on the socket. Raises StepFailed."""
        grpc = self._grpc
        methods = {
            "GetDevicePluginOptions": grpc.unary_unary_rpc_method_handler(lambda _request, _context: protocol.OPTIONS),
            "PreStartContainer": grpc.unary_unary_rpc_method_handler(self._pre_start),
            "ListAndWatch": grpc.unary_stream_rpc_method_handler(self._list_and_watch),
            "Allocate": grpc.unary_unary_rpc_method_handler(self._allocate),
        }
        self.was_watched = False
        self._server = _listen(grpc, self.path, {protocol.SERVICE: methods})

    def stop(self) -> None:
        """End every call and remove the socket."""
        if self._server is not None:
            self._server.stop(0).wait()
            self._server = None
            self._streams.clear()

    def _list_and_watch(self, _request: bytes, context: Any) -> Iterator[bytes]:
        """Send the whole list at once and after each change. The kubelet takes the stream's end for the plugin's."""
        stream = object()
        sent = None
        self._streams.add(stream)
        self.was_watched = True
        context.add_callback(lambda: self._streams.discard(stream))
        try:
            while context.is_active():
                with self._changed:
                    if self._offers == sent:
                        self._changed.wait(1.0)
                    offers = self._offers
                if offers != sent:
                    sent = offers
                    yield protocol.list_response(offers)
        finally:
            self._streams.discard(stream)

    def _allocate(self, request: bytes, context: Any) -> Any:
        try:
            containers = protocol.parse_allocate_request(request)
            holds = self._read_holds()
            offers = self._recheck(self._offers)
            return protocol.allocate_response([grant(ids, offers, holds) for ids in containers])
        except ValueError as error:
            return context.abort(self._grpc.StatusCode.INVALID_ARGUMENT, f"Cannot parse the request: {error}.")
        except Refused as error:
            return context.abort(self._grpc.StatusCode.FAILED_PRECONDITION, error.message)

    def _pre_start(self, _request: bytes, context: Any) -> Any:
        """The kubelet calls this before every start of a container, and Allocate only before the first."""
        error = self._start_error()
        return context.abort(self._grpc.StatusCode.FAILED_PRECONDITION, error) if error else b""

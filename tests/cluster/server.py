# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The HTTPS server of a stand-in control plane."""

from __future__ import annotations

import socket
import ssl
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import TYPE_CHECKING, Any

from .in_process import Request

if TYPE_CHECKING:
    from .control_plane import Cluster

NO_CHECK_TIME = 0x200000  # of OpenSSL: the server itself looks at the end of a client's certificate, as Go's does


class Server:
    """Serves a cluster until it is closed."""

    def __init__(self, cluster: Cluster, port: int) -> None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        with tempfile.NamedTemporaryFile("w", suffix=".pem") as pair:
            pair.write(cluster.authority.serving())
            pair.flush()
            context.load_cert_chain(pair.name)
        context.verify_mode = ssl.CERT_OPTIONAL
        context.load_verify_locations(cadata=cluster.ca)
        context.verify_flags |= NO_CHECK_TIME
        self._http = _Http(("127.0.0.1", port), _handler(cluster))
        self._http.context = context
        self.port = int(self._http.server_address[1])
        self._is_closed = False
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def _serve(self) -> None:
        while not self._is_closed:
            self._http.handle_request()

    def close(self) -> None:
        """Refuse from now on."""
        self._is_closed = True
        self._http.socket.shutdown(socket.SHUT_RDWR)  # wakes the thread
        self._thread.join()
        self._http.server_close()


class _Http(ThreadingHTTPServer):
    timeout = 1
    daemon_threads = True
    block_on_close = False
    context: ssl.SSLContext

    def finish_request(self, request: Any, client_address: Any) -> None:
        request.settimeout(60)
        try:
            secured = self.context.wrap_socket(request, server_side=True)
        except OSError:
            return  # a client that does not trust us, or went away
        try:
            super().finish_request(secured, client_address)
        except OSError:
            return
        finally:
            secured.close()

    def handle_error(self, request: Any, client_address: Any) -> None:
        """What fails here fails the test by its answer, not by words in the terminal."""


def _handler(cluster: Cluster) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True  # head and body are two writes
        wbufsize = -1  # an answer goes in one piece: in two, the second waits for an acknowledgement

        def log_message(self, *_words: Any) -> None:
            """Requests are kept with the cluster."""

        def answer(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
            certificate = self.connection.getpeercert(binary_form=True)
            response = cluster.respond(Request(self.command, self.path, self.headers, body, certificate))
            data = response.text.encode()
            self.send_response(response.code)
            self.send_header("Content-Type", response.content_type)
            if response.code == 429:
                self.send_header("Retry-After", str(cluster.faults.retry_after))
            self.send_header("Content-Length", str(len(data)))
            self.end_headers()
            self.wfile.write(data)

        do_GET = do_POST = do_PATCH = do_PUT = do_DELETE = answer  # noqa: N815

    return Handler

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An HTTP CONNECT and SOCKS5 proxy that listens on, and connects only to, the loopback interface."""

from __future__ import annotations

import base64
import contextlib
import select
import socket
import socketserver
import threading


class Proxy(socketserver.ThreadingTCPServer):
    """A context manager. `targets` lists the host:port of each tunnel; `login` is the "user:password" it demands."""

    daemon_threads = True

    def __init__(self, login=""):
        super().__init__(("127.0.0.1", 0), _Tunnel)
        self.login = login.encode()
        self.targets = []
        self.address = f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *error):
        self.shutdown()
        self.server_close()


class _Tunnel(socketserver.StreamRequestHandler):
    def handle(self):
        with contextlib.suppress(OSError):
            target = self.socks() if self.rfile.read(1) == b"\x05" else self.http()
            if target:
                self.server.targets.append(target)
                with socket.create_connection(("127.0.0.1", int(target.rpartition(":")[2]))) as upstream:
                    self.relay(upstream)

    def http(self):
        head = b"".join(iter(lambda: self.rfile.readline().rstrip(b"\r\n"), b""))
        if base64.b64encode(self.server.login) not in head:
            self.wfile.write(b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n")
            return None
        self.wfile.write(b"HTTP/1.1 200 Connection established\r\n\r\n")
        return head.split()[1].decode()

    def socks(self):
        self.counted()  # the login methods on offer
        self.wfile.write(b"\x05\x02" if self.server.login else b"\x05\x00")
        if self.server.login:
            self.rfile.read(1)
            accepted = self.counted() + b":" + self.counted() == self.server.login
            self.wfile.write(b"\x01\x00" if accepted else b"\x01\x01")
            if not accepted:
                return None
        is_name = self.rfile.read(4)[3] == 3
        host = self.counted().decode() if is_name else socket.inet_ntoa(self.rfile.read(4))
        port = int.from_bytes(self.rfile.read(2), "big")
        self.wfile.write(b"\x05\x00\x00\x01" + bytes(6))
        return f"{host}:{port}"

    def counted(self):
        return self.rfile.read(self.rfile.read(1)[0])

    def relay(self, upstream):
        peers = {self.connection: upstream, upstream: self.connection}
        while True:
            for source in select.select(list(peers), [], [])[0]:
                data = source.recv(65536)
                if not data:
                    return
                peers[source].sendall(data)

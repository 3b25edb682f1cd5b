# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""A kubelet device plugin for tests. It runs on a worker and offers the devices that are held when it starts.

The messages are those of k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1, encoded by hand so that no stubs are needed.
"""

from __future__ import annotations

import json
import re
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc

sys.path.insert(0, "/opt/bcd")
from tests.kubelet.pods import field

SOCKETS = "unix:///var/lib/kubelet/device-plugins"
RESOURCE = "bcd.dev/gpu"


def list_and_watch(_request, _context):
    specs = [json.loads(path.read_text()) for path in Path("/etc/cdi").glob("bcd-*.json")]
    names = [device["name"] for spec in specs for device in spec["devices"]]
    yield b"".join(field(1, field(1, name) + field(2, "Healthy")) for name in names)
    threading.Event().wait()  # the kubelet takes the end of the stream for the end of the plugin


def allocate(request, _context):
    """Answer for one container, with the hold's CDI device and the vendor's."""
    uuids = re.findall(r"GPU-[0-9a-f-]{36}", request.decode("latin-1"))
    names = [f"{kind}={uuid}" for uuid in uuids for kind in (RESOURCE, "nvidia.com/gpu")]
    return field(1, b"".join(field(5, field(1, name)) for name in names))


def main():
    methods = {
        "GetDevicePluginOptions": grpc.unary_unary_rpc_method_handler(lambda _request, _context: b""),
        "ListAndWatch": grpc.unary_stream_rpc_method_handler(list_and_watch),
        "Allocate": grpc.unary_unary_rpc_method_handler(allocate),
    }
    server = grpc.server(ThreadPoolExecutor(), [grpc.method_handlers_generic_handler("v1beta1.DevicePlugin", methods)])
    server.add_insecure_port(f"{SOCKETS}/test.sock")
    server.start()
    with grpc.insecure_channel(f"{SOCKETS}/kubelet.sock", [("grpc.default_authority", "localhost")]) as kubelet:
        request = field(1, "v1beta1") + field(2, "test.sock") + field(3, RESOURCE)
        kubelet.unary_unary("/v1beta1.Registration/Register")(request, wait_for_ready=True)
    server.wait_for_termination()


if __name__ == "__main__":
    main()

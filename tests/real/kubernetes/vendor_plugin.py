# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A device plugin that behaves as NVIDIA's does under migStrategy mixed, for a pod that is chrooted to its host.

It keeps the GPU open, and lists the devices once. It does not start while /opt/plugin-is-broken exists.
"""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from importlib import import_module
from pathlib import Path


def main():
    if Path("/opt/plugin-is-broken").exists():
        sys.exit("Failed to initialize NVML")
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    sys.path.insert(0, "/opt/bcd")
    offer, protocol, server = (
        import_module(f"module_utils.entry.device_plugin.{name}") for name in ("offer", "protocol", "server")
    )
    unary = import_module("module_utils.engine.grpc").unary
    server.grant = lambda ids, *_: offer.Grant((), {"NVIDIA_VISIBLE_DEVICES": ",".join(ids)})
    os.open("/dev/nvidia0", os.O_PATH)  # no driver is behind the node
    listing = subprocess.check_output(("/usr/local/sbin/nvidia-smi", "-L"), text=True)
    resources = {}
    for profile, uuid in re.findall(r"MIG (\S+) .*UUID: (MIG-[^)]+)", listing):
        resources.setdefault(f"mig-{profile}", []).append(uuid)
    servers = []
    for name, uuids in (resources or {"gpu": re.findall(r"GPU-[^)]+", listing)}).items():
        socket = f"nvidia-{name}.sock"
        servers.append(server.Server(f"{protocol.DIRECTORY}/{socket}", offer.Holds))
        servers[-1].publish(tuple(map(offer.Offer, uuids)))
        servers[-1].start()
        unary(protocol.KUBELET_SOCKET, protocol.REGISTER, protocol.register_request(socket, f"nvidia.com/{name}"), 60)
    signal.pause()


if __name__ == "__main__":
    main()

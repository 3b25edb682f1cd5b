# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A Docker host that has NVIDIA's runtime, and its containers."""

from __future__ import annotations

import json

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.gpu.model import Machine
from tests.unit.fakes.container_host import DAEMON, ContainerHost
from tests.unit.fakes.tenants import Tenants

CONFIGURED = '{"runtimes": {"nvidia": {"args": [], "path": "nvidia-container-runtime"}}}'
GPUS_ALL = {"DeviceRequests": [{"Driver": "", "Count": -1, "Capabilities": [["gpu"]]}]}
ALL, VOID = "NVIDIA_VISIBLE_DEVICES=all", "NVIDIA_VISIBLE_DEVICES=void"
OPEN = {"cdiOnly": False}
CLOSED = {"cdiOnly": True}


def docker_host(version="28.5.2", **others):
    host = ContainerHost(Machine.from_products(["H100-80GB"]), {"docker": version, **others}, {DAEMON: CONFIGURED})

    def info(_host, argv):
        has_cdi = version >= "28.2" or "docker" in host.restarts
        if "CDISpecDirs" in argv[-1]:
            return Answer(0, '["/etc/cdi","/var/run/cdi"]' if has_cdi else "[]")
        return Answer(0, "nvidia runc " if "Runtimes" in argv[-1] else "false")

    host.programs["docker"] = info
    return host


def tenants_of(host):
    return Tenants(host, host.machine.cards[0], None)


def create_container(host, host_config=GPUS_ALL, root="/var/lib/docker"):
    host.put(f"{root}/containers/77aa/config.v2.json", json.dumps({"Name": "/llm", "Config": {"Env": [ALL]}}))
    host.put(f"{root}/containers/77aa/hostconfig.json", json.dumps({"Runtime": "runc", **host_config}))

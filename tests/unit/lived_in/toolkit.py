# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How NVIDIA's Container Toolkit gives a container its GPUs: by the variable NVIDIA_VISIBLE_DEVICES, or by CDI.

Sources: internal/config/image/cuda_image.go and deployments/systemd/nvidia-cdi-refresh.service of
NVIDIA/nvidia-container-toolkit. sylabs/singularity#471 reports that "all" gives MIG devices, and a GPU's index none.
"""

from __future__ import annotations

import json
import re

from tests.gpu import tools
from tests.unit.fakes.container_host import REFRESH_ENV, RUNTIME


def refresh_spec(host):
    """Run nvidia-cdi-refresh.service. It writes JSON here, which is also YAML."""
    lines = re.findall(r"(?m)^NVIDIA_CTK_CDI_(\w+)=(.*)", host.text(REFRESH_ENV))
    variables = {name: value.strip('"') for name, value in lines}
    strategies = variables.get("GENERATE_DEVICE_NAME_STRATEGIES", "index,uuid").split(",")
    options = (f"--device-name-strategy={strategy}" for strategy in strategies)
    rc, spec, _err = tools.ctk(host.machine, ("cdi", "generate", *options))
    if rc == 0:
        host.put(variables.get("OUTPUT_FILE_PATH", "/var/run/cdi/nvidia.yaml").removeprefix("/var"), spec)


def add_spec_writer(host, path="/etc/cdi/nvidia.yaml", order="After"):
    """Add and run a site's service that writes its own spec at each boot, `order` bcd's and NVIDIA's services."""
    unit = f"[Unit]\n{order}=bcd-cdi.service nvidia-cdi-refresh.service\nBefore=docker.service\n"
    service = f"[Service]\nType=oneshot\nExecStart=nvidia-ctk cdi generate --output={path}\n"
    host.services.add("site-cdi.service", unit + service, active=True)
    host.restart("site-cdi.service")


def accepts_variable(host):
    """Return whether an unprivileged container gets the GPUs that its variable names."""
    closed = r"(?m)^accept-nvidia-visible-devices-envvar-when-unprivileged\s*=\s*false"
    return not re.search(closed, host.text(RUNTIME))


def by_variable(host, name, is_privileged=False):
    """Return the GPUs on which a container with NVIDIA_VISIBLE_DEVICES=name can compute."""
    return _cards(host, name) if is_privileged or accepts_variable(host) else []


def by_cdi(host, name, kind="nvidia.com/gpu"):
    """Return the same for kind=name. /run/cdi overrides /etc/cdi, and a folder may define a name once."""
    for folder in ("/run/cdi", "/etc/cdi"):
        specs = [json.loads(host.text(f"{folder}/{file}")) for file in host.names(folder)]
        specs = [spec for spec in specs if spec["kind"] == kind]
        matches = [(spec, device) for spec in specs for device in spec["devices"] if device["name"] == name]
        if matches:
            edits = [layer.get("containerEdits", {}) for layer in matches[0]]
            paths = [node["path"] for layer in edits for node in layer.get("deviceNodes", ())]
            paths += [mount["hostPath"] for layer in edits for mount in layer.get("mounts", ())]
            if kind == "bcd.dev/gpu":
                variables = dict(entry.split("=", 1) for layer in edits for entry in layer.get("env", ()))
                name = variables["NVIDIA_VISIBLE_DEVICES"]
            return _cards(host, name) if len(matches) == 1 and all(map(host.exists, paths)) else []
    return []


def _cards(host, name):
    cards = {card.uuid: card for device, card in host.cuda_devices().items() if name in (device, "all")}
    return list(cards.values())

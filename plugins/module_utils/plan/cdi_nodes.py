# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check the device nodes in NVIDIA's CDI spec against the loaded driver."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from .nvidia_node_numbers import number_of

GPU_NODE = re.compile(r"/dev/nvidia[0-9]+")


class Numbers(NamedTuple):
    """The kernel's major numbers by driver name, and each GPU's minor number by UUID. Both can change at boot."""

    majors: Mapping[str, int] = {}
    minors: Mapping[str, int] = {}


def host_path(node: Mapping[str, Any]) -> str:
    """Return the host's path of a CDI device node."""
    return str(node.get("hostPath") or node["path"])


def stale_node(edits: Mapping[str, Any], gpu: str, numbers: Numbers) -> str:
    """Describe the first node in the edits that would open another device, or return "". `gpu` is their GPU's UUID."""
    minor = numbers.minors.get(gpu)
    for node in edits.get("deviceNodes") or ():
        path = host_path(node)
        actual = number_of(path, dict(numbers.majors))
        if actual and node.get("major") and node["major"] != actual[0]:
            return f"gives {path} the major number {node['major']}, which is now {actual[0]}"
        if minor is not None and GPU_NODE.fullmatch(path) and path != f"/dev/nvidia{minor}":
            return f"gives {gpu} the node {path}, which is now /dev/nvidia{minor}"
    return ""

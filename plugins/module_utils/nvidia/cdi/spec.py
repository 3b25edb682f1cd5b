# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Inspect valid CDI specs: their devices, the host paths that they need, and the runtimes that can read them.

A runtime ignores a spec that is newer than its CDI library, and so loses all its devices. SUPPORT is derived from
the library version that each runtime release was built with.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from ...formats.version import Release
from ..device_nodes import expected_numbers
from .validation import Spec
from .versions import VERSIONS

VENDOR_KIND = "nvidia.com/gpu"
RECENT_VERSIONS = VERSIONS[3:]  # all but the oldest runtimes read versions up to 0.5.0

NEWEST = "1.0.0"  # the end of the table: a runtime that reads this version may read later ones too
# The first release of each runtime that reads a CDI version.
SUPPORT: dict[str, tuple[tuple[Release, str], ...]] = {
    "podman": (
        ((4, 1), "0.4.0"),
        ((4, 3), "0.5.0"),
        ((4, 7), "0.6.0"),
        ((5, 1), "0.7.0"),
        ((5, 2), "0.8.0"),
        ((5, 5), "1.0.0"),
    ),
    "containerd": (
        ((1, 7), "0.5.0"),
        ((1, 7, 12), "0.6.0"),
        ((1, 7, 16), "0.7.0"),
        ((1, 7, 27), "0.8.0"),
        ((2, 0, 5), "1.0.0"),
    ),
    "docker": (((25, 0), "0.6.0"), ((26, 1), "0.7.0"), ((27, 4), "0.8.0"), ((28, 2), "1.0.0")),
    "crio": (((1, 26), "0.5.0"), ((1, 28), "0.6.0"), ((1, 30), "0.7.0"), ((1, 31), "0.8.0"), ((1, 33), "1.0.0")),
}

GPU_NODE = re.compile(r"/dev/nvidia[0-9]+")


class DeviceNumbers(NamedTuple):
    """The kernel's major numbers by driver name, and each GPU's minor number by UUID. Both can change at boot."""

    majors: Mapping[str, int] = {}
    minors: Mapping[str, int] = {}


def device_names(spec: Spec) -> tuple[str, ...]:
    """Return the device names of a valid spec, in order."""
    return tuple(device["name"] for device in spec["devices"])


def host_paths(spec: Spec) -> tuple[str, ...]:
    """Return the mount sources, device nodes and hook programs that a valid spec needs, sorted."""
    paths: set[str] = set()
    for edits in (spec.get("containerEdits") or {}, *(device["containerEdits"] for device in spec["devices"])):
        paths.update(mount["hostPath"] for mount in edits.get("mounts") or ())
        paths.update(host_path(node) for node in edits.get("deviceNodes") or ())
        paths.update(hook["path"] for hook in edits.get("hooks") or ())
    return tuple(sorted(paths))


def host_path(node: Mapping[str, Any]) -> str:
    """Return the host's path of a CDI device node."""
    return str(node.get("hostPath") or node["path"])


def stale_node(edits: Mapping[str, Any], gpu: str, numbers: DeviceNumbers) -> str:
    """Describe the first node in the edits that would open another device, or return "". `gpu` is their GPU's UUID."""
    minor = numbers.minors.get(gpu)
    for node in edits.get("deviceNodes") or ():
        path = host_path(node)
        actual = expected_numbers(path, dict(numbers.majors))
        if actual and node.get("major") and node["major"] != actual[0]:
            return f"gives {path} the major number {node['major']} instead of {actual[0]}"
        if minor is not None and GPU_NODE.fullmatch(path) and path != f"/dev/nvidia{minor}":
            return f"gives {gpu} the device node {path} instead of /dev/nvidia{minor}"
    return ""


def highest_cdi_version(runtime: str, release: Release) -> str:
    """Return the highest CDI version that a runtime release reads, or "" if it lacks CDI support."""
    return ([version for since, version in SUPPORT[runtime] if release >= since] or [""])[-1]


def supports_cdi_version(runtime: str, release: Release, version: str) -> bool:
    """Return whether a runtime release reads specs of this CDI version."""
    limit = highest_cdi_version(runtime, release)
    return limit != "" and VERSIONS.index(version) <= VERSIONS.index(limit)

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The device nodes of NVIDIA's kernel modules, and the major and minor numbers that they must have."""

from __future__ import annotations

import re

CONTROL = "/dev/nvidiactl"
CONTROL_MINOR = 255
MODESET = "/dev/nvidia-modeset"  # containers need it for Vulkan
MODESET_MINOR = 254
UVM_NODES = (("/dev/nvidia-uvm", 0), ("/dev/nvidia-uvm-tools", 1))
GPU_NAMES = ("nvidia", "nvidia-frontend", "nvidiactl")  # the name in /proc/devices depends on the driver version
UVM_NAME = "nvidia-uvm"

CAPS_NAME = "nvidia-caps"
# Nodes whose name contains the minor number, each with its driver's names in /proc/devices.
NUMBERED = (
    (re.compile(r"/dev/nvidia(\d+)"), GPU_NAMES),
    (re.compile(r"/dev/nvidia-caps/nvidia-cap(\d+)"), (CAPS_NAME,)),
    (re.compile(r"/dev/nvidia-caps-imex-channels/channel(\d+)"), ("nvidia-caps-imex-channels",)),
    (re.compile(r"/dev/nvidia-nvswitch(\d+)"), ("nvidia-nvswitch",)),
)
NAMED = {
    CONTROL: (GPU_NAMES, CONTROL_MINOR),
    MODESET: (GPU_NAMES, MODESET_MINOR),
    **{path: ((UVM_NAME,), minor) for path, minor in UVM_NODES},
    "/dev/nvidia-nvswitchctl": (("nvidia-nvswitch",), 255),
    "/dev/nvidia-nvlink": (("nvidia-nvlink",), 0),
}


def parse_majors(text: str) -> dict[str, int]:
    """Parse the character devices of /proc/devices, which has lines such as `195 nvidia`."""
    lines = [line.split() for line in text.partition("Block")[0].splitlines()]
    return {line[1]: int(line[0]) for line in lines if len(line) == 2 and line[0].isdecimal()}


def major_of(majors: dict[str, int], names: tuple[str, ...]) -> int | None:
    """Return the major number of the first name that the kernel knows."""
    return next((majors[name] for name in names if name in majors), None)


def expected_numbers(path: str, majors: dict[str, int]) -> tuple[int, int] | None:
    """Return a node's major and minor numbers, or None if the node is unknown or its module is not loaded."""
    names, minor = NAMED.get(path, ((), -1))
    for pattern, driver_names in NUMBERED:
        match = pattern.fullmatch(path)
        if match:
            names = driver_names
            minor = int(match.group(1))
    major = major_of(majors, names)
    return None if major is None else (major, minor)

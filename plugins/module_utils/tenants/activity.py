# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell what a process does with the GPUs that it has open. This works while nvidia-smi does not."""

from __future__ import annotations

import re

from ..engine.host import Host
from ..errors import Unreadable
from .model import is_desktop
from .survey import UVM_NODE, Opener

MODESET_NODE = "/dev/nvidia-modeset"
GRAPHICS_LIBRARY = r"/libnvidia-e?glcore\.so"  # of OpenGL, EGL and Vulkan


def may_use_cuda(host: Host, opener: Opener) -> bool:
    """Return whether the process may have a CUDA context. A monitor may open the same nodes, but maps none."""
    if UVM_NODE not in opener.nodes or is_desktop(opener.program):
        return False
    mappings = _read_mappings(host, opener)
    return mappings is None or "/dev/nvidia" in mappings


def renders(host: Host, opener: Opener) -> bool:
    """Return whether the process is a graphics application."""
    if is_desktop(opener.program):
        return False
    return MODESET_NODE in opener.nodes or bool(re.search(GRAPHICS_LIBRARY, _read_mappings(host, opener) or ""))


def _read_mappings(host: Host, opener: Opener) -> str | None:
    try:
        return host.read(f"/proc/{opener.pid}/maps")
    except Unreadable:
        return None

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the state of each GPU's NVLinks."""

from __future__ import annotations

import re
from typing import NamedTuple

from ..engine.host import Host
from .smi.client import GPU_LINE, smi_output

LINK_LINE = re.compile(r"(?:\s*Link|NVML: .* link) (\d{1,9}): (.*)")  # a link's speed, "<inactive>" or an error
SPEED = re.compile(r"[\d.]*[1-9][\d.]* GB/s")
ALL_INACTIVE = "all links are inactive"


class Links(NamedTuple):
    """The numbers of a GPU's active and inactive links. If all are inactive, nvidia-smi may not list them."""

    active: tuple[int, ...] = ()
    inactive: tuple[int, ...] = ()


def read_links(host: Host) -> dict[str, Links]:
    """Return the links by GPU UUID, omitting GPUs without NVLink."""
    return parse_links(smi_output(host, "nvlink", "--status", silent=True))


def parse_links(text: str) -> dict[str, Links]:
    """Parse `nvidia-smi nvlink --status`. A link is active only if it has a speed."""
    by_gpu: dict[str, Links] = {}
    uuid = ""
    for line in text.splitlines():
        gpu = GPU_LINE.fullmatch(line)
        link = LINK_LINE.fullmatch(line)
        if gpu:
            uuid = gpu.group(3)
        elif uuid and link:
            active, inactive = by_gpu.get(uuid, Links())
            number = int(link.group(1))
            is_active = SPEED.match(link.group(2))
            by_gpu[uuid] = Links((*active, number), inactive) if is_active else Links(active, (*inactive, number))
        elif uuid and ALL_INACTIVE in line.lower():
            by_gpu.setdefault(uuid, Links())
    return by_gpu

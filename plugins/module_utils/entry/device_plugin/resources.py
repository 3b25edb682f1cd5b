# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The names under which pods request whole GPUs, MIG devices and slots."""

from __future__ import annotations

import re
from typing import NamedTuple

from ...nvidia.gpu import is_gpu, is_slot

DEVICE_PLUGIN, DRA = APIS = ("device-plugin", "dra")
LABEL = r"[a-z0-9](?:[-a-z0-9]*[a-z0-9])?"
NAME = re.compile(rf"(?=[^/]{{1,244}}/){LABEL}(?:\.{LABEL})*/[A-Za-z0-9](?:[-A-Za-z0-9_.]{{0,61}}[A-Za-z0-9])?")


class Resources(NamedTuple):
    """The extended resource of each kind of atom. Kinds may share one."""

    gpu: str = "bcd.dev/gpu"
    mig: str = "bcd.dev/mig"
    slot: str = "bcd.dev/gpu-slot"

    def of(self, atom: str) -> str:
        """Return the resource that offers the atom."""
        if is_gpu(atom):
            return self.gpu
        if is_slot(atom):
            return self.slot
        return self.mig


def name_error(name: str) -> str:
    """Return why the kubelet would refuse this extended resource name, or ""."""
    if NAME.fullmatch(name) and "kubernetes.io/" not in name and not name.startswith("requests."):
        return ""
    return f"Invalid resource name {name!r}: use a domain other than kubernetes.io and a name, such as nvidia.com/gpu."

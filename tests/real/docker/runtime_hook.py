# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A stand-in for nvidia-container-runtime-hook, which Docker runs for --gpus. It only creates the device nodes.

Like toolkit 1.20, it succeeds without a GPU if config.toml forbids the variable to an unprivileged container.
"""

from __future__ import annotations

import json
import os
import stat
import sys
from pathlib import Path

import tomllib

state = json.load(sys.stdin)
spec = json.loads(Path(state["bundle"], "config.json").read_text())
config = tomllib.loads(Path("/etc/nvidia-container-runtime/config.toml").read_text())
wanted = dict(entry.split("=", 1) for entry in spec["process"]["env"])["NVIDIA_VISIBLE_DEVICES"].split(",")
is_privileged = "CAP_SYS_ADMIN" in spec["process"]["capabilities"]["bounding"]
if is_privileged or config.get("accept-nvidia-visible-devices-envvar-when-unprivileged", True):
    for node in Path("/dev").glob("nvidia[0-9]"):
        if "all" in wanted or node.name[-1] in wanted:
            os.mknod(f"/proc/{state['pid']}/root{spec['root']['path']}{node}", stat.S_IFCHR, node.stat().st_rdev)

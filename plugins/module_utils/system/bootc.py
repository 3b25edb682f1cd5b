# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Recognize bootc, which takes the kernel, its initramfs and its arguments from a container image."""

from __future__ import annotations

import json

from ..engine.host import Host
from ..engine.observations import Answer
from ..errors import StepFailed

STATUS = ("bootc", "status", "--json")
KARGS_FOLDER = "/usr/lib/bootc/kargs.d"


def has_bootc(host: Host) -> bool:
    """Return whether the root has bootc and its layout. The program alone can be installed anywhere."""
    return host.exists("/sysroot") and bool(host.which("bootc"))


def initramfs_path(release: str) -> str:
    """Return the only initramfs that bootc boots."""
    return f"/usr/lib/modules/{release}/initramfs.img"


def kargs_path(unit: str) -> str:
    """Return the file with a unit's kernel arguments."""
    return f"{KARGS_FOLDER}/90-bcd-{unit}.toml"


def is_updated_by_bootc(answer: Answer) -> bool:
    """Return whether the answer to STATUS shows a booted image that rpm-ostree has not modified. Raises StepFailed."""
    try:
        status = json.loads(answer.out)["status"]
    except (ValueError, KeyError, TypeError):
        raise StepFailed(f"{' '.join(STATUS)} printed no status. Run it as root, and fix its error.") from None
    deployment = status.get("staged") or status.get("booted") or {}
    return bool(deployment.get("image")) and not deployment.get("incompatible")

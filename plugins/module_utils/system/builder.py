# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell a container or a chroot from a system that has booted."""

from __future__ import annotations

from contextlib import suppress

from ..engine.host import Host
from ..errors import NotKnownYet, Unreadable
from .systemd.model import SYSTEMD_RUN_DIR

HINT = (
    "This is a container or a chroot. To change only its files and packages, set target: image "
    "(bcd_converge_target: image in the role)."
)


def with_image_hint(message: str, host: Host) -> str:
    """Return the error of an ordinary pass, which names the option for images in a container or a chroot."""
    with suppress(NotKnownYet, Unreadable):
        if is_container_or_chroot(host):
            return f"{message} {HINT}"
    return message


def is_container_or_chroot(host: Host) -> bool:
    """Return whether there is evidence that this root file system is not the one that the kernel booted."""
    root = _root_mount(host, "self")
    root_of_init = _root_mount(host, "1")
    if root_of_init and root != root_of_init:
        return True
    if host.exists(SYSTEMD_RUN_DIR):
        return host.exists("/run/systemd/container")
    return "overlay" in root or host.exists("/.dockerenv") or host.exists("/run/.containerenv")


def _root_mount(host: Host, process: str) -> tuple[str, ...]:
    """Return the device, the directory on it and the file system of a process's root, or () if that is no mount."""
    for line in reversed((host.read(f"/proc/{process}/mountinfo") or "").splitlines()):
        fields = line.split()
        if fields[4:5] == ["/"]:
            return fields[2], fields[3], fields[fields.index("-") + 1]
    return ()

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell a container or a chroot from a system that has booted."""

from __future__ import annotations

from contextlib import suppress

from ..engine.host import Host
from ..errors import NotKnownYet, Unreadable
from ..formats.mountinfo import Mount, parse_mountinfo
from .systemd.model import SYSTEMD_RUN_DIR

FIX = "To change only its files and packages, set target: image (bcd_converge_target: image in the role)."
HINT = f"This is a container or a chroot. {FIX}"
CHROOT = f"This is a chroot, so the run would change the kernel of the machine around it. {FIX}"


def with_image_hint(message: str, host: Host) -> str:
    """Return the error of an ordinary pass, which names the option for images in a container or a chroot."""
    with suppress(NotKnownYet, Unreadable):
        if is_container_or_chroot(host):
            return f"{message} {HINT}"
    return message


def is_container_or_chroot(host: Host) -> bool:
    """Return whether there is evidence that this root file system is not the one that the kernel booted."""
    root = _root(_mounts(host, "self"))
    if _differs_from_init(host, root):
        return True
    if host.exists(SYSTEMD_RUN_DIR):
        return host.exists("/run/systemd/container")
    return "overlay" in root or host.exists("/.dockerenv") or host.exists("/run/.containerenv")


def is_chroot_with_kernel_access(host: Host) -> bool:
    """Return whether this is a chroot from which a pass could change the running kernel."""
    try:
        mounts = _mounts(host, "self")
        if not mounts:  # whatever has booted has /proc
            return not host.names("/proc") and (host.exists("/sys/kernel") or _has_running_modules(host))
        if "/etc/hostname" in mounts:  # by a container runtime, whose containers may see the host's init
            return False
        root = _root(mounts)
        if root and not _differs_from_init(host, root):
            return False
        kernel = (mounts.get("/proc/sys") or mounts.get("/proc"), mounts.get("/sys"))
        return any(mount and mount.is_writable for mount in kernel) or _has_running_modules(host)
    except Unreadable:
        return False


def _has_running_modules(host: Host) -> bool:
    """Return whether modprobe would find modules for the running kernel. It needs neither /proc nor /sys."""
    releases = host.names("/lib/modules")
    return bool(releases) and host.ask(("uname", "-r")).out.strip() in releases


def _differs_from_init(host: Host, root: tuple[str, ...]) -> bool:
    return _root(_mounts(host, "1")) not in ((), root)


def _root(mounts: dict[str, Mount]) -> tuple[str, ...]:
    """Return the source of the root, or () if that is no mount, as in a chroot into a plain directory."""
    return mounts["/"].source if "/" in mounts else ()


def _mounts(host: Host, process: str) -> dict[str, Mount]:
    return parse_mountinfo(host.read(f"/proc/{process}/mountinfo"))

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check that a kernel is completely installed: its package, its image and the initramfs that it needs."""

from __future__ import annotations

from ...engine.host import Host
from .menu import GRUB_MENUS, Entry

DPKG = "/var/lib/dpkg"
PACKAGES = ("linux-image-{}", "linux-image-unsigned-{}", "linux-image-{}-unsigned")
PROXMOX_PACKAGES = ("proxmox-kernel-{}", "proxmox-kernel-{}-signed")
UNFINISHED = ("half-installed", "unpacked", "half-configured", "triggers-pending")  # Ubuntu's hooks run in a trigger
INITRAMFS_NAMES = ("initrd.img-{}", "initramfs-{}.img", "initrd-{}", "initrd-{}.img")
SET_ASIDE = "/boot/bad-"  # GRUB lists no image with this prefix
ROOTS_FOUND_BY_INITRAMFS = ("root=UUID=", "root=LABEL=", "root=ZFS=", "root=/dev/mapper/")


def unconfigured_package(host: Host, release: str) -> str:
    """Return the kernel's package if dpkg has not finished it, or "". rpm has no such state."""
    journal = [f"{DPKG}/updates/{name}" for name in host.names(f"{DPKG}/updates") if name.isdecimal()]
    database = "\n".join(host.read(path) or "" for path in (f"{DPKG}/status", *journal))
    for pattern in PROXMOX_PACKAGES if release.endswith("-pve") else PACKAGES:
        name = pattern.format(release)
        heading = f"Package: {name}\nStatus: "
        start = database.rfind(heading)
        if start >= 0 and database[start : database.find("\n", start + len(heading))].endswith(UNFINISHED):
            return name
    return ""


def lacks_image(host: Host, entry: Entry) -> bool:
    """Return whether the entry's image was deleted from a /boot that has other kernels."""
    folder, _slash, name = entry.image.rpartition("/")
    if entry.root or folder not in ("", "/boot") or not name.startswith("vmlinuz-"):
        return False
    files = host.names("/boot")
    return name not in files and any(file.startswith("vmlinuz-") for file in files)


def lacks_initramfs(host: Host, entry: Entry, release: str, running: str) -> bool:
    """Return whether the entry is known to need an initramfs, and names none or a missing or empty one."""
    if entry.initrds is None:
        return False
    cmdline = host.read("/proc/cmdline") or ""
    if "root=PARTUUID=" in cmdline and "panic=-1" in cmdline:  # Ubuntu's cloud images keep theirs only as a fallback
        return False
    if entry.initrds:
        return any(not host.exists(path) or host.size(path) == 0 for path in _initramfs_paths(host, entry))

    config = host.read(f"/boot/config-{release}")
    if config and 'CONFIG_INITRAMFS_SOURCE=""' not in config:  # it has one built in, or supports none
        return False
    if config and any(root in cmdline for root in ROOTS_FOUND_BY_INITRAMFS):
        return True
    return release != running and _boots_with_initramfs(host, running, cmdline)


def _boots_with_initramfs(host: Host, running: str, cmdline: str) -> bool:
    """systemd-boot names it on the command line, and GRUB in its menu."""
    menu = "".join(host.read(path) or "" for path in GRUB_MENUS)
    return "initrd=" in cmdline or any(name.format(running) in menu for name in INITRAMFS_NAMES)


def installed_initramfs(host: Host, release: str) -> tuple[str, ...]:
    """Return the kernel's initramfs in /boot as grub-mkconfig finds it: one path, or none."""
    paths = (f"/boot/{name.format(release)}" for name in INITRAMFS_NAMES)
    return tuple(filter(host.exists, paths))[:1]


def _initramfs_paths(host: Host, entry: Entry) -> list[str]:
    """Return where the entry's files are mounted. For GRUB, that is known of those beside an image in /boot."""
    initrds = entry.initrds or ()
    if entry.root:
        return [f"{entry.root}/{path.lstrip('/')}" for path in initrds]
    folder, _slash, image = entry.image.rpartition("/")
    if image not in host.names("/boot"):
        return []
    beside = (path for path in initrds if path.rpartition("/")[0] == folder and "$" not in path)
    return [f"/boot/{path.rpartition('/')[2]}" for path in beside]

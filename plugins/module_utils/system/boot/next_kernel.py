# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Determine which installed kernel the boot loader starts next."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable

from ...engine.host import Host
from .menu import GRUB_MENUS, Entry, chosen_entry, initramfs_files, parse_menu, reads_entry_files

CUSTOM_MENUS = ("/boot/grub/custom.cfg", "/boot/grub2/custom.cfg")  # GRUB adds their entries during the boot


def next_kernel(host: Host) -> str | None:
    """Return the release of the kernel that boots next, or None if the boot loader does not reveal it."""
    return release_in(default_entry(host).image, host.names("/lib/modules"))


def release_in(text: str, releases: Iterable[str]) -> str | None:
    """Return the release that an image's path or an entry's name refers to."""
    for release in sorted(releases, key=len, reverse=True):
        if release not in text:
            continue
        if text.endswith(f"-{release}") or re.search(rf"(?<![\w.]){re.escape(release)}($|[/ ]|\.efi|\+\d)", text):
            return release
    return None


def default_entry(host: Host) -> Entry:
    """Return the entry that boots next. It has no image if the boot loader does not reveal it."""
    return booted_grub_entry(host) or _detected_loader_entry(host) or Entry()


def booted_grub_entry(host: Host) -> Entry | None:
    """Return the default entry if GRUB started this boot and its files name the entry. This runs no program."""
    if not (host.read("/proc/cmdline") or "").startswith("BOOT_IMAGE=") or host.exists("/run/ostree-booted"):
        return None
    return _grub_entry(host)


def read_grub(host: Host) -> tuple[str, dict[str, str]]:
    """Return GRUB's menu and its saved variables."""
    path = next(filter(host.exists, GRUB_MENUS), GRUB_MENUS[1])
    lines = (host.read(f"{path.rpartition('/')[0]}/grubenv") or "").splitlines()
    return host.read(path) or "", dict(line.partition("=")[::2] for line in lines)


def _grub_entry(host: Host) -> Entry | None:
    menu, environment = read_grub(host)
    chosen = chosen_entry(menu, environment)
    if not reads_entry_files(menu):
        return choose_grub_entry(host, parse_menu(menu), chosen)
    text = host.read(f"/boot/loader/entries/{chosen}.conf")
    return parse_menu(text) if text else None


def choose_grub_entry(host: Host, menu: Entry, chosen: str) -> Entry | None:
    """Return the entry of the menu that GRUB boots by default, or None if the menu does not show it."""
    if not menu.children:
        return None
    entry = menu.choose(chosen)
    may_be_fallback = chosen != "0" and entry is menu.choose("0")
    if may_be_fallback and any(map(host.exists, CUSTOM_MENUS)):
        return None
    return entry


def _detected_loader_entry(host: Host) -> Entry | None:
    from .loader import GRUB, GRUBBY, SYSTEMD_BOOT, UKI  # not for a converged pass
    from .probe import detect_loader

    kind = detect_loader(host).kind
    if kind == GRUB:
        return _grub_entry(host)
    if kind == GRUBBY:
        return _grubby_entry(host)
    if kind in (SYSTEMD_BOOT, UKI):
        return _bootctl_entry(host)
    return None


def _grubby_entry(host: Host) -> Entry | None:
    """grubby itself ignores an entry that grub2-reboot chose for one boot."""
    _menu, environment = read_grub(host)
    once = environment.get("next_entry")
    if once and not once.isdecimal():
        return Entry(once)  # the id of an entry ends with its release
    answer = host.ask(("grubby", f"--info={once or 'DEFAULT'}"))
    if answer.rc != 0:
        return None
    fields = dict(reversed(re.findall(r'^(kernel|initrd)="?([^"\n]*)', answer.out, re.MULTILINE)))
    return Entry(fields.get("kernel", ""), initramfs_files(fields.get("initrd", "").split()) or None)


def _bootctl_entry(host: Host) -> Entry | None:
    """Return systemd-boot's default entry, which reflects a choice for one boot."""
    from .systemd_boot import BOOTCTL_LIST

    try:
        entry = next(entry for entry in json.loads(host.ask(tuple(BOOTCTL_LIST.split())).out) if entry.get("isDefault"))
    except (ValueError, TypeError, AttributeError, StopIteration):
        return None
    names = " ".join(str(entry.get(key) or "") for key in ("linux", "path", "version"))
    if entry.get("type") != "type1" or not (entry.get("root") and entry.get("linux")):
        return Entry(names)
    return Entry(names, initramfs_files(entry.get("initrd") or ()), root=entry["root"])

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Predict the default entry after the boot menu or the unified images are generated again.

Those tools take every kernel on disk, also one whose installation failed before it reached the menu.
"""

from __future__ import annotations

import re

from ...engine.host import Host
from ..packages.model import version_key
from .kernel_files import installed_initramfs
from .loader import GRUB, GRUB_DROP_IN_DIR, UKI
from .menu import Entry, parse_menu, reads_entry_files
from .next_kernel import choose_grub_entry, read_grub
from .probe import DEFAULT_GRUB, detect_loader, installed_kernels
from .systemd_boot import BOOTCTL_LIST

IMAGE = re.compile(r"(?:vmlinuz|Image)-(?!.*\.(?:dpkg-\w+|rpmsave|rpmnew|sig|old|efi\.signed)$)(.+)")
SETTING = re.compile(r"""^[ \t]*(?:export[ \t]+)?(GRUB_\w+)=(?:"([^"]*)"|'([^']*)'|(\S*))""", re.MULTILINE)
PROXMOX_PIN = "/etc/kernel/proxmox-boot-pin"


def coming_default(host: Host) -> Entry:
    """Return the entry. It has no image if it is unknown, or if the tool leaves the default alone."""
    loader = detect_loader(host)
    if loader.kind == GRUB:
        return _grub_default(host)
    kernels = installed_kernels(host)
    newest = max(kernels, key=version_key, default="")
    if loader.kind == UKI and newest and newest not in host.ask(tuple(BOOTCTL_LIST.split())).out:
        return Entry(kernels[newest])
    if loader.tool == "proxmox-boot-tool" and newest and not host.exists(PROXMOX_PIN):
        return Entry(kernels[newest])
    return Entry()


def _grub_default(host: Host) -> Entry:
    menu, environment = read_grub(host)
    images = {match[1]: f"/boot/{match[0]}" for match in map(IMAGE.fullmatch, host.names("/boot")) if match}
    if reads_entry_files(menu) or not images:
        return Entry()
    settings = _read_settings(host)
    chosen = settings.get("GRUB_DEFAULT")
    if chosen == "saved":
        chosen = environment.get("saved_entry")
    order = _menu_order(images, settings)
    release = order[0]
    present = parse_menu(menu)
    if first := next(filter(None, map(_release_of, present.children)), ""):
        entry = choose_grub_entry(host, _regenerate(present, first, order), chosen or "0")
        release = _release_of(entry or Entry())
    return Entry(images[release], installed_initramfs(host, release)) if release in images else Entry()


def _read_settings(host: Host) -> dict[str, str]:
    """Return GRUB's settings, as far as plain assignments show them."""
    drop_ins = [f"{GRUB_DROP_IN_DIR}/{name}" for name in host.names(GRUB_DROP_IN_DIR) if name.endswith(".cfg")]
    settings: dict[str, str] = {}
    for path in (DEFAULT_GRUB, *drop_ins):
        for name, *spellings in SETTING.findall(host.read(path) or ""):
            earlier = settings.get(name, "")
            settings[name] = "".join(spellings).replace(f"${name}", earlier).replace(f"${{{name}}}", earlier)
    return settings


def _menu_order(images: dict[str, str], settings: dict[str, str]) -> list[str]:
    """Return the releases newest first, after the site's top kernel and Ubuntu's preferred flavours."""
    flavours = settings.get("GRUB_FLAVOUR_ORDER", "").split()

    def rank(release: str) -> tuple[object, ...]:
        is_top = images[release] == settings.get("GRUB_TOP_LEVEL")
        return is_top, [release.endswith(f"-{flavour}") for flavour in flavours], version_key(release)

    return sorted(images, key=rank, reverse=True)


def _regenerate(menu: Entry, first: str, order: list[str]) -> Entry:
    """Return the menu with the kernels in `order`, each with the same entries as the release `first` has now."""
    numbered = [child for child in menu.children if _release_of(child) and _release_of(child) in child.title]
    models = [child for child in numbered if _release_of(child) == first]
    coming = Entry(menu.image, heading=menu.heading)
    for child in menu.children:
        if models and child is models[0]:
            coming.children += [_for_release(model, release) for release in order for model in models]
        elif models and child in numbered:
            continue
        elif _release_of(child) == first:  # the top entry, whose title names no kernel
            coming.children.append(_for_release(child, order[0]))
        else:
            coming.children.append(_regenerate(child, first, order))
    return coming


def _for_release(model: Entry, release: str) -> Entry:
    present = _release_of(model)
    return Entry(model.image.replace(present, release), heading=model.heading.replace(present, release))


def _release_of(entry: Entry) -> str:
    match = IMAGE.fullmatch(entry.image.rpartition("/")[2])
    return match[1] if match else ""

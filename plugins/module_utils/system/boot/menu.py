# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read boot entries from GRUB's menu and from loader entry files.

Every pass does this, so the common case needs no regular expression and no shell lexer.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

GRUB_MENUS = ("/boot/grub/grub.cfg", "/boot/grub2/grub.cfg")
ID_OPTIONS = ("$menuentry_id_option", "${menuentry_id_option}", "--id")
SAVED = "${saved_entry}"
ONCE = "${next_entry}"


class Entry:
    """A boot entry or a submenu. `initrds` is None if the loader does not show them, as in a unified image.

    systemd-boot reports the `root` that its paths start from. GRUB's start from a file system or a subvolume.
    """

    def __init__(
        self, image: str = "", initrds: tuple[str, ...] | None = None, heading: str = "", root: str = ""
    ) -> None:
        self.root = root
        self.image = image
        self.initrds = initrds
        self.heading = heading
        self.children: list[Entry] = []

    @property
    def title(self) -> str:
        return next(iter(_names(self.heading)), "")

    def choose(self, path: str) -> Entry:
        """Return the entry that GRUB boots for a path of numbers, titles or ids, such as "1>2".

        In each menu, GRUB takes the first entry if the path names none, as after the removal of a pinned kernel.
        """
        if not path or "$" in path:  # only GRUB knows a variable's value
            return Entry()
        if not self.children:
            return self
        name, _separator, rest = path.partition(">")
        for position, child in enumerate(self.children):
            if name == str(position) or (not name.isdecimal() and name in _names(child.heading)):
                return child.choose(rest or "0")
        return self.children[0].choose("0")


def parse_menu(text: str) -> Entry:
    """Return a menu that grub-mkconfig generated, or the entry in a file of loader/entries."""
    top = Entry(initrds=())
    blocks = [top]  # the entry that each open brace belongs to
    for line in text.splitlines():
        words = line.split()
        if not words or words[0].startswith("#"):
            continue
        current = blocks[-1]
        if words[0] in ("menuentry", "submenu"):
            current.children.append(Entry(initrds=(), heading=line))
            blocks.append(current.children[-1])
        elif words[-1] == "{":  # a function, whose entries exist only where it is called
            blocks.append(Entry())
        elif words[0] == "}" and blocks[1:]:
            blocks.pop()
        elif words[0] in ("linux", "linux16", "linuxefi") and words[1:]:
            current.image = current.image or words[1].strip("\"'")
        elif words[0] in ("initrd", "initrd16", "initrdefi"):
            current.initrds = (*(current.initrds or ()), *initramfs_files(words[1:]))
    return top


def initramfs_files(words: Iterable[str]) -> tuple[str, ...]:
    """Return the files of an `initrd` line, without those that only add microcode or tuned's overlay."""
    additions = ("ucode", "microcode", "-uc.img", "$tuned_initrd")
    return tuple(word.strip("\"'") for word in words if not any(addition in word for addition in additions))


def reads_entry_files(menu: str) -> bool:
    """Return whether the menu takes its entries from /boot/loader/entries."""
    return "blscfg" in menu and any(line.split()[:1] == ["blscfg"] for line in menu.splitlines())


def chosen_entry(menu: str, environment: Mapping[str, str]) -> str:
    """Return the path of the entry that the menu boots, or "" if that is unclear."""
    lines = (line.strip() for line in menu.splitlines() if "set default=" in line)
    defaults = {line.partition("=")[2].strip("\"'") for line in lines if line.startswith("set default=")} - {ONCE}
    if len(defaults) > 1:
        return ""
    chosen = next(iter(defaults), "")
    if chosen == SAVED:
        chosen = environment.get("saved_entry", "")
    if ONCE in menu:
        chosen = environment.get("next_entry") or chosen
    return chosen or "0"


def _names(heading: str) -> tuple[str, ...]:
    """Return an entry's title and id."""
    import shlex

    try:
        words = shlex.split(heading, comments=True)
    except ValueError:
        return ()
    return (*words[1:2], *(value for option, value in zip(words, words[1:]) if option in ID_OPTIONS))

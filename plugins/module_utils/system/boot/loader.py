# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide which boot loader a machine uses, and define the records and file edits that all loaders share."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ...engine.observations import Answer, File
from ...engine.step import Step, fail, remove, write
from ...formats.cmdline import Group, edit_cmdline, insert_ahead, missing_groups, repeats_key

GRUB = "grub"
GRUBBY = "grubby"
SYSTEMD_BOOT = "systemd-boot"
UKI = "uki"
OSTREE = "ostree"
NONE = "none"


GRUB_DROP_IN_DIR = "/etc/default/grub.d"


def drop_in(unit: str) -> str:
    """Return the path of the unit's update-grub drop-in, which sorts after 50-cloudimg-settings.cfg of cloud images."""
    return f"{GRUB_DROP_IN_DIR}/90-bcd-{unit}.cfg"


def late_drop_in(unit: str) -> str:
    """Return the path of the drop-in that repeats arguments at the end of the line, after those of kdump-tools.cfg."""
    return f"{GRUB_DROP_IN_DIR}/zz-bcd-{unit}.cfg"


class Loader(NamedTuple):
    """A boot loader and the tool that changes its arguments, or "" if the tool is missing."""

    kind: str
    tool: str


class Evidence(NamedTuple):
    """The facts that distinguish boot loaders.

    `loader_info` and `stub_info` are the EFI variables that the loader and a unified image's stub set. `boot_image`
    means that the running command line starts with GRUB's BOOT_IMAGE=. `grub_cfg` means that GRUB's menu has
    entries, and `bls` that it reads them from /boot/loader/entries. `entries` means that loader entries with options
    exist, and `images` that unified images do. `family` is "rhel", "debian", "suse" or "".
    """

    ostree: bool = False
    loader_info: str = ""
    stub_info: str = ""
    boot_image: bool = False
    grub_cfg: bool = False
    bls: bool = False
    entries: bool = False
    images: bool = False
    kernel_cmdline: bool = False
    proxmox: bool = False
    uki_layout: bool = False
    family: str = ""
    programs: frozenset[str] = frozenset()
    bootc_image: bool = False
    bootc_composefs: bool = False  # a host that bootc has deployed without ostree


PROGRAMS = (
    "update-grub",
    "grubby",
    "grub2-mkconfig",
    "grub-mkconfig",
    "rpm-ostree",
    "kernel-install",
    "mkinitcpio",
    "dracut",
    "proxmox-boot-tool",
)


def detect(evidence: Evidence) -> Loader:
    """Choose the loader by the strongest evidence: the current boot, then the files on disk, then the installed
    tools.
    """
    if evidence.bootc_image and not evidence.images:
        return Loader(OSTREE, "bootc")
    if evidence.bootc_composefs:
        return Loader(OSTREE, "")
    if evidence.ostree:
        return Loader(OSTREE, _first_installed(evidence, "rpm-ostree"))
    if evidence.stub_info:
        return _unified(evidence)
    if evidence.loader_info.startswith("systemd-boot"):
        return _systemd_boot(evidence)
    if evidence.loader_info.upper().startswith("GRUB") or evidence.boot_image:
        return _grub(evidence)
    return _by_disk(evidence)


def _by_disk(evidence: Evidence) -> Loader:
    """Choose the loader from its files. With no evidence from the current boot, a GRUB menu may be a leftover."""
    if evidence.entries and not evidence.bls and (evidence.kernel_cmdline or not evidence.grub_cfg):
        return _systemd_boot(evidence)
    if evidence.grub_cfg or evidence.bls:
        return _grub(evidence)
    if evidence.images:
        return _unified(evidence)
    if evidence.kernel_cmdline and not evidence.programs & {"update-grub", "grubby"}:
        return _systemd_boot(evidence)
    guess = _grub(evidence)
    return guess if guess.tool else Loader(NONE, "")


def _grub(evidence: Evidence) -> Loader:
    """Choose grubby for entries in separate files, update-grub where it reads drop-ins, and else grub-mkconfig."""
    reads_drop_ins = "update-grub" in evidence.programs and not evidence.bls and evidence.family not in ("rhel", "suse")
    if "grubby" in evidence.programs and not reads_drop_ins:
        return Loader(GRUBBY, "grubby")
    if reads_drop_ins:
        return Loader(GRUB, "update-grub")
    return Loader(GRUB, _first_installed(evidence, "grub2-mkconfig", "grub-mkconfig"))


def _systemd_boot(evidence: Evidence) -> Loader:
    """Edit entries directly, except on Proxmox, which mounts their partitions only while it refreshes them."""
    if evidence.proxmox:
        return Loader(SYSTEMD_BOOT, _first_installed(evidence, "proxmox-boot-tool"))
    if evidence.images and not evidence.entries:
        return _unified(evidence)
    return Loader(SYSTEMD_BOOT, "entries" if evidence.entries else "")


def _unified(evidence: Evidence) -> Loader:
    if evidence.uki_layout and "kernel-install" in evidence.programs:
        return Loader(UKI, "kernel-install")
    return Loader(UKI, _first_installed(evidence, "mkinitcpio", "dracut", "kernel-install"))


def _first_installed(evidence: Evidence, *programs: str) -> str:
    return next((program for program in programs if program in evidence.programs), "")


class Boot(NamedTuple):
    """The observed boot configuration for one unit.

    `files` has the files that set arguments, by path (None if absent). `made` has the texts that a tool
    generates from them, by path, and `answers` the tools' entry listings, by command line. `kernels` maps a release
    to its image. `initial_text` is the text with which another unit created a missing file. `images` has the file
    names of the unified images that the tool rebuilds.
    """

    unit: str
    loader: Loader
    running: str = ""
    record: File | None = None
    files: Mapping[str, File | None] = {}
    made: Mapping[str, str] = {}
    answers: Mapping[str, Answer] = {}
    kernels: Mapping[str, str] = {}
    initial_text: str | None = None
    images: tuple[str, ...] = ()


class Change(NamedTuple):
    """A request to a loader's planner: groups of arguments that must be present, and stale ones that must not."""

    unit: str
    wanted: tuple[Group, ...]
    stale: tuple[Group, ...]
    created: str | None  # the initial text of a file that bcd created
    follow_ups: frozenset[str]
    owned: tuple[Group, ...] = ()  # according to the state file
    running: str = ""  # the running kernel's command line

    def foreign(self, lines: Iterable[str]) -> tuple[Group, ...]:
        """Return the wanted groups that predate the unit and are never removed.

        Every line has them, or some line and the running kernel: a rescue entry often lacks the site's arguments.
        """
        existing = tuple(lines)
        found = []
        for group in self.wanted:
            present = [not missing_groups(line, (group,)) for line in existing]
            is_running = not missing_groups(self.running, (group,))
            if group not in self.owned and any(present) and (all(present) or is_running):
                found.append(group)
        return tuple(found)


class LoaderPlan(NamedTuple):
    """A loader planner's result: its steps, the wanted groups that others set, and the initial text of a new file."""

    steps: tuple[Step, ...]
    foreign: tuple[Group, ...] = ()
    created: str | None = None
    notes: tuple[str, ...] = ()
    lines: tuple[str, ...] = ()  # the command lines of the boot entries before the steps
    edited: tuple[str, ...] = ()  # the command lines that the steps edit in place, which others edit too


def edit_shared_file(
    path: str, observed: File | None, text: str, created: str | None = None, schedules: tuple[str, ...] = ()
) -> tuple[Step, ...]:
    """Rewrite a shared file, keeping its mode. Remove a file that bcd `created` once it is back to its initial text."""
    if observed is not None and not observed.regular:
        return (fail(f"Write {path}", f"{path} is not a regular file. Replace it with one, then run again."),)
    if observed is not None and created is not None and text == created:
        return (remove(path, f"Remove {path} (bcd created it for its boot arguments)", schedules=schedules),)
    if text == (observed.text if observed else None):
        return ()
    return (write(path, text, f"Write {path}", mode=observed.mode if observed else 0o644, schedules=schedules),)


def edited_lines(lines: tuple[str, ...], drop: tuple[Group, ...], add: tuple[Group, ...]) -> tuple[str, ...]:
    """Edit a command line that spans several lines: drop groups from any line, and add groups to the last."""
    remaining = [edit_cmdline(line, drop, ()) for line in lines]
    for index, line in enumerate(remaining) if repeats_key(add) else ():
        remaining[index] = insert_ahead(line, missing_groups(" ".join(remaining), add), add)
    missing = missing_groups(" ".join(remaining), add)
    if missing and remaining:
        remaining[-1] = edit_cmdline(remaining[-1], (), missing)
    return tuple(remaining)

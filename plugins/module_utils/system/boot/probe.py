# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Detect the boot loader and read the files and tool output that hold its kernel arguments."""

from __future__ import annotations

import re

from ...engine.host import Host
from ...engine.observations import Answer, File
from ...engine.predicted_host import deferred
from ...errors import SEEN_AS_ROOT, NotKnownYet, StepFailed
from ..bootc import has_bootc, kargs_path
from . import grubby
from .arguments import FILES, RECORD_DIR, record_path
from .loader import (
    GRUB,
    GRUB_DROP_IN_DIR,
    GRUBBY,
    OSTREE,
    PROGRAMS,
    SYSTEMD_BOOT,
    UKI,
    Boot,
    Evidence,
    Loader,
    detect,
    drop_in,
)
from .menu import GRUB_MENUS, reads_entry_files

EFIVARS = "/sys/firmware/efi/efivars"
LOADER_GUID = "4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"
BOOT_MOUNTS = ("/efi", "/boot", "/boot/efi")
DEFAULT_GRUB = "/etc/default/grub"
MKINITCPIO_PRESETS = "/etc/mkinitcpio.d"
BOOT_COUNTER = r"(?:\+\d+(?:-\d+)?)?"
KERNEL_CMDLINE = "/etc/kernel/cmdline"
VENDOR_CMDLINE = "/usr/lib/kernel/cmdline"


def probe_boot(host: Host, unit: str) -> Boot:
    """Read the boot configuration for a unit.

    If that needs root, the error is deferred so that only the step group that uses the result is unknown.
    """
    return deferred(_read_boot, host, unit)


def _read_boot(host: Host, unit: str) -> Boot:
    detected = detect_loader(host)
    base = Boot(
        unit,
        detected,
        running=running_cmdline(host),
        record=host.file(record_path(unit)),
        initial_text=_initial_text(host, unit),
    )
    unit_drop_in = drop_in(unit)
    if detected.kind == GRUB:
        drop_ins = [f"{GRUB_DROP_IN_DIR}/{name}" for name in host.names(GRUB_DROP_IN_DIR) if name.endswith(".cfg")]
        menu = _menu_path(host, detected.tool)
        return base._replace(
            files=_files(host, (DEFAULT_GRUB, unit_drop_in, *drop_ins)), made={menu: host.read(menu) or ""}
        )
    if detected.kind == GRUBBY:
        return base._replace(
            files=_files(host, (DEFAULT_GRUB, KERNEL_CMDLINE, unit_drop_in)),
            answers={
                **_list_entries(host, grubby.INFO),
                grubby.HELP: host.ask(tuple(grubby.HELP.split())),
            },
        )
    if detected.kind == OSTREE and detected.tool != "rpm-ostree":
        return base._replace(files=_files(host, (kargs_path(unit),)))
    if detected.kind == OSTREE:
        return base._replace(files=_files(host, (unit_drop_in,)), answers=_list_entries(host, "rpm-ostree kargs"))
    if detected.kind in (SYSTEMD_BOOT, UKI):
        files: dict[str, File | None] = dict(_files(host, (KERNEL_CMDLINE, VENDOR_CMDLINE, unit_drop_in)))
        if detected.tool == "entries":
            files.update(read_entries(host))
        if detected.kind == SYSTEMD_BOOT:
            return base._replace(files=files)
        installed = installed_kernels(host)
        images = _rebuilt_images(host, detected.tool, tuple(installed))
        answers = _list_entries(host, "bootctl list --json=short")
        return base._replace(files=files, answers=answers, kernels=installed, images=images)
    return base


def detect_loader(host: Host) -> Loader:
    """Return the boot loader that this machine uses."""
    return detect(read_evidence(host))


def read_evidence(host: Host) -> Evidence:
    running = running_cmdline(host)
    menu = _menu(host)
    return Evidence(
        ostree=host.exists("/run/ostree-booted"),
        bootc_image=host.is_image and has_bootc(host),
        bootc_composefs=" composefs=" in f" {running}" and has_bootc(host),
        loader_info=parse_efi_variable(host.read(f"{EFIVARS}/LoaderInfo-{LOADER_GUID}")),
        stub_info=parse_efi_variable(host.read(f"{EFIVARS}/StubInfo-{LOADER_GUID}")),
        boot_image=running.startswith("BOOT_IMAGE="),
        grub_cfg=bool(re.search(r"^\s*(?:menuentry|linux|blscfg)\b", menu, re.MULTILINE)),
        bls=reads_entry_files(menu),
        entries=bool(read_entries(host)),
        images=any(name.endswith(".efi") for root in _boot_mounts(host) for name in host.names(f"{root}/EFI/Linux")),
        kernel_cmdline=host.exists(KERNEL_CMDLINE),
        proxmox=host.exists("/etc/kernel/proxmox-boot-uuids"),
        uki_layout=_uki_layout(host),
        family=parse_family(_os_release(host)),
        programs=frozenset(program for program in PROGRAMS if host.which(program)),
    )


def running_cmdline(host: Host) -> str:
    """Return the running kernel's command line."""
    return (host.read("/proc/cmdline") or "").strip()


def parse_efi_variable(text: str | None) -> str:
    """Decode an efivarfs file: four bytes of attributes, then NUL-terminated UTF-16."""
    if text is None:
        return ""
    raw = text.encode("utf-8", "surrogateescape")[4:]
    return raw.decode("utf-16-le", "replace").partition("\0")[0]


def parse_family(text: str) -> str:
    """Return the family of an os-release text: "rhel", "debian", "suse" or ""."""
    fields = dict(re.findall(r"""^(ID|ID_LIKE)=["']?([^"'\n]*)""", text, re.MULTILINE))
    names = set(f"{fields.get('ID', '')} {fields.get('ID_LIKE', '')}".lower().split())
    if names & {"rhel", "fedora", "centos"}:
        return "rhel"
    if names & {"debian", "ubuntu"}:
        return "debian"
    return "suse" if any(name.startswith(("suse", "opensuse", "sles")) for name in names) else ""


def read_entries(host: Host) -> dict[str, File]:
    """Return the loader entries that boot this installation's Linux, by path."""
    machine = machine_id(host)
    by_path: dict[str, File] = {}
    for root in _boot_mounts(host):
        folder = f"{root}/loader/entries"
        for name in host.names(folder):
            file = host.file(f"{folder}/{name}") if name.endswith(".conf") else None
            if (
                file
                and file.regular
                and re.search(r"^linux\s", file.text, re.MULTILINE)
                and _boots_this_machine(file.text, machine)
            ):
                by_path[f"{folder}/{name}"] = file
    return by_path


def _boots_this_machine(entry: str, machine: str) -> bool:
    named = re.search(r"^machine-id\s+(\S+)", entry, re.MULTILINE)
    options = re.search(r"^options\s", entry, re.MULTILINE)
    return options is not None and (named is None or named.group(1) == machine)


def machine_id(host: Host) -> str:
    return (host.read("/etc/machine-id") or "").strip()


def _boot_mounts(host: Host) -> tuple[str, ...]:
    """Return the possible mount points of boot partitions, skipping symbolic links to another of them."""
    return tuple(root for root in BOOT_MOUNTS if host.link(root) is None)


def _menu(host: Host) -> str:
    return "".join(host.read(path) or "" for path in GRUB_MENUS)


def _uki_layout(host: Host) -> bool:
    for path in ("/etc/kernel/install.conf", "/run/kernel/install.conf", "/usr/lib/kernel/install.conf"):
        text = host.read(path)
        if text is not None:
            return bool(re.search(r"^\s*layout\s*=\s*uki\b", text, re.MULTILINE))
    return False


def _os_release(host: Host) -> str:
    return host.read("/etc/os-release") or host.read("/usr/lib/os-release") or ""


def _rebuilt_images(host: Host, tool: str, releases: tuple[str, ...]) -> tuple[str, ...]:
    """Return the file names of the unified images that the tool rebuilds; bootctl does not report an image's owner."""
    release = "(?:" + "|".join(map(re.escape, releases)) + ")"
    if tool == "mkinitcpio":
        presets = [
            f"{MKINITCPIO_PRESETS}/{name}" for name in host.names(MKINITCPIO_PRESETS) if name.endswith(".preset")
        ]
        text = "\n".join(host.read(path) or "" for path in presets)
        stems = re.findall(r"^\s*\w+_(?:uki|efi_image)=.*/([^/]+)\.efi\b", text, re.MULTILINE)
        patterns = ["|".join(map(re.escape, stems))]
    elif tool == "dracut":
        patterns = [f"linux-{release}(?:-{re.escape(machine_id(host))}(?:-.*)?)?"]
    else:
        patterns = [f"{re.escape(token)}-{release}" for token in _entry_tokens(host)]
    names = [name for root in _boot_mounts(host) for name in host.names(f"{root}/EFI/Linux")]
    for pattern in patterns:
        matches = tuple(name for name in names if re.fullmatch(rf"(?:{pattern}){BOOT_COUNTER}\.efi", name))
        if matches:
            return matches
    return ()


def _entry_tokens(host: Host) -> list[str]:
    """Return the prefixes that kernel-install may give a file name, in its order of preference."""
    configured = (host.read("/etc/kernel/entry-token") or "").strip()
    system = dict(re.findall(r"""^(IMAGE_ID|ID)=["']?([\w.-]+)""", _os_release(host), re.MULTILINE))
    return [configured] if configured else [machine_id(host), system.get("IMAGE_ID", ""), system.get("ID", "")]


def _initial_text(host: Host, unit: str) -> str | None:
    """Return the initial text of a file that another unit created. The last unit to use the file removes it."""
    for name in host.names(RECORD_DIR):
        if name != unit:
            path = record_path(name)
            try:
                record = FILES.at(path).read(host)
            except StepFailed:  # the unit that owns the record reports this
                continue
            if record and record.created is not None:
                return record.created
    return None


def _menu_path(host: Host, tool: str) -> str:
    """Return the path of the menu that the tool generates."""
    first, second = GRUB_MENUS if tool != "grub2-mkconfig" else tuple(reversed(GRUB_MENUS))
    return second if tool == "update-grub" and not host.exists(first) and host.exists(second) else first


def _files(host: Host, paths: tuple[str, ...]) -> dict[str, File | None]:
    return {path: host.file(path) for path in paths}


def _list_entries(host: Host, line: str) -> dict[str, Answer]:
    """Run a tool that lists boot entries. Raises NotKnownYet if it fails for an account other than root."""
    answer = host.ask(tuple(line.split()))
    if answer.rc not in (0, 127) and host.uid() != 0:
        raise NotKnownYet(SEEN_AS_ROOT)
    return {line: answer}


def installed_kernels(host: Host) -> dict[str, str]:
    """Return the image path of each installed kernel, by release."""
    images = {}
    for release in host.names("/lib/modules"):
        for image in (f"/lib/modules/{release}/vmlinuz", f"/boot/vmlinuz-{release}"):
            if host.exists(image):
                images[release] = image
                break
    return images

# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probe swap: the active areas, everything that enables swap at boot, and whether the kubelet tolerates it."""

from __future__ import annotations

import posixpath
import re

from ....engine.host import Host
from ....engine.observations import File
from ....system.kernel.memory import parse_available
from ....system.kubernetes.model import KUBELET_CONFIG
from ....system.systemd.model import ACTIVE_STATES, ADMIN_UNIT_DIR, UNIT_DIRS
from ....system.systemd.probe import enablement_of, probe_systemd, unit_state
from .plan import SERVICES, SWAPS, TARGET, ZRAM_FILE, Swap, SwapUnit
from .sources import FSTAB, MARK, RECORD, SWAP_FILE, Record, fails_on_swap, parse_swaps, swap_devices, swap_lines

GENERATED = tuple(f"/run/systemd/{name}" for name in ("generator.early", "generator", "generator.late"))
ZRAM_GENERATORS = tuple(
    f"{folder}/systemd/system-generators/zram-generator" for folder in ("/usr/lib", "/usr/local/lib", "/lib")
)


MAX_LINKS = 40
ZRAM_CONFIG = tuple(
    f"{folder}/systemd/zram-generator.conf" for folder in ("/etc", "/run", "/usr/local/lib", "/usr/lib")
)


def probe_swap(host: Host, restoring: bool) -> Swap:
    """Probe swap. Units and generators are ignored unless systemd is PID 1.

    `restoring` means that swap is to be restored rather than turned off, so its usage does not matter.
    """
    manager = probe_systemd(host)
    fstab = _read_fstab(host)
    record_file = host.file(RECORD)
    record = SWAP_FILE.parse(record_file.text) if record_file else Record()
    zram = _zram_devices(host) if manager.running else ()
    areas = parse_swaps(host.read(SWAPS) or "")
    if restoring:  # usage changes constantly, and would make the steps of two plans differ
        areas = tuple(area._replace(used=0) for area in areas)
    targets = _link_targets(host, fstab, record) if restoring or areas else {}
    return Swap(
        areas=areas,
        fstab=fstab,
        has_carriage_returns=_has_carriage_returns(host, fstab, restoring),
        units=_probe_units(host, zram) if manager.running else (),
        target_masked=manager.running and is_masked(host, TARGET),
        zram=zram,
        zram_file=host.file(ZRAM_FILE),
        record_file=record_file,
        record=record,
        existing_paths=frozenset(
            area.path for area in record.areas if restoring and host.exists(targets.get(area.path, area.path))
        ),
        link_targets=targets,
        available=parse_available(host.read("/proc/meminfo") or "") if areas and not restoring else 0,
        systemd=manager,
    )


def kubelet_allows_swap(host: Host) -> bool:
    """Return whether this machine's kubelet is configured to run with swap."""
    config = host.read(KUBELET_CONFIG)
    return config is not None and not fails_on_swap(config)


def _read_fstab(host: Host) -> File | None:
    """Read fstab, following a symbolic link for its text."""
    file = host.file(FSTAB)
    return file if file is None or file.regular else file._replace(text=host.read(FSTAB) or "")


def _has_carriage_returns(host: Host, fstab: File | None, restoring: bool) -> bool:
    """Return whether fstab needs editing and has carriage returns, which reading it as text hides."""
    if fstab is None or not (swap_lines(fstab.text) or (restoring and MARK in fstab.text)):
        return False
    return host.ask(("grep", "-c", "\r", FSTAB)).rc == 0


def _probe_units(host: Host, zram: tuple[str, ...]) -> tuple[SwapUnit, ...]:
    """Return the swap units and the services that enable swap, except units generated from fstab or for zram."""
    folders: dict[str, str] = {}
    for folder in (*UNIT_DIRS, *GENERATED):
        for name in host.names(folder):
            if name.endswith(".swap") or name in SERVICES:
                folders.setdefault(name, folder)
    zram_units = {f"dev-{device}.swap" for device in zram}
    units = (
        SwapUnit(name, masked=True) if is_masked(host, name) else _probe_unit(host, name, folder, name in zram_units)
        for name, folder in sorted(folders.items())
    )
    return tuple(swap_unit for swap_unit in units if swap_unit is not None)


def _probe_unit(host: Host, name: str, folder: str, is_zram: bool) -> SwapUnit | None:
    """Probe an unmasked unit. Return None if it was generated from fstab or for zram."""
    if folder in GENERATED and (is_zram or _is_from_fstab(host, f"{folder}/{name}")):
        return None
    if host.link(f"{folder}/{name}") is not None:  # disabling would delete the link; the masked swap.target suffices
        return SwapUnit(name)
    enablement = enablement_of(host, name)
    return SwapUnit(
        name,
        own=folder == ADMIN_UNIT_DIR,
        starts=enablement.startswith("enabled") or enablement == "generated",
        runs=name in SERVICES and unit_state(host, name) in ACTIVE_STATES,
    )


def _is_from_fstab(host: Host, path: str) -> bool:
    return f"SourcePath={FSTAB}" in (host.read(path) or "").splitlines()


def is_masked(host: Host, name: str) -> bool:
    """Return whether a unit is masked in /etc, by a link to /dev/null or by an empty file."""
    path = f"{ADMIN_UNIT_DIR}/{name}"
    if host.link(path) == "/dev/null":
        return True
    file = host.file(path)
    return file is not None and file.regular and not file.text


def _link_targets(host: Host, fstab: File | None, record: Record) -> dict[str, str]:
    """Resolve the links among the paths in fstab and the record (udev, LVM) to the names in /proc/swaps."""
    paths = (*swap_devices(fstab.text if fstab else ""), *(area.path for area in record.areas))
    targets = {path: _resolve(host, path) for path in paths}
    return {path: last for path, last in targets.items() if last != path}


def _resolve(host: Host, path: str) -> str:
    for _link in range(MAX_LINKS):
        target = host.link(path)
        if target is None:
            break
        path = posixpath.normpath(posixpath.join(path.rpartition("/")[0], target))
    return path


def _zram_devices(host: Host) -> tuple[str, ...]:
    """Return the swap devices that zram-generator is configured to create, ignoring bcd's own override."""
    if not any(host.exists(path) for path in ZRAM_GENERATORS):
        return ()
    paths = [*ZRAM_CONFIG, *(f"{path}.d/{name}" for path in ZRAM_CONFIG for name in host.names(f"{path}.d"))]
    texts = (host.read(path) or "" for path in paths if path.endswith(".conf") and path != ZRAM_FILE)
    return parse_zram("\n".join(texts))


def parse_zram(text: str) -> tuple[str, ...]:
    """Return the swap devices in zram-generator.conf: those without a file system or mount point."""
    devices: dict[str, bool] = {}
    device = ""
    for raw in text.splitlines():
        line = raw.strip()
        section = re.fullmatch(r"\[(.*)\]", line)
        if section:
            device = section.group(1) if re.fullmatch(r"zram\d+", section.group(1)) else ""
            if device:
                devices.setdefault(device, True)
        elif device and "=" in line and not line.startswith(("#", ";")):
            key, _equals, value = (part.strip() for part in line.partition("="))
            if (key == "mount-point" and value) or (key == "fs-type" and value not in ("", "swap")):
                devices[device] = False
    return tuple(sorted(name for name, is_swap in devices.items() if is_swap))

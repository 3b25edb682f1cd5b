# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probe the NVIDIA driver: the loaded version and flavour, the installed library, and the GPUs bound to it."""

from __future__ import annotations

import re
from typing import NamedTuple

from ..engine.host import Host
from ..errors import StepFailed
from ..formats.pci_address import normalize_pci_address
from ..system.kernel.modules import kernel_name
from .device_nodes import parse_majors
from .lxc import is_guest_without_gpu, is_lxc_guest

VERSION_FILE = "/proc/driver/nvidia/version"
OPEN = "open"
PROPRIETARY = "proprietary"
LAST_PROPRIETARY_BRANCH = 610
SONAME = "libnvidia-ml.so.1"
# The directories in which distributions and NVIDIA's installer put the native libnvidia-ml.
LIBRARY_FOLDERS = (
    "/usr/lib/x86_64-linux-gnu",
    "/usr/lib/aarch64-linux-gnu",
    "/usr/lib64",
    "/usr/lib",
    "/usr/lib/x86_64-linux-gnu/nvidia/current",
    "/usr/lib/aarch64-linux-gnu/nvidia/current",
)
NVRM = re.compile(r"NVRM version:\s+NVIDIA UNIX (?:(Open) Kernel Module for \S+|\S+ Kernel Module)\s+(\S+)")

MAX_LINKS = 8  # the longest chain of symbolic links that is followed

DRIVER = "/proc/driver/nvidia"
GPUS = f"{DRIVER}/gpus"
INFORMATION_LINE = re.compile(r"^(Model|GPU UUID|Device Minor|GPU Excluded):[ \t]*(\S.*?)\s*$", re.MULTILINE)

MODULES = "/sys/module"
# Debian's packages rename the module's file, so that several drivers can be installed. The kernel still knows it as
# nvidia. An alternative links this file to the `install` commands that make modprobe load the selected driver.
SELECTION = "/etc/modprobe.d/nvidia.conf"
SELECTED = re.compile(r"^install[ \t]+nvidia[ \t]+modprobe[ \t]+-i[ \t]+(nvidia[\w-]*)", re.MULTILINE)
MODULE_NAMES = ("nvidia", "nvidia-current", "nvidia-current-open", "nvidia-tesla", "nvidia-tesla-470")


class Loaded(NamedTuple):
    """The loaded driver's full version ("580.95.05") and flavour ("open" or "proprietary")."""

    version: str
    flavour: str


class DriverGpu(NamedTuple):
    """A GPU bound to the driver. `pci` is in nvidia-smi's format, and `minor` is the number of its device node.

    A field that the driver does not report is empty, such as the UUID of a GPU that failed to initialize.
    """

    pci: str
    uuid: str = ""
    model: str = ""
    minor: int | None = None


def parse_nvrm(text: str) -> Loaded:
    """Parse /proc/driver/nvidia/version. Raise StepFailed if it names no driver."""
    match = NVRM.search(text)
    if not match:
        raise StepFailed(
            f"{VERSION_FILE} contains no driver version: {text.strip()[:200]!r}. Check which module is loaded as "
            "nvidia."
        )
    return Loaded(match.group(2), OPEN if match.group(1) else PROPRIETARY)


def library_file_version(name: str) -> str | None:
    """Return the version in a file name such as "libnvidia-ml.so.580.95.05", or None."""
    match = re.fullmatch(r"libnvidia-ml\.so\.(\d+(?:\.\d+)+)", name.rpartition("/")[2])
    return match.group(1) if match else None


def version_numbers(version: str) -> tuple[int, ...]:
    """Return a version as a tuple of integers, for comparison."""
    return tuple(int(part) for part in version.split(".") if part.isdigit())


def loaded_driver(host: Host) -> Loaded | None:
    """Return the loaded driver, or None."""
    text = host.read(VERSION_FILE)
    return None if text is None or is_guest_without_gpu(host) else parse_nvrm(text)


def module_file_names(host: Host, candidates: tuple[str, ...]) -> tuple[str, ...]:
    """Return the names under which modinfo may know the driver's module: the selected one, or else the candidates."""
    selected = SELECTED.search(host.read(SELECTION) or "")
    return (selected[1],) if selected else candidates


def is_selected_file(host: Host, name: str) -> bool:
    """Return whether a name, with underscores, is that of a renamed module file of the selected driver."""
    suffix = kernel_name(name).removeprefix("nvidia")
    return name != kernel_name(name) and any(
        name == selected.replace("-", "_") + suffix for selected in module_file_names(host, ())
    )


def library_version(host: Host) -> str | None:
    """Return the version of the libnvidia-ml that programs load, or None if there is none.

    The soname is normally a symbolic link to a file with the version in its name.
    """
    for folder in LIBRARY_FOLDERS:
        soname = f"{folder}/{SONAME}"
        if host.exists(soname):
            return _link_target_version(host, soname) or _newest_library_version(host, folder)
    return None


def _link_target_version(host: Host, path: str) -> str | None:
    """Follow symbolic links until a file name contains a version."""
    for _link in range(MAX_LINKS):
        target = host.link(path)
        if target is None:
            return None
        path = target if target.startswith("/") else f"{path.rpartition('/')[0]}/{target}"
        version = library_file_version(path)
        if version:
            return version
    return None


def _newest_library_version(host: Host, folder: str) -> str | None:
    """Return the newest library version in the directory, for a soname that is not a link."""
    versions = [version for version in map(library_file_version, host.names(folder)) if version]
    return max(versions, key=version_numbers, default=None)


def driver_gpus(host: Host) -> tuple[DriverGpu, ...]:
    """Return the driver's GPUs, including failed ones, sorted by PCI address like nvidia-smi's indexes.

    An LXC guest has only those whose device node it was given.
    """
    gpus = []
    for name in host.names(GPUS):
        pci = normalize_pci_address(name)
        if pci:
            fields = dict(INFORMATION_LINE.findall(host.read(f"{GPUS}/{name}/information") or ""))
            if fields.get("GPU Excluded") == "Yes":  # excluded from use by a module option
                continue
            uuid = fields.get("GPU UUID", "")
            minor = fields.get("Device Minor", "")
            gpus.append(
                DriverGpu(
                    pci,
                    "" if "?" in uuid else uuid,  # "GPU-????????-..."
                    fields.get("Model", ""),
                    int(minor) if minor.isdecimal() else None,
                )
            )
    if is_lxc_guest(host):
        gpus = [gpu for gpu in gpus if host.exists(f"/dev/nvidia{gpu.minor}")]
    return tuple(sorted(gpus, key=lambda gpu: gpu.pci))


def loaded_modules(host: Host, also: list[str]) -> list[str]:
    """Return the loaded modules that are NVIDIA's or are listed in `also`, sorted."""
    return sorted(name for name in host.names(MODULES) if name.startswith("nvidia") or name in also)


def majors(host: Host) -> dict[str, int]:
    """Return the major numbers of NVIDIA's character devices by name."""
    by_name = parse_majors(host.read("/proc/devices") or "")
    return {name: number for name, number in sorted(by_name.items()) if name.startswith("nvidia")}


def has_mismatch(host: Host) -> bool:
    """Return whether the loaded driver differs from the libraries, so that new GPU programs fail."""
    loaded = loaded_driver(host)
    return loaded is not None and library_version(host) not in (None, "", loaded.version)

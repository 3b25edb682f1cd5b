# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What an installed driver package is called at another version, and which package sets continue an installation."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping

from ...system.distribution import Distribution
from .names import (
    ALMALINUX,
    ALMALINUX_MODULE,
    DEBIAN,
    NVIDIA,
    UBUNTU_DESKTOP,
    UBUNTU_SERVER,
    PackageSet,
    almalinux_set,
    driver_sets,
    nvidia_compute_set,
    suse_generation,
    ubuntu_packager,
    ubuntu_signed_set,
)

SIGNED_MODULES = "linux-modules-nvidia-"  # a branch follows; with "fs", it is GPUDirect Storage's module
# The names of one rpm at different versions.
RENAMES = (
    ("libnvidia-fbc", "nvidia-driver-NvFBCOpenGL"),
    ("libnvidia-ml", "nvidia-driver-NVML"),
    ("nvidia-fabricmanager", "nvidia-fabric-manager"),
    ("nvidia-fabricmanager-devel", "nvidia-fabric-manager-devel"),
)
RPM_X_DRIVER = "xorg-x11-nvidia"  # split from nvidia-driver after branch 560; no package requires it
METAPACKAGES = {True: "nvidia-open", False: "cuda-drivers"}  # by whether the module is open


def stem_of(name: str) -> str:
    """Return a name without its branch, series and flavour: "nvidia-driver" for "nvidia-driver-580-server-open"."""
    return re.sub(r"-(\d{3}[\d.]*|server|G0\d)(?=-|$)|(?<!^nvidia)-open$", "", name)


def successor_names(name: str, packager: str, branch: str, is_open: bool) -> tuple[str, ...]:
    """Return what a package may be called in a branch and flavour, the likeliest name first."""
    if re.search(r"-G0\d", name):
        if "-kmp-" in name and ("-open-" in name) != is_open:
            return ()
        return (re.sub(r"G0\d", suse_generation(branch), name),)
    if name == RPM_X_DRIVER and int(branch) < 570:
        return (name, "nvidia-driver")
    stem = stem_of(name)
    if stem in METAPACKAGES.values():
        stem = METAPACKAGES[is_open]
    series = [f"-{branch}", ""]
    if not re.search(r"-\d{3}", name):
        series.reverse()
    if packager == UBUNTU_SERVER:
        series.insert(0, f"-{branch}-server")
    stems = next((names for names in RENAMES if stem in names), (stem,))
    names = [base + suffix for suffix in series for base in stems]
    if is_open and stem == "nvidia-driver":  # only on Ubuntu does it have a flavour
        return (*(f"{plain}-open" for plain in names), *names)
    return tuple(names)


def installed_packager(distribution: Distribution, versions: Mapping[str, str]) -> str:
    """Return who packaged the driver among these installed packages, or "" if there is none or no choice."""
    if distribution.is_ubuntu:
        if not any(re.search(r"nvidia-(dkms|kernel-source|headless)|modules-nvidia-\d", name) for name in versions):
            return ""  # programs such as nvtop bring a driver's libraries without its module
        for stem in ("nvidia-kernel-common", "libnvidia-compute", "nvidia-utils"):
            names = [name for name in versions if stem_of(name) == stem]
            if names:
                return ubuntu_packager(max(names), versions[max(names)])  # a lower branch's is transitional
    elif distribution.family == "debian":
        stems = set(map(stem_of, versions))
        if stems & {"nvidia-driver-cuda", "nvidia-kernel-open-dkms", *METAPACKAGES.values()}:
            return NVIDIA
        if stems & {"nvidia-kernel-dkms", "nvidia-open-kernel-dkms"}:
            return DEBIAN
    elif distribution.id == "almalinux" and ALMALINUX_MODULE in versions:
        has_dkms = any(re.fullmatch("kmod-nvidia-.*-dkms", name) for name in versions)
        return "" if has_dkms else ALMALINUX
    return ""


def continuing_sets(
    distribution: Distribution,
    versions: Mapping[str, str],
    branch: str,
    is_open: bool,
    kernel: str,
    signed: bool,
    wanted: Collection[str] = (),
) -> tuple[PackageSet, ...]:
    """Like `driver_sets`, for a host with these packages. The sets that are most like its driver come first.

    Ubuntu's signed desktop set is included only if that packager is installed or among the `wanted`.
    """
    sets = list(driver_sets(distribution, branch, is_open, kernel, signed))
    stems = set(map(stem_of, versions))
    packager = installed_packager(distribution, versions)
    if distribution.family == "suse":
        return tuple(sorted(sets, key=lambda package_set: stem_of(package_set.driver[0]) not in stems))
    if distribution.id == "almalinux" and is_open:
        own = almalinux_set(distribution, branch)
        return (own, *sets) if signed or packager == ALMALINUX else (*sets, own)
    if UBUNTU_DESKTOP in (packager, *wanted):
        place = 1 if signed else len(sets)  # 1 follows the server's signed set
        sets.insert(place, ubuntu_signed_set(UBUNTU_DESKTOP, branch, is_open, kernel))
    if not (packager and distribution.is_ubuntu):
        return tuple(sets)
    is_headless = any(stem.startswith("nvidia-headless") for stem in stems)
    is_full = "nvidia-driver" in stems and not is_headless
    if int(branch) < 590 and (packager != UBUNTU_DESKTOP or is_full or NVIDIA in wanted):
        compute = nvidia_compute_set(branch, is_open, with_tools=not is_full)
        sets.insert(len(sets) if is_headless else 0, compute)
    if is_full:
        sets = [_with_full_metapackage(package_set) for package_set in sets]
    prebuilt = _prefers_prebuilt(versions, signed=signed)
    sets.sort(key=lambda it: (it.packager != packager, it.packager == NVIDIA, it.desktop, it.prebuilt != prebuilt))
    return tuple(sets)


def _prefers_prebuilt(installed: Collection[str], *, signed: bool) -> bool:
    """Return whether an Ubuntu host has or needs signed modules, and does not build its driver with DKMS."""
    has_signed = any(re.match(rf"{SIGNED_MODULES}\d", name) for name in installed)
    return (has_signed or signed) and "nvidia-dkms" not in map(stem_of, installed)


def _with_full_metapackage(package_set: PackageSet) -> PackageSet:
    """Return a set with nvidia-driver in place of nvidia-headless."""
    driver = tuple(re.sub("headless(-no-dkms)?", "driver", name) for name in package_set.driver)
    return package_set._replace(
        driver=driver, parts=tuple(name for name in package_set.parts if "headless" not in name)
    )
